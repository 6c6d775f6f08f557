#include "store/eviction/view.h"

#include <sys/param.h>

#include "base/buffer.h"

static_assert(STATS_DATABASES == DATABASE_COUNT, "operators see each database");

void memory_publisher_init(struct memory_publisher *publisher)
{
    mutex_init(&publisher->mutex);
    publisher->caches = publisher->own_caches;
}

void memory_publisher_fini(struct memory_publisher *publisher)
{
    buffer_fini(&publisher->uses);
    mutex_fini(&publisher->mutex);
}

static void show(_Atomic uint64_t *figure, uint64_t value)
{
    atomic_store_explicit(figure, value, memory_order_relaxed);
}

static void show_to_operators(struct client_stats *stats, const struct databases *databases,
                              const struct memory_view *view, uint64_t capacity)
{
    show(&stats->maxmemory, view->settings.bytes);
    show(&stats->evicted_keys, maxmemory_evicted(&view->settings));
    show(&stats->evictable_bytes, pools_evictable_bytes(&view->pools));
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct cache_stats *cache = &stats->caches[i];
        show(&cache->budget_bytes, budget_bytes(view->settings.budgets[i]));
        show(&cache->bytes, view->pools.list[i].bytes);
        show(&cache->keys, keyspace_count(databases_at(databases, i)));
        show(&cache->evicted_keys, view->settings.evicted[i]);
        atomic_store_explicit(&cache->is_full, pool_is_full(&view->pools, &view->settings, capacity, i),
                              memory_order_relaxed);
    }
}

void memory_publish(struct memory_publisher *publisher, const struct databases *databases,
                    const struct maxmemory *settings, uint64_t capacity, uint64_t growth_limit)
{
    struct memory_view view = {.version = publisher->version + 1, .settings = *settings};
    pools_measure(&view.pools, databases, settings);
    view.pools.growth_limit = growth_limit;
    mutex_lock(&publisher->mutex);
    publisher->view = view;
    mutex_unlock(&publisher->mutex);
    publisher->version = view.version;
    show(&publisher->maxmemory, settings->bytes);
    show(&publisher->fixed_bytes, pools_fixed_bytes(&view.pools, settings));
    publisher->evicts = maxmemory_evicts(settings);
    if (publisher->stats != NULL)
        show_to_operators(publisher->stats, databases, &view, capacity != 0 ? capacity : UINT64_MAX);
}

void memory_set_capacity_max(struct memory_publisher *publisher, uint64_t bytes)
{
    publisher->capacity_max = bytes;
    if (publisher->stats != NULL)
        publisher->stats->capacity_max = bytes;
}

uint64_t memory_capacity(const struct memory_publisher *publisher, uint64_t configured)
{
    uint64_t maxmemory = publisher->maxmemory, capacity_max = publisher->capacity_max;
    return MAX(configured, MIN(maxmemory, capacity_max));
}

void memory_follow(struct memory_publisher *publisher, struct memory_view *copy)
{
    if (copy->version == publisher->version)
        return;
    mutex_lock(&publisher->mutex);
    *copy = publisher->view;
    mutex_unlock(&publisher->mutex);
}
