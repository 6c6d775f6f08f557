/* user_bulletin.h - a bulletin reports users of ACL: in the store's answers, in its news, and in a node's file.
 *
 * Format:    numbers are little-endian. A *line* is a user's name and rules (acl_user.h).
 *
 *                u8   kind (enum bulletin_kind)
 *                u64  version of the users
 *                u64  base: the records are all that has changed since this version
 *                then for each record: u64 generation, u64 version, line, '\n'
 *
 *            Below FEATURE_USERS there is no base, and a record is only its line and '\n'.
 * Stale:     the answer to a request whose user has changed begins with a mark, which begins no other answer. A
 *            bulletin with that user may follow.
 * Errors:    bulletins come from other nodes and from the disk, and may hold any bytes. Reading stops at a bad record.
 * Ownership: everything that is read points into the bulletin's bytes. */
#ifndef STORE_USER_BULLETIN_H
#define STORE_USER_BULLETIN_H

#include "mailraft/buffer.h"
#include "resp/text.h"

enum bulletin_kind {
    BULLETIN_ALL = 'A',
    BULLETIN_SOME = 'R',
    /* Below FEATURE_USERS. Both have all users, or none if the asker has named their version. */
    BULLETIN_TEXT = 'U',
    BULLETIN_STORED = 'S' /* STORE_SET_USERS has succeeded */
};

#define GENERATION_NONE  0 /* there is no such user, and the line is only a name */
#define GENERATION_FIRST 1 /* the default user, and those that were made below FEATURE_USERS */

struct user_record {
    uint64_t generation; /* tells apart users that had the same name one after the other */
    uint64_t version;    /* of its last change. Without a user: at which it was absent */
    struct text line;
};

struct bulletin {
    enum bulletin_kind kind;
    uint64_t version, base;
    struct text rest; /* the records that were not taken yet */
};

static inline bool bulletin_is_text(const struct bulletin *bulletin)
{
    return bulletin->kind == BULLETIN_TEXT || bulletin->kind == BULLETIN_STORED;
}

static inline struct text user_record_name(struct user_record record)
{
    return text_take_until(&record.line, ' ');
}

void bulletin_put_head(struct bulletin head, struct mailraft_buffer *out);
void bulletin_put_record(struct user_record record, struct mailraft_buffer *out);

bool bulletin_read(struct bulletin *bulletin, struct text bytes);          /* false: these bytes are no bulletin */
bool bulletin_take(struct bulletin *bulletin, struct user_record *record); /* false: there are no more */

void stale_answer_begin(struct mailraft_buffer *out);
bool stale_answer_take(struct text *answer); /* returns whether it is stale, and removes the mark if so */

#endif
