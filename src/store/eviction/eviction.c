#include "store/eviction/eviction.h"

#include "base/bytes.h"
#include "store/eviction/use_tracker.h"
#include "store/feature.h"

#define SPARED_MAX      4096               /* protected keys that one walk passes */
#define DOMINANT_LEAST  (16 * 1024)        /* bytes of a key; see dominates() */
#define OVERSHOOT_SHARE 8                  /* one request may add this part of the limit to a full pool, ... */
#define OVERSHOOT_LEAST (64 * 1024 * 1024) /* ... or as much as the largest request holds, up to the whole limit */

static uint64_t least(uint64_t one, uint64_t other)
{
    return one < other ? one : other;
}

static uint64_t most(uint64_t one, uint64_t other)
{
    return one > other ? one : other;
}

static uint64_t sum(uint64_t one, uint64_t other)
{
    return one + least(other, UINT64_MAX - one);
}

/* ---- Credit ---- */

/* Below FEATURE_CACHE_POLICY, the key that an operation grows makes no room for itself. From that level on, it may
 * outgrow its pool, and is then evicted. */
static uint64_t own_evictable_bytes(const struct store_call *call, enum eviction_policy policy)
{
    if (call->feature_level >= FEATURE_CACHE_POLICY)
        return 0;
    const struct key *key =
        call->count > 0 && call->keyspace != NULL ? keyspace_peek(call->keyspace, call->arguments[0]) : NULL;
    return key != NULL && (key_expires(key) || !policy_is_volatile(policy)) ? keyspace_key_bytes(call->keyspace, key)
                                                                            : 0;
}

static bool has_larger_argument(const struct store_call *call, uint64_t bytes)
{
    for (size_t i = 0; i < call->count; i++)
        if (call->arguments[i].size > bytes)
            return true;
    return false;
}

/* The bound on the overshoot keeps the real memory, and the work of the backstop, in proportion. */
uint64_t eviction_ceiling(const struct store_call *call, uint64_t common_room, unsigned reserve_quarters,
                          uint64_t wanted_bytes)
{
    const struct maxmemory *settings = call->maxmemory;
    struct pools pools;
    pools_measure(&pools, call->databases, settings);
    size_t number = call->keyspace != NULL ? pool_of(settings, keyspace_number(call->keyspace)) : POOL_COMMON;
    const struct pool *pool = &pools.list[number];
    common_room -= least(common_room, pools_kept_bytes(&pools, settings));
    uint64_t room = number == POOL_COMMON ? common_room : pool_limit(&pools, settings, call->limit, number);
    uint64_t bytes = databases_bytes(call->databases);
    uint64_t plain = sum(bytes - pool->bytes, store_with_quarters(room, reserve_quarters));
    if (pool->evictable_bytes == 0 || sum(bytes, wanted_bytes) <= plain || has_larger_argument(call, room))
        return plain;
    uint64_t own = own_evictable_bytes(call, pool_policy(settings, number));
    uint64_t limit = maxmemory_limit(settings, call->limit);
    uint64_t overshoot = least(limit, most(limit / OVERSHOOT_SHARE, OVERSHOOT_LEAST));
    uint64_t credit = pool->evictable_bytes - least(own, pool->evictable_bytes);
    return most(plain, least(sum(plain, credit), sum(call->start_bytes, overshoot)));
}

uint64_t eviction_credit(const struct store_call *call)
{
    struct pools pools;
    pools_measure(&pools, call->databases, call->maxmemory);
    size_t number = call->keyspace != NULL ? pool_of(call->maxmemory, keyspace_number(call->keyspace)) : POOL_COMMON;
    return number == POOL_COMMON ? pools_evictable_bytes(&pools) : pools.list[number].evictable_bytes;
}

/* ---- Walking ---- */

static size_t evictable_in(const struct databases *databases, const struct maxmemory *settings, size_t pool,
                           size_t database)
{
    if (pool_of(settings, database) != pool || pool_policy(settings, pool) == POLICY_NOEVICTION)
        return 0;
    return candidates_bytes(databases_at(databases, database), policy_is_volatile(pool_policy(settings, pool)));
}

struct victim_walk {
    struct keyspace *keyspace;
    victim_visitor *each;
    void *context;
    size_t spared;
    bool goes_on;
};

static bool visit_unless_spared(void *context, struct candidate candidate)
{
    struct victim_walk *walk = context;
    if (candidates_spare(walk->keyspace, candidate.key))
        return ++walk->spared < SPARED_MAX;
    walk->goes_on = walk->each(walk->context, walk->keyspace, candidate);
    return walk->goes_on;
}

/* Begins with the largest database, so that a small one is not emptied for the sake of a large one. */
void eviction_walk(struct databases *databases, const struct maxmemory *settings, size_t pool, victim_visitor *each,
                   void *context)
{
    bool must_expire = policy_is_volatile(pool_policy(settings, pool));
    size_t largest = 0;
    for (size_t i = 1; i < DATABASE_COUNT; i++)
        if (evictable_in(databases, settings, pool, i) > evictable_in(databases, settings, pool, largest))
            largest = i;
    uint64_t first_hash = store_next_random(&(uint64_t){databases_moment(databases).index});
    struct victim_walk walk = {.each = each, .context = context, .goes_on = true};
    for (size_t i = 0; i < DATABASE_COUNT && walk.goes_on; i++) {
        size_t database = (largest + i) % DATABASE_COUNT;
        walk.keyspace = databases_at(databases, database);
        if (evictable_in(databases, settings, pool, database) > 0)
            candidates_walk(walk.keyspace, must_expire, first_hash, visit_unless_spared, &walk);
    }
}

/* ---- Evicting ---- */

struct purge {
    const struct maxmemory *settings;
    uint64_t version_max;             /* newer keys stay */
    int64_t excess_bytes[POOL_COUNT]; /* that have yet to go */
    uint64_t removed;
    uint64_t evicted[DATABASE_COUNT]; /* leaves out keys that had expired */
};

static bool evict(void *context, struct keyspace *keyspace, struct candidate candidate)
{
    struct purge *purge = context;
    int64_t *excess_bytes = &purge->excess_bytes[pool_of(purge->settings, keyspace_number(keyspace))];
    if (*excess_bytes > 0 && key_version(candidate.key) <= purge->version_max) {
        *excess_bytes -= (int64_t)keyspace_key_bytes(keyspace, candidate.key);
        purge->removed++;
        purge->evicted[keyspace_number(keyspace)] += candidates_evict(keyspace, candidate.hash);
    }
    return *excess_bytes > 0;
}

static void count_evicted(struct databases *databases, const struct purge *purge, uint64_t index)
{
    if (purge->removed == 0)
        return;
    struct maxmemory settings = maxmemory_load(databases);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        settings.evicted[i] += purge->evicted[i];
    maxmemory_save(databases, &settings, index);
}

static struct keyspace *keyspace_of(const struct store_call *call, const uint8_t *victim)
{
    return databases_at(call->databases, victim[0] % DATABASE_COUNT);
}

/* Loads the next victims into the processor's cache together, because they lie all over the memory. */
static void prefetch_victims(const struct store_call *call, struct text victims)
{
    struct prefetch keys = {.count = 0};
    for (size_t at = 0; at + VICTIM_BYTES <= victims.size && keys.count < MAILRAFT_PREFETCH_MAX; at += VICTIM_BYTES)
        prefetch_add_hash(&keys, keyspace_of(call, victims.bytes + at), bytes_get_u64(victims.bytes + at + 1));
    prefetch_finish(&keys);
}

int64_t eviction_excess_bytes(const struct pools *pools, const struct maxmemory *settings, uint64_t capacity,
                              size_t pool)
{
    if (pools->list[pool].evictable_bytes == 0)
        return 0;
    uint64_t bytes = pools->list[pool].bytes, limit = pool_limit(pools, settings, capacity, pool);
    return (int64_t)most(bytes > limit ? bytes - (limit - limit / 64) : 0, pool_shortage(pools, settings, pool));
}

/* Returns whether a key takes most of what its pool can evict. Such a victim goes even if it has changed since the
 * choice. Otherwise a key that changes all the time could stay above the limit, and displace all others. */
static bool dominates(const struct store_call *call, const struct pools *pools, const struct keyspace *keyspace,
                      const struct key *key)
{
    uint64_t evictable = pools->list[pool_of(call->maxmemory, keyspace_number(keyspace))].evictable_bytes;
    return call->feature_level >= FEATURE_CACHE_POLICY &&
           keyspace_key_bytes(keyspace, key) > most(evictable / 2, DOMINANT_LEAST) && !candidates_spare(keyspace, key);
}

/* The leader has left out protected keys. Taking a lock changes both of its keys, so their versions protect it here. */
static uint64_t evict_victims(struct store_call *call, uint64_t chosen_index, struct text victims)
{
    struct purge purge = {.settings = call->maxmemory};
    struct pools pools;
    pools_measure(&pools, call->databases, call->maxmemory);
    pools.growth_limit = call->growth.bytes;
    for (size_t i = 0; i < POOL_COUNT; i++)
        purge.excess_bytes[i] = eviction_excess_bytes(&pools, call->maxmemory, call->limit, i);
    for (size_t at = 0; at + VICTIM_BYTES <= victims.size; at += VICTIM_BYTES) {
        if (at / VICTIM_BYTES % MAILRAFT_PREFETCH_MAX == 0)
            prefetch_victims(call, text_behind(victims, at));
        struct keyspace *keyspace = keyspace_of(call, victims.bytes + at);
        uint64_t hash = bytes_get_u64(victims.bytes + at + 1);
        const struct key *key = candidates_find(keyspace, hash);
        purge.version_max = key != NULL && dominates(call, &pools, keyspace, key) ? UINT64_MAX : chosen_index;
        if (key != NULL &&
            (key_expires(key) || !policy_is_volatile(pool_policy(call->maxmemory, keyspace_number(keyspace)))))
            evict(&purge, keyspace, (struct candidate){hash, key});
    }
    count_evicted(call->databases, &purge, call->index);
    return purge.removed;
}

void store_evict(struct store_call *call)
{
    struct text list = call->arguments[0], rest = text_behind(list, least(list.size, LIST_HEAD_BYTES));
    struct text uses = {rest.bytes, least(rest.size, text_u64(list, 1))};
    if (call->followers_uses != NULL)
        use_tracker_learn(call->followers_uses, uses);
    bool may_evict = call->maxmemory != NULL && call->scripts == NULL;
    reply_put_integer(call->out,
                      may_evict ? (int64_t)evict_victims(call, text_u64(list, 0), text_behind(rest, uses.size)) : 0);
}

/* Evicts this many bytes from a pool. The entry's own keys go last. Returns how many bytes it has freed. */
static uint64_t purge_pool(struct databases *databases, struct purge *purge, size_t pool, uint64_t bytes)
{
    uint64_t index = databases_moment(databases).index;
    purge->excess_bytes[pool] = (int64_t)bytes;
    for (purge->version_max = index - 1; purge->version_max <= index && purge->excess_bytes[pool] > 0;
         purge->version_max++)
        eviction_walk(databases, purge->settings, pool, evict, purge);
    return (uint64_t)((int64_t)bytes - purge->excess_bytes[pool]);
}

/* An entry pays only for its own growth, so a lowered limit stalls nobody. A cache also gives up the room that the
 * entry has added to the common pool. */
void eviction_backstop(struct databases *databases, const struct maxmemory *settings, uint64_t capacity,
                       const struct pools *before)
{
    struct pools pools;
    pools_measure(&pools, databases, settings);
    uint64_t index = databases_moment(databases).index, common = pools.list[POOL_COMMON].bytes;
    uint64_t taken = common - least(common, before->list[POOL_COMMON].bytes);
    struct purge purge = {.settings = settings};
    for (size_t i = 0; i < POOL_COUNT; i++) {
        uint64_t bytes = pools.list[i].bytes, kept = before->list[i].bytes;
        kept -= i != POOL_COMMON ? least(kept, taken) : 0;
        if (bytes <= kept || pools.list[i].evictable_bytes == 0)
            continue;
        kept = most(kept, store_with_reserve(pool_limit(&pools, settings, capacity, i)));
        purge_pool(databases, &purge, i, bytes - least(bytes, kept));
    }
    count_evicted(databases, &purge, index);
}

/* Each cache pays for its own growth. For that of the common pool, the caches pay first. */
void eviction_stop_growth(struct databases *databases, const struct maxmemory *settings, uint64_t limit,
                          const struct pools *before)
{
    uint64_t bytes = databases_bytes(databases), bytes_before = 0;
    for (size_t i = 0; i < POOL_COUNT; i++)
        bytes_before += before->list[i].bytes;
    uint64_t owed = bytes - least(bytes, most(sum(limit, pools_growth_slack(limit)), bytes_before));
    if (owed == 0)
        return;
    struct pools pools;
    pools_measure(&pools, databases, settings);
    struct purge purge = {.settings = settings};
    for (size_t i = 0; i < POOL_COMMON; i++) {
        uint64_t added = pools.list[i].bytes - least(pools.list[i].bytes, before->list[i].bytes);
        owed -= least(owed, purge_pool(databases, &purge, i, least(owed, added)));
    }
    uint64_t common = pools.list[POOL_COMMON].bytes;
    owed = least(owed, common - least(common, before->list[POOL_COMMON].bytes));
    for (size_t i = 0; i < POOL_COUNT; i++)
        if (pools.list[i].evictable_bytes > 0)
            owed -= least(owed, purge_pool(databases, &purge, i, owed));
    count_evicted(databases, &purge, databases_moment(databases).index);
}
