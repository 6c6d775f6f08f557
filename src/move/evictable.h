/* evictable.h - lets a takeover go on without the keys that the target's own policy allows it to evict.
 *
 * The target evicts most of them by itself. But it refuses a key for which no eviction can make room, such as one that
 * is larger than its cache. That key counts as evicted, too.
 *
 * Target:    a mailraft that was empty, and has no other clients.
 * Errors:    those of the remote. */
#ifndef MOVE_EVICTABLE_H
#define MOVE_EVICTABLE_H

#include "client/remote.h"
#include "rdb/sink.h"

/* Only evictable.c uses the fields. */
struct evictable {
    uint64_t all_keys, expiring_keys; /* a bit for each database that may lose these */
    bool has_refusals;
    struct mailraft_buffer broken; /* a database (u64), a size (u64) and a name for each key that lacks a part */
    size_t last_broken;            /* the offset of the last one */
};

void evictable_init(struct evictable *evictable, struct remote *target); /* asks for the policies */

/* Returns whether an error only means that a key is evicted. is_part: the command may build only a part of the key. */
bool evictable_excuses(struct evictable *evictable, const struct rdb_key *key, bool is_part, struct text error);

/* Deletes the keys that lack a part, waits for the target's evictions, and warns with their count. Frees the memory,
 * even if the remote has failed. sent: how many keys and libraries the target was given. */
bool evictable_finish(struct evictable *evictable, struct remote *target, uint64_t sent);

#endif
