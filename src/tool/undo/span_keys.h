/* span_keys.h - the keys that have changed in a span of time, their old values, and what has become of each since.
 *
 * Order:     the caller holds the state before the span (rewind_hold()), and then calls
 *            1. span_keys_see_inside() with the news of each entry of the span,
 *            2. span_keys_save_old(), which takes the held state,
 *            3. span_keys_see_later() with the news of each later entry, also after step 4,
 *            4. span_keys_judge() with the present state, after which each key has its fate.
 * Writes:    are all changes but expiries and evictions. After the span, commands also count that only
 *            found their result in place: a deletion, a flush, or the adding or removing of a named element.
 * Memory:    the names of these keys. Their old values are in a nameless file.
 * Errors:    those of the history and of that file. */
#ifndef TOOL_SPAN_KEYS_H
#define TOOL_SPAN_KEYS_H

#include "data/table.h"
#include "move/spool.h"
#include "tool/undo/undo.h"

enum span_fate : uint8_t {
    SPAN_CHANGED, /* these two get their old value */
    SPAN_DELETED,
    SPAN_CREATED, /* these two are deleted */
    SPAN_EXPIRED, /* its old expiry has passed */
    SPAN_PRESENT, /* it is as it was before the span */
    SPAN_KEPT,    /* it was written after the span */
    SPAN_LOCK,    /* a lock or its counter, before the span or now */
    SPAN_FATE_COUNT
};

/* A value, as far as it is needed to compare two. */
struct span_value {
    uint64_t hash;
    int64_t expiry_ms;
    uint64_t field_dates_ms; /* the sum over the fields that expire ... */
    uint32_t field_count;    /* ... and how many these are */
    uint8_t type;            /* an enum rdb_type */
    bool exists, is_expired; /* the second: it has existed in its state, but does not any more by now */
    bool is_lock;
};

struct span_key {
    struct span_value old;
    raft_index written_index; /* of its last write after the span; 0: none */
    enum span_fate fate;
    uint8_t type; /* the old one, or else the present one */
    uint8_t database;
    struct text name;      /* its bytes follow this struct */
    struct span_key *twin; /* the next key with the same hash */
};

/* The caller sets the first four fields, and leaves the rest zero. */
struct span_keys {
    struct undo *undo;
    int64_t now_ms;          /* keys and fields that expire up to this date are gone */
    int64_t began_ms;        /* of the span */
    raft_index replaced_max; /* a write after the span is overwritten only if its index is not above this */

    uint32_t flushed;                           /* a bit for each database that the span has flushed */
    raft_index flushed_indexes[DATABASE_COUNT]; /* of the last flush after the span; 0: none */
    struct table by_hash;
    struct span_key **list; /* sorted by database and name, after step 4 */
    size_t count;
    struct spool spool; /* the old values, after step 2 */
};

void span_keys_fini(struct span_keys *keys);

void span_keys_see_inside(struct span_keys *keys, struct text news);
bool span_keys_save_old(struct span_keys *keys);
void span_keys_see_later(struct span_keys *keys, raft_index index, struct text news);
bool span_keys_judge(struct span_keys *keys);

struct span_key *span_keys_find(const struct span_keys *keys, uint64_t database, struct text name); /* may be NULL */

/* Returns the index of a key's last write after the span, including flushes, or 0. */
raft_index span_keys_written_index(const struct span_keys *keys, const struct span_key *key);

#endif
