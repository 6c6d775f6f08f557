/* lost_keys.h - the keys that a flush has removed, what has become of each since, and their way back.
 *
 * Order:     the caller replays the history (mailraftd/backups/rewind.h), and calls
 *            1. lost_keys_note() with the state before the flush,
 *            2. lost_keys_see() with the news of each later entry,
 *            3. lost_keys_compare() with the present state,
 *            4. lost_keys_judge() with the state before the flush again, after which each key has its fate,
 *            5. lost_keys_send() with that state.
 * Functions: a library counts as a key of the database RDB_LIBRARIES, as it does for the mover.
 * Repeating: the writes of step 5 become history, too. So a second run finds these keys present, or deleted since.
 * Merging:   a small missing set or sorted set is restored as a whole, without a mark in the hash of merger.h, because
 *            marks for all keys could fill the node. A large one is merged, so that workers can drain it meanwhile. A
 *            missing key that `queues` does not name gets no mark either, and neither does any key of a plain undo.
 *            Only the history shows that unmarked keys are back. So a merge first writes a *record* into that hash: a
 *            field that is named like the hash, whose value is the index of the newest entry. A later gap in the
 *            history may hide unmarked keys.
 * Memory:    the names of the keys that were written since the flush. The names of all keys could take nearly as much
 *            as the data, so there is only a Bloom filter of them.
 * Errors:    those of the history and of the remote. */
#ifndef TOOL_LOST_KEYS_H
#define TOOL_LOST_KEYS_H

#include "client/remote.h"
#include "data/keyspace.h"
#include "mailraftd/backups/rewind.h"
#include "move/names.h"
#include "move/plan.h"

#define LOST_LIBRARIES (1u << DATABASE_COUNT) /* among the bits of databases */

enum fate {
    FATE_MISSING, /* the key is absent, and comes back */
    FATE_PRESENT, /* it has its old value */
    FATE_EXPIRED, /* its old expiry has come, so it stays absent */
    FATE_WRITTEN, /* a client has given it another value since the flush */
    FATE_DELETED, /* a client has deleted it since, even while it was absent; or its new value has expired */

    /* When merging, a list, set or sorted set may have these fates instead. */
    FATE_MERGED,   /* its old elements are added */
    FATE_DOUBTFUL, /* the history does not show whether an earlier undo has brought them back, so it is left alone */
    FATE_RESTORED, /* an earlier undo has */
    FATE_BULL,     /* of any type: it is left alone, because BullMQ has used its ids again */
    FATE_COUNT
};

/* The caller sets the first group of fields, and leaves the rest zero. */
struct lost_keys {
    struct patterns patterns; /* only keys that match one of these count; none: all keys */
    struct patterns queues;   /* only keys that match one of these may be merged; none: all keys */
    uint32_t databases;       /* a bit for each that counts. The caller may clear bits until step 3 */
    int64_t now_ms;           /* keys and fields that expire up to this date are gone */
    char progress[48];        /* the name of the hash of merger.h */
    bool merges;              /* false: a plain undo */

    /* The caller may set these until step 4. */
    raft_index gap_end;       /* of the last gap in the history behind the flush; 0: there is none */
    raft_index present_index; /* of the state of step 3 */

    /* Step 4 sets these. */
    bool has_queues;    /* a list, set or sorted set may come back */
    bool has_unmarked;  /* a merge restores a key without a mark */
    uint32_t mergeable; /* a bit for each database with a list, set or sorted set that is not doubtful */
    uint64_t counts[FATE_COUNT];
    uint64_t bytes;        /* of the values that may come back */
    uint64_t buffer_bytes; /* the most that step 5 holds: one whole value, and a stream twice */

    bool has_new_ids;                     /* BullMQ has numbered a job since the flush */
    uint32_t had_progress, lost_progress; /* a bit for each database in which that hash was written; was then removed */
    uint32_t recorded, may_hide;          /* a bit for each database that has the record; a gap behind it */
    struct rdb_sink restores;
    uint64_t *filter;
    size_t filter_words;
    struct names names; /* each with a struct lost_key. A key that is not here is missing or expired */
};

void lost_keys_fini(struct lost_keys *keys);

bool lost_keys_is_chosen(const struct lost_keys *keys, const struct rdb_key *key); /* by database and patterns */

bool lost_keys_note(struct lost_keys *keys, struct rewinding *before);
void lost_keys_see(struct lost_keys *keys, struct text news);
const struct rdb_sink *lost_keys_restores(struct lost_keys *keys); /* for the observer of step 2; call it once */
bool lost_keys_compare(struct lost_keys *keys, struct rewinding *present);
bool lost_keys_judge(struct lost_keys *keys, struct rewinding *before);

/* Calls `each` for the keys that were written or deleted since, up to FATE_DOUBTFUL. They come
 * in the order of their databases and names. */
void lost_keys_list(const struct lost_keys *keys,
                    void (*each)(void *context, const struct rdb_key *key, enum fate fate), void *context);

struct key_delivery {
    struct remote *remote;
    bool replaces;                                          /* keys that were written or deleted since come back, too */
    void (*keep)(void *context, const struct rdb_key *key); /* a missing key exists by now, and was left alone */
    void (*advance)(void *context);                         /* one more key is on its way */
    void *context;
};

/* Writes the record of a merge into the databases that lack it. Call this before step 5. */
bool lost_keys_record(const struct lost_keys *keys, struct remote *remote);

/* Stores the missing keys in the cluster. Each appears at once, with its expiry, unless it is merged. Lists, sets and
 * sorted sets come last, because a worker drops a job if it gets its id before the job's own key is back. */
bool lost_keys_send(const struct lost_keys *keys, struct rewinding *before, const struct key_delivery *delivery);

#endif
