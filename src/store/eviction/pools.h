/* pools.h - divides the memory among the caches and all other data.
 *
 * A *pool* is the data that share a limit and a policy. Each database with a budget is a pool, and is called a *cache*.
 * The *common* pool has the other databases and the hidden keyspaces.
 *
 * The common pool may take the whole limit (maxmemory.h), whatever the caches hold. So no cache causes an eviction or
 * -OOM elsewhere. The caches share what is left, and at most budgets_sum_max(). Budgets shrink in proportion to fit.
 *
 * These rules are part of FEATURE_EVICTION. */
#ifndef STORE_POOLS_H
#define STORE_POOLS_H

#include "store/eviction/maxmemory.h"

/* The number of a cache is that of its database. */
enum { POOL_COMMON = DATABASE_COUNT, POOL_COUNT };

struct pool {
    uint64_t bytes;
    uint64_t evictable_bytes; /* as candidates_bytes() counts them */
};

struct pools {
    struct pool list[POOL_COUNT]; /* zeros for a database that is no cache */
};

/* settings: may be NULL in these two. */

static inline size_t pool_of(const struct maxmemory *settings, size_t keyspace)
{
    return settings != NULL && keyspace < DATABASE_COUNT && settings->budgets[keyspace] != 0 ? keyspace : POOL_COMMON;
}

/* Returns the policy that acts on the pool of a keyspace. One that rests is POLICY_NOEVICTION. */
static inline enum eviction_policy pool_policy(const struct maxmemory *settings, size_t keyspace)
{
    if (pool_of(settings, keyspace) != POOL_COMMON)
        return POLICY_OF_CACHES;
    return settings != NULL && maxmemory_has_policy(settings) ? settings->policy : POLICY_NOEVICTION;
}

void pools_measure(struct pools *pools, const struct databases *databases, const struct maxmemory *settings);

/* Returns the size above which a pool evicts. */
uint64_t pool_limit(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool);

uint64_t pools_fixed_bytes(const struct pools *pools); /* of the common pool, which cannot be evicted */
uint64_t pools_evictable_bytes(const struct pools *pools);
uint64_t pools_excess_bytes(const struct pools *pools, const struct maxmemory *settings,
                            uint64_t capacity); /* that are to be evicted */

#endif
