/* terms.h - the term of each entry of a log. Terms never decrease along a log, so one record per term is enough.
 *
 * Base:      a log need not begin with entry 1, because a snapshot can replace its oldest entries. The last entry that
 *            is gone is the base. Its term stays known, because a message about the next entry must name it.
 *
 * Threads:   only the owner's thread uses them. */
#ifndef BASE_TERMS_H
#define BASE_TERMS_H

#include "base/cargo/message.h"

/* Names an entry, and with it the whole log up to there (the paper, section 5.3, "Log Matching"). */
struct entry_id {
    raft_index index; /* 0: the empty log */
    raft_term term;
};

/* Returns whether a log that ends with `left` is less up to date than one that ends with `right` (section 5.4.1). */
static inline bool entry_id_is_behind(struct entry_id left, struct entry_id right)
{
    return left.term != right.term ? left.term < right.term : left.index < right.index;
}

struct terms {
    size_t count, room;
    struct term_start *list; /* sorted by term, and so by index, too */
    raft_index base_index;   /* the entry before the first one; 0: none is missing */
    raft_term base_term;     /* its term */
    raft_index last_index;   /* the last entry of the log; base_index: the log is empty */
};

void terms_init(struct terms *terms);
void terms_fini(struct terms *terms);
void terms_copy(struct terms *to, const struct terms *from); /* `to` is not in use */

/* Adds the entry behind the last one. Its term must not be lower than that of the last entry. */
void terms_add(struct terms *terms, raft_index index, raft_term term);

/* Notes the time of the last entry, if that is known to be the first of its term. */
void terms_note_time(struct terms *terms, int64_t time_us);

/* Adds entries of one term, up to `last`. Does nothing if the log ends with that index already. */
void terms_extend(struct terms *terms, struct entry_id last);

/* Removes all entries. The log goes on behind an entry of this index and term. */
void terms_begin(struct terms *terms, raft_index base_index, raft_term base_term);

/* Removes the entries up to base_index, which the log has. */
void terms_drop(struct terms *terms, raft_index base_index);

/* Removes all entries behind last_index, which is not below the base. */
void terms_cut(struct terms *terms, raft_index last_index);

/* Returns the term of an entry or of the base, or 0 if it is not known. */
raft_term terms_at(const struct terms *terms, raft_index index);

/* Returns the term of the last entry, or of the base if the log is empty. */
raft_term terms_last(const struct terms *terms);

struct entry_id terms_end(const struct terms *terms); /* the last entry, or the base */

/* Returns whether the log has this entry, or begins right behind it. */
bool terms_have(const struct terms *terms, struct entry_id id);

/* Returns the first entry that has the same term as the entry at `index`, which the log must have. */
raft_index terms_first_of(const struct terms *terms, raft_index index);

/* Returns the last entry whose term is at most `term`, or the base if there is none. */
raft_index terms_last_of(const struct terms *terms, raft_term term);

#endif
