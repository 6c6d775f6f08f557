/* eviction.h - keeps the data within their limit (maxmemory.h) by removing keys, the same ones on every node.
 *
 * A write that evictions can make room for runs first, on *credit*, and the room is made afterwards. The further the
 * data exceed the limit, the harsher the means. The *reserve* is that of store_with_reserve().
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
 * Format:    numbers are u64, little-endian. A *list* of victims is the index of the last entry that the leader has
 *            seen, and then a database (u8) and a hash (data/candidates.h) for each.
 *
 * STORE_CHOOSE_VICTIMS numbers  takes the capacity, and how many bytes the list may have. Answers 'V' and a list.
 * STORE_EVICT list              evicts the victims that have not changed since, as far as that is still needed and
 *                               allowed. Answers with how many keys it has removed. */
#ifndef STORE_EVICTION_H
#define STORE_EVICTION_H

#include "data/candidates.h"
#include "store/call.h"

#define VICTIM_BYTES (1 + sizeof(uint64_t)) /* in a list */

/* Returns how far the leader evicts. That is a little below the limit, so that one entry makes room for many writes. */
static inline uint64_t eviction_target(uint64_t limit)
{
    return limit - limit / 64;
}

/* Returns the memory of the keys that the policy allows to evict, as candidates_bytes() counts it. */
size_t eviction_bytes(const struct databases *databases, const struct maxmemory *settings);

/* Returns by how much the next request may exceed the limit. */
size_t eviction_credit(const struct databases *databases, const struct maxmemory *settings, uint64_t capacity);

/* Shows the candidates that the policy allows and that are not protected to `each`, until that returns false. The order
 * is the same on all nodes. The walk gives up after very many protected keys. */
typedef bool victim_visitor(void *context, struct keyspace *keyspace, struct candidate candidate);
void eviction_walk(struct databases *databases, const struct maxmemory *settings, victim_visitor *each, void *context);

/* Runs the backstop at the end of an entry. bytes_before: the memory of the data before that entry. */
void eviction_backstop(struct databases *databases, const struct maxmemory *settings, uint64_t capacity,
                       size_t bytes_before);

#endif
