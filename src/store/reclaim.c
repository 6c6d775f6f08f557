#include "store/reclaim.h"

#include <sys/param.h>

#include "base/clock.h"
#include "data/tidy.h"
#include "store/feature.h"
#include "store/scripts/scripts.h"

/* These belong to the feature levels. The FORMER ones hold below FEATURE_RECLAIM. */
#define PORTION_LEAST     2
#define FORMER_PER_MS     250
#define FORMER_MOST       4096
#define PORTION_PER_MS    25
#define PORTION_MOST      512
#define RECLAIM_BYTES_MIN (16 * 1024) /* so that the next few writes need not run twice */
#define EXCESS_BYTES_MAX  (16 * 1024 * 1024)

size_t reclaim_portion(uint32_t feature_level, int64_t passed_us)
{
    bool is_paced = feature_level >= FEATURE_RECLAIM;
    size_t per_ms = is_paced ? PORTION_PER_MS : FORMER_PER_MS, most = is_paced ? PORTION_MOST : FORMER_MOST;
    return passed_us < (int64_t)(most * 1000 / per_ms) ? PORTION_LEAST + (size_t)passed_us * per_ms / 1000 : most;
}

/* Sets who the news name as the author of changes, and returns the former one. */
static enum author swap_author(struct news *news, enum author author)
{
    if (news == NULL)
        return author;
    enum author former = news->author;
    news->author = author;
    return former;
}

/* The clock only serves the leader's figures. No data depend on it. */
void store_tidy(struct store_call *call)
{
    size_t most = call->is_alone ? text_u64(call->arguments[0], 0) : 0;
    int64_t began_us = call->figures != NULL ? clock_now_us() : 0;
    enum author author = swap_author(call->news, BY_STORE);
    size_t keys = databases_tidy(call->databases, most), fields = databases_tidy_fields(call->databases, most);
    swap_author(call->news, author);
    if (call->figures != NULL) {
        call->figures->tidied = MAX(keys, fields);
        call->figures->tidy_us = (uint64_t)(clock_now_us() - began_us);
    }
    reply_put_simple(call->out, "OK");
}

void store_reclaim(struct store_call *call)
{
    enum author author = swap_author(call->news, BY_STORE);
    databases_reclaim(call->databases, text_u64(call->arguments[0], 0), text_u64(call->arguments[0], 1), call->index);
    swap_author(call->news, author);
    reply_put_simple(call->out, "OK");
}

static uint64_t expired_in_pool(const struct store_call *call, size_t pool)
{
    uint64_t set = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        if (pool_of(call->maxmemory, i) == pool && keyspace_has_expired(databases_at(call->databases, i)))
            set |= UINT64_C(1) << i;
    return set;
}

static bool reclaim_in_pool(const struct store_call *call, size_t pool, uint64_t bytes)
{
    uint64_t set = expired_in_pool(call, pool);
    if (set == 0)
        return false;
    uint64_t numbers[] = {set, MAX(bytes, RECLAIM_BYTES_MIN)};
    struct text argument = text_from_u64s(numbers, 2);
    struct store_call own = *call;
    size_t began = call->out->size, bytes_before = databases_bytes(call->databases);
    own.arguments = &argument;
    own.count = 1;
    own.refusal = NULL;
    if (call->scripts != NULL && call->blocking == NULL) /* a waiter makes its room again when it is repeated */
        trial_run(scripts_trial(call->scripts), STORE_RECLAIM, 0, &own);
    else
        store_reclaim(&own);
    call->out->size = began;
    return databases_bytes(call->databases) < bytes_before;
}

/* The common pool helps a cache, too, because the caches share what it leaves (eviction/pools.h). */
bool reclaim_room(const struct store_call *call, struct shortage shortage)
{
    if (call->feature_level < FEATURE_RECLAIM || shortage.room_bytes < -EXCESS_BYTES_MAX)
        return false;
    uint64_t bytes = shortage.wanted_bytes + (uint64_t)MAX(-shortage.room_bytes, 0);
    size_t pool = call->keyspace != NULL ? pool_of(call->maxmemory, keyspace_number(call->keyspace)) : POOL_COMMON;
    bool has_freed = pool != POOL_COMMON && reclaim_in_pool(call, pool, bytes);
    return reclaim_in_pool(call, POOL_COMMON, bytes) || has_freed;
}
