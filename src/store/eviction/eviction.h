/* eviction.h - keeps each pool (pools.h) within its limit by removing keys, the same ones on every node.
 *
 * A write that evictions can make room for runs first, on *credit*, and the room is made afterwards. The further a
 * pool exceeds its limit, the harsher the means. The *reserve* is that of store_with_reserve().
 *
 *     above the limit                  the leader chooses *victims* by their use, and logs them (victims.c)
 *     by a quarter of the reserve      each node lets the writes of its clients wait (redis/queue/throttle.h)
 *     by the whole reserve             the entry that goes further evicts as much as it has added: the *backstop*
 *
 * Levels:    the leader's choice is no part of a feature level, because its result is logged. Everything in eviction.c
 *            is part of FEATURE_EVICTION. Uses are no data, so the backstop cannot know them. It takes the keys that
 *            expire first under a volatile policy, and random ones under any other.
 * Order:     no key is evicted within a transaction or a script.
 * Protected: the keys of locks and of the mover are never evicted (data/candidates.h), nor are hidden keyspaces.
 * Format:    numbers are u64, little-endian. A *list* has the index of the last entry that the leader has seen, the
 *            size of the news of uses, these news (use_tracker.h), and a database (u8) and a hash for each victim.
 *
 * STORE_CHOOSE_VICTIMS numbers  takes the capacity, how many bytes the list may have, and the growth limit. Answers 'V'
 *                               and a list.
 * STORE_EVICT list              evicts the victims that have not changed since, or take most of their pool, as far as
 *                               that is still needed and allowed. Answers with how many keys it has removed. */
#ifndef STORE_EVICTION_H
#define STORE_EVICTION_H

#include "data/candidates.h"
#include "store/call.h"

#define LIST_HEAD_BYTES (2 * sizeof(uint64_t))
#define VICTIM_BYTES    (1 + sizeof(uint64_t))

/* Returns how large an operation may make all data, with the credit of its pool. The credit is left out if
 * wanted_bytes fit without it. common_room: what the common pool may hold without its reserve. */
uint64_t eviction_ceiling(const struct store_call *call, uint64_t common_room, unsigned reserve_quarters,
                          uint64_t wanted_bytes);

/* Returns how much the leader evicts from a pool. It goes a little below the limit, so that one entry makes room for
 * many writes. */
int64_t eviction_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity,
                              size_t pool);

/* Shows the candidates of a pool to `each`, until that returns false. Protected keys are left out. The order is the
 * same on all nodes. The walk gives up after very many protected keys. */
typedef bool victim_visitor(void *context, struct keyspace *keyspace, struct candidate candidate);
void eviction_walk(struct databases *databases, const struct maxmemory *settings, size_t pool, victim_visitor *each,
                   void *context);

/* Runs the backstop at the end of an entry. before: the pools at its beginning. */
void eviction_backstop(struct databases *databases, const struct maxmemory *settings, uint64_t capacity,
                       const struct pools *before);

/* ---- The growth limit (base/headroom.h), from FEATURE_GROWTH_LIMIT on ---- */

/* Returns how many bytes could be evicted for an operation. */
uint64_t eviction_credit(const struct store_call *call);

/* Evicts as much as an entry has added above the growth limit and its slack. Chooses the keys as the backstop does. */
void eviction_stop_growth(struct databases *databases, const struct maxmemory *settings, uint64_t limit,
                          const struct pools *before);

#endif
