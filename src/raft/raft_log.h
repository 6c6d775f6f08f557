/* raft_log.h - the replicated log (the paper's log[]) as the server sees it: which entries there are, the newest of
 * them in memory, and how many are durable. The files belong to the scribe (storage/scribe.h).
 *
 * Window:    memory holds the newest entries, up to cache_bytes, and all that are not durable yet. An entry leaves
 *            memory only when the catalog knows where it lies on disk. The terms of all entries stay known
 *            (base/cargo/terms.h).
 * Durable:   each request to the scribe has a number, which its answers repeat. If entries are cut off, the durable
 *            index falls to the cut at once. Answers to requests from before the cut do not raise it again, because the
 *            entries that they confirm are gone.
 * Base:      the log may begin behind any committed entry that a snapshot holds, as the terms say (base/cargo/terms.h).
 *            No function returns an entry from before that.
 * Threads:   the server's thread only. */
#ifndef RAFT_RAFT_LOG_H
#define RAFT_RAFT_LOG_H

#include "base/letter.h"

struct raft_log {
    size_t cache_bytes;
    struct terms terms;     /* of all entries */
    struct catalog catalog; /* where the durable entries lie on disk */

    raft_index window_first; /* first entry in memory; last index + 1: none */
    struct entry **window;   /* a ring: entry i is at i % window_room */
    size_t window_room;      /* a power of two */
    size_t window_bytes;
    uint64_t appended_bytes; /* of all entries since the start */

    struct batch *unsaved;  /* the end of the log, which the scribe has not got yet; NULL: it has everything */
    uint64_t saved_number;  /* of the last request to the scribe ... */
    raft_index saved_index; /* ... and its last entry */
    uint64_t cut_number;    /* of the last request that cuts entries off; 0: none */
    uint64_t gone_number;   /* of the last request before the log began anew or was cut: answers up to it say nothing */
    bool cut_unsaved;       /* `unsaved` cuts entries off */
    raft_index durable_index;

    size_t config_count, config_room;
    struct entry **configs; /* all CONFIG entries, in order, and the newest one before the log begins */
};

/* Takes terms, catalog, tail and CONFIG entries out of `opened`. */
void raft_log_init(struct raft_log *log, struct storage_opened *opened, size_t cache_bytes);
void raft_log_fini(struct raft_log *log);

raft_index raft_log_last_index(const struct raft_log *log);
raft_term raft_log_last_term(const struct raft_log *log);
struct entry_id raft_log_end(const struct raft_log *log);   /* both of them */
raft_index raft_log_base_index(const struct raft_log *log); /* the entry before the first one; 0: none is missing */
/* Returns the term of an entry or of the base, or 0 if it is not known. */
raft_term raft_log_term_at(const struct raft_log *log, raft_index index);

/* Appends the next entry. If its index is taken, it replaces the entry there and all behind it (Figure 2,
 * AppendEntries, step 3). Takes over the caller's reference. */
void raft_log_append(struct raft_log *log, struct entry *entry);

/* Removes all entries. The log goes on behind the last entry of a snapshot. */
void raft_log_begin_anew(struct raft_log *log, const struct snapshot *snapshot);

/* Forgets the oldest entries, which are in the files before `first_file`. They must be durable and committed. */
void raft_log_drop(struct raft_log *log, uint64_t first_file);

/* Forgets the entries up to base_index. They must be durable, and in a durable snapshot. */
void raft_log_drop_upto(struct raft_log *log, raft_index base_index);

/* Forgets the entries behind `last`, which is durable and has left memory. The files keep them until the next entries
 * replace them. */
void raft_log_cut(struct raft_log *log, raft_index last);

/* Returns the entries that the scribe has not got yet, or NULL if there are none. *number: the number of the request
 * that takes them to the scribe. */
struct batch *raft_log_take_unsaved(struct raft_log *log, uint64_t *number);
size_t raft_log_unsaved_bytes(const struct raft_log *log);

/* Returns whether a LETTER_ENTRIES_SAVED confirms the last part of the last request. */
bool raft_log_is_saved(const struct raft_log *log, const struct letter *saved);

/* Notes that entries are durable, as a LETTER_ENTRIES_SAVED says. */
void raft_log_saved(struct raft_log *log, uint64_t number, const struct run *place);

/* Returns whether an entry is in memory. */
bool raft_log_has(const struct raft_log *log, raft_index index);
/* Returns an entry that is in memory; borrowed. */
struct entry *raft_log_at(const struct raft_log *log, raft_index index);

/* Returns references to entries in memory, from `first` on: at most up to `last`, and at most bytes_max bytes, but
 * always one entry. The caller frees the batch. */
struct batch *raft_log_slice(const struct raft_log *log, raft_index first, raft_index last, size_t bytes_max);

/* Returns where entries that have left memory are on disk. A part of the range may be elsewhere: the result covers only
 * the entries that are in the same run as the first one (base/cargo/catalog.h). */
struct run raft_log_place(const struct raft_log *log, raft_index first, raft_index last);

/* Returns where the first durable entries behind `previous` are on disk. The run is empty if there are none, and zeros
 * if the log does not have `previous`. */
struct run raft_log_durable_run(const struct raft_log *log, struct entry_id previous);

/* Returns the newest CONFIG entry, or NULL if there is none. */
const struct entry *raft_log_config(const struct raft_log *log);

/* Asserts what is true of the log by design. */
void raft_log_check(const struct raft_log *log);

#endif
