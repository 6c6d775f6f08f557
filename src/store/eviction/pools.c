#include "store/eviction/pools.h"

#include "data/candidates.h"

#define SCALE_BITS 20 /* so that no product of a budget, or of their sum, overflows */

static uint64_t least(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

static uint64_t minus(uint64_t one, uint64_t other)
{
    return one - least(one, other);
}

void pools_measure(struct pools *pools, const struct databases *databases, const struct maxmemory *settings)
{
    *pools = (struct pools){.list[POOL_COMMON].bytes = databases_bytes(databases)};
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        enum eviction_policy policy = pool_policy(settings, i);
        if (policy == POLICY_NOEVICTION && pool_of(settings, i) == POOL_COMMON)
            continue;
        const struct keyspace *keyspace = databases_at(databases, i);
        struct pool *pool = &pools->list[pool_of(settings, i)];
        pools->list[POOL_COMMON].bytes -= keyspace_bytes(keyspace);
        pool->bytes += keyspace_bytes(keyspace);
        if (policy != POLICY_NOEVICTION)
            pool->evictable_bytes += candidates_bytes(keyspace, policy_is_volatile(policy));
    }
}

uint64_t pool_kept_bytes(const struct pools *pools, const struct maxmemory *settings, size_t database)
{
    enum eviction_policy policy = budget_policy(settings->budgets[database]);
    const struct pool *pool = &pools->list[database];
    return policy == POLICY_NOEVICTION || policy_is_volatile(policy) ? pool->bytes - pool->evictable_bytes : 0;
}

uint64_t pools_kept_bytes(const struct pools *pools, const struct maxmemory *settings)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < DATABASE_COUNT && settings->budget_sum > 0; i++)
        bytes += pool_kept_bytes(pools, settings, i);
    return bytes;
}

uint64_t pools_fixed_bytes(const struct pools *pools, const struct maxmemory *settings)
{
    const struct pool *common = &pools->list[POOL_COMMON];
    return common->bytes - common->evictable_bytes + pools_kept_bytes(pools, settings);
}

/* Returns the part of a budget that its kept keys leave. Only this part can shrink. */
static uint64_t flexible_bytes(const struct pools *pools, const struct maxmemory *settings, size_t database)
{
    return minus(budget_bytes(settings->budgets[database]), pool_kept_bytes(pools, settings, database));
}

/* If the kept keys exceed the caches' share, each limit is lowered by that excess. A limit that simply followed the
 * kept keys would rise with each write that uses the reserve. */
uint64_t pool_limit(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool)
{
    uint64_t limit = maxmemory_limit(settings, capacity), kept = pools_kept_bytes(pools, settings), flexible_sum = 0;
    if (pool == POOL_COMMON)
        return minus(limit, kept);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        flexible_sum += flexible_bytes(pools, settings, i);
    uint64_t overdrawn = kept + flexible_sum - settings->budget_sum; /* kept beyond the budgets */
    uint64_t share = least(budgets_sum_max(limit) + overdrawn, minus(limit, pools->list[POOL_COMMON].bytes));
    uint64_t budget = budget_bytes(settings->budgets[pool]), flexible = flexible_bytes(pools, settings, pool);
    if (share >= kept + flexible_sum)
        return budget;
    if (share <= kept)
        return minus(budget - flexible, kept - share);
    return budget - flexible + (flexible * (((share - kept) << SCALE_BITS) / flexible_sum) >> SCALE_BITS);
}

bool pool_is_full(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t database)
{
    if (settings->budgets[database] == 0)
        return false;
    uint64_t limit = pool_limit(pools, settings, capacity, database);
    return minus(limit, pool_kept_bytes(pools, settings, database)) <= budget_bytes(settings->budgets[database]) / 10;
}

/* A small excess waits, so that one entry makes room for many writes. */
uint64_t pool_shortage(const struct pools *pools, const struct maxmemory *settings, size_t pool)
{
    if (pools->growth_limit == 0)
        return 0;
    uint64_t bytes = pools->list[POOL_COMMON].bytes, highest = 0;
    size_t fullest = POOL_COMMON;
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        const struct pool *cache = &pools->list[i];
        uint64_t fullness = (cache->bytes << SCALE_BITS) / (1 + budget_bytes(settings->budgets[i]));
        bytes += cache->bytes;
        if (cache->evictable_bytes > 0 && fullness >= highest) {
            highest = fullness;
            fullest = i;
        }
    }
    uint64_t excess = minus(bytes, pools->growth_limit);
    return pool == fullest && excess > pools_growth_slack(pools->growth_limit) / 8 ? excess : 0;
}

uint64_t pools_evictable_bytes(const struct pools *pools)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < POOL_COUNT; i++)
        bytes += pools->list[i].evictable_bytes;
    return bytes;
}

uint64_t pool_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity, size_t pool)
{
    if (pools->list[pool].evictable_bytes == 0)
        return 0;
    uint64_t excess = minus(pools->list[pool].bytes, pool_limit(pools, settings, capacity, pool));
    return least(pools->list[pool].evictable_bytes, excess > 0 ? excess : pool_shortage(pools, settings, pool));
}

uint64_t pools_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < POOL_COUNT; i++)
        bytes += pool_excess_bytes(pools, settings, capacity, i);
    return bytes;
}
