/* pools.h - divides the memory among the caches and all other data.
 *
 * A *pool* is the data that share a limit and a policy. Each database with a budget is a pool, and is called a *cache*.
 * The *common* pool has the other databases and the hidden keyspaces.
 *
 * The common pool may take the whole limit (maxmemory.h), whatever the caches hold. So no cache causes an eviction or
 * -OOM elsewhere. The caches share what is left, and at most budgets_sum_max(). Budgets shrink in proportion to fit.
 *
 * The exception are the *kept* keys of a cache, which its policy cannot evict. They count against the limit like the
 * keys of the common pool, because the memory holds both.
 *
 * These rules are part of FEATURE_EVICTION. The exception is part of FEATURE_CACHE_POLICY. */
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
    uint64_t growth_limit;        /* for pool_shortage() (base/headroom.h); pools_measure() sets 0, which is none */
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
        return budget_policy(settings->budgets[keyspace]);
    return settings != NULL && maxmemory_has_policy(settings) ? settings->policy : POLICY_NOEVICTION;
}

/* Returns whether a database evicts keys to fit its budget. A budget with noeviction is only a *quota*, whose data is
 * as valuable as that of the common pool. */
static inline bool pool_is_cache(const struct maxmemory *settings, size_t keyspace)
{
    return pool_of(settings, keyspace) != POOL_COMMON && pool_policy(settings, keyspace) != POLICY_NOEVICTION;
}

void pools_measure(struct pools *pools, const struct databases *databases, const struct maxmemory *settings);

/* Returns the size above which a pool evicts. */
uint64_t pool_limit(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool);

/* Returns whether kept keys and other pools leave at most 10% of a budget. Its writes then fail, or soon will. */
bool pool_is_full(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t database);

/* The data may exceed the growth limit by this much, so that the leader has time to choose victims. */
static inline uint64_t pools_growth_slack(uint64_t growth_limit)
{
    return growth_limit / 64;
}

/* Returns how much the leader evicts from a pool because the data exceed the growth limit. Only one pool has such a
 * shortage: the cache that is fullest for its budget, or the common pool if no cache can evict. */
uint64_t pool_shortage(const struct pools *pools, const struct maxmemory *settings, size_t pool);

uint64_t pool_kept_bytes(const struct pools *pools, const struct maxmemory *settings, size_t database);
uint64_t pools_kept_bytes(const struct pools *pools, const struct maxmemory *settings);

/* Returns the kept bytes, and those of the common pool that cannot be evicted. */
uint64_t pools_fixed_bytes(const struct pools *pools, const struct maxmemory *settings);
uint64_t pools_evictable_bytes(const struct pools *pools);
uint64_t pool_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool);
uint64_t pools_excess_bytes(const struct pools *pools, const struct maxmemory *settings,
                            uint64_t capacity); /* that are to be evicted */

#endif
