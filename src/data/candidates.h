/* candidates.h - finds the keys that may be evicted, and evicts them.
 *
 * A *candidate* is named by its hash, which is short and the same on all nodes. Two keys with the same hash are no
 * candidates, because their order differs between nodes. A candidate may be gone already (key_is_gone).
 *
 * Protected: the keys of mailraft-move, and in database 0 those of a lock (conf/manual/locks.md). These are a *counter*
 *            NAME:number that holds a time in microseconds, and the short string NAME with an expiry beside it. A lock
 *            needs no mark, so those of earlier versions and of other programs are protected, too. A key is *pinned* if
 *            it is protected whatever the other keys hold. These rules are part of FEATURE_EVICTION.
 * Ownership: a candidate's key is borrowed until the next change of its keyspace. */
#ifndef DATA_CANDIDATES_H
#define DATA_CANDIDATES_H

#include "data/keyspace.h"

#define MOVER_PREFIX "mailraft-move:"

#define CANDIDATES_DRAWN_MAX 64

struct candidate {
    uint64_t hash;
    const struct key *key;
};

bool candidates_spare(const struct keyspace *keyspace, const struct key *key); /* the key is protected */

/* Returns the memory of the keys that are not pinned. So it includes the locks that are held. */
size_t candidates_bytes(const struct keyspace *keyspace, bool must_expire);

const struct key *candidates_find(const struct keyspace *keyspace, uint64_t hash); /* NULL: there is none */

/* Draws up to `most` neighbouring candidates, and returns how many. That may be none, even if there are some. The
 * result differs between nodes. */
size_t candidates_draw(const struct keyspace *keyspace, bool must_expire, uint64_t random, struct candidate *drawn,
                       size_t most);

/* Shows all candidates to `each`, until that returns false. `each` may evict the one that it gets. The order is the
 * same on all nodes: that of the expiries if must_expire is set, or else that of the hashes from `first_hash` on. */
void candidates_walk(const struct keyspace *keyspace, bool must_expire, uint64_t first_hash,
                     bool (*each)(void *context, struct candidate candidate), void *context);

/* Removes a candidate. Observers see KEY_EVICTED, or KEY_EXPIRED if the key was gone. Returns false in that case. */
bool candidates_evict(struct keyspace *keyspace, uint64_t hash);

#endif
