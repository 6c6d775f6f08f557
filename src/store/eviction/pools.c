#include "store/eviction/pools.h"

#include "data/candidates.h"

#define SCALE_BITS 20 /* so that no product of a budget, or of their sum, overflows */

static uint64_t least(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

void pools_measure(struct pools *pools, const struct databases *databases, const struct maxmemory *settings)
{
    *pools = (struct pools){.list[POOL_COMMON].bytes = databases_bytes(databases)};
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        enum eviction_policy policy = pool_policy(settings, i);
        if (policy == POLICY_NOEVICTION)
            continue;
        const struct keyspace *keyspace = databases_at(databases, i);
        struct pool *pool = &pools->list[pool_of(settings, i)];
        pools->list[POOL_COMMON].bytes -= keyspace_bytes(keyspace);
        pool->bytes += keyspace_bytes(keyspace);
        pool->evictable_bytes += candidates_bytes(keyspace, policy_is_volatile(policy));
    }
}

uint64_t pools_fixed_bytes(const struct pools *pools)
{
    return pools->list[POOL_COMMON].bytes - pools->list[POOL_COMMON].evictable_bytes;
}

uint64_t pool_limit(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool)
{
    uint64_t limit = maxmemory_limit(settings, capacity), share = least(settings->budget_sum, budgets_sum_max(limit));
    if (pool == POOL_COMMON)
        return limit;
    share = least(share, limit - least(limit, pools->list[POOL_COMMON].bytes));
    if (share == settings->budget_sum)
        return settings->budgets[pool];
    return settings->budgets[pool] * ((share << SCALE_BITS) / settings->budget_sum) >> SCALE_BITS;
}

uint64_t pools_evictable_bytes(const struct pools *pools)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < POOL_COUNT; i++)
        bytes += pools->list[i].evictable_bytes;
    return bytes;
}

uint64_t pools_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < POOL_COUNT; i++) {
        const struct pool *pool = &pools->list[i];
        if (pool->evictable_bytes > 0)
            bytes += least(pool->evictable_bytes,
                           pool->bytes - least(pool->bytes, pool_limit(pools, settings, capacity, i)));
    }
    return bytes;
}
