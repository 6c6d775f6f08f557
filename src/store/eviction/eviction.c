#include "store/eviction/eviction.h"

#include "base/bytes.h"

#define SPARED_MAX      4096               /* protected keys that one walk passes */
#define OVERSHOOT_SHARE 8                  /* one request may add this part of the limit to a full store, ... */
#define OVERSHOOT_LEAST (64 * 1024 * 1024) /* ... or as much as the largest request holds */

/* ---- Walking ---- */

static size_t bytes_in(const struct keyspace *keyspace, enum eviction_policy policy)
{
    return candidates_bytes(keyspace, policy_is_volatile(policy));
}

size_t eviction_bytes(const struct databases *databases, const struct maxmemory *settings)
{
    size_t bytes = 0;
    for (size_t i = 0; i < DATABASE_COUNT && maxmemory_evicts(settings); i++)
        bytes += bytes_in(databases_at(databases, i), settings->policy);
    return bytes;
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
void eviction_walk(struct databases *databases, const struct maxmemory *settings, victim_visitor *each, void *context)
{
    enum eviction_policy policy = settings->policy;
    size_t largest = 0;
    for (size_t i = 1; i < DATABASE_COUNT; i++)
        if (bytes_in(databases_at(databases, i), policy) > bytes_in(databases_at(databases, largest), policy))
            largest = i;
    uint64_t first_hash = store_next_random(&(uint64_t){databases_moment(databases).index});
    struct victim_walk walk = {.each = each, .context = context, .goes_on = true};
    for (size_t i = 0; i < DATABASE_COUNT && walk.goes_on; i++) {
        walk.keyspace = databases_at(databases, (largest + i) % DATABASE_COUNT);
        if (bytes_in(walk.keyspace, policy) > 0)
            candidates_walk(walk.keyspace, policy_is_volatile(policy), first_hash, visit_unless_spared, &walk);
    }
}

/* The bound keeps the real memory, and the work of the backstop, in proportion. */
size_t eviction_credit(const struct databases *databases, const struct maxmemory *settings, uint64_t capacity)
{
    uint64_t limit = maxmemory_limit(settings, capacity), bytes = databases_bytes(databases);
    uint64_t most = limit / OVERSHOOT_SHARE > OVERSHOOT_LEAST ? limit / OVERSHOOT_SHARE : OVERSHOOT_LEAST;
    most += bytes > limit ? bytes - limit : 0;
    size_t evictable = eviction_bytes(databases, settings);
    return evictable < most ? evictable : most;
}

/* ---- Evicting ---- */

struct purge {
    uint64_t version_max;      /* newer keys stay */
    int64_t excess_bytes;      /* that have yet to go */
    uint64_t removed, evicted; /* the second leaves out keys that had expired */
};

static bool evict(void *context, struct keyspace *keyspace, struct candidate candidate)
{
    struct purge *purge = context;
    if (key_version(candidate.key) > purge->version_max)
        return true;
    purge->excess_bytes -= (int64_t)key_memory_bytes(candidate.key);
    purge->removed++;
    purge->evicted += candidates_evict(keyspace, candidate.hash);
    return purge->excess_bytes > 0;
}

static void count_evicted(struct databases *databases, const struct purge *purge, uint64_t index)
{
    if (purge->evicted == 0)
        return;
    struct maxmemory settings = maxmemory_load(databases);
    settings.evicted += purge->evicted;
    maxmemory_save(databases, &settings, index);
}

static struct keyspace *keyspace_of(const struct store_call *call, const uint8_t *victim)
{
    return databases_at(call->databases, victim[0] % DATABASE_COUNT);
}

/* Loads the next victims into the processor's cache together, because they lie all over the memory. */
static void prefetch_victims(const struct store_call *call, struct text list)
{
    struct prefetch keys = {.count = 0};
    for (size_t at = 0; at + VICTIM_BYTES <= list.size && keys.count < MAILRAFT_PREFETCH_MAX; at += VICTIM_BYTES)
        prefetch_add_hash(&keys, keyspace_of(call, list.bytes + at), bytes_get_u64(list.bytes + at + 1));
    prefetch_finish(&keys);
}

/* The leader has left out protected keys. Taking a lock changes both of its keys, so their versions protect it here. */
void store_evict(struct store_call *call)
{
    struct text list = call->arguments[0];
    uint64_t bytes = databases_bytes(call->databases), limit = maxmemory_limit(&call->maxmemory, call->limit);
    struct purge purge = {.version_max = text_u64(list, 0)};
    if (maxmemory_evicts(&call->maxmemory) && bytes > limit && call->scripts == NULL)
        purge.excess_bytes = (int64_t)(bytes - eviction_target(limit));
    for (size_t at = sizeof(uint64_t); at + VICTIM_BYTES <= list.size && purge.excess_bytes > 0; at += VICTIM_BYTES) {
        if (at / VICTIM_BYTES % MAILRAFT_PREFETCH_MAX == 0)
            prefetch_victims(call, text_behind(list, at));
        struct keyspace *keyspace = keyspace_of(call, list.bytes + at);
        uint64_t hash = bytes_get_u64(list.bytes + at + 1);
        const struct key *key = candidates_find(keyspace, hash);
        if (key != NULL && (key_expires(key) || !policy_is_volatile(call->maxmemory.policy)))
            evict(&purge, keyspace, (struct candidate){hash, key});
    }
    count_evicted(call->databases, &purge, call->index);
    reply_put_integer(call->out, (int64_t)purge.removed);
}

/* The entry pays only for its own growth, so a lowered limit stalls nobody. Its own keys go last. */
void eviction_backstop(struct databases *databases, const struct maxmemory *settings, uint64_t capacity,
                       size_t bytes_before)
{
    uint64_t bytes = databases_bytes(databases), most = store_with_reserve(maxmemory_limit(settings, capacity));
    most = most > bytes_before ? most : bytes_before;
    if (bytes <= most)
        return;
    uint64_t index = databases_moment(databases).index;
    struct purge purge = {.version_max = index - 1, .excess_bytes = (int64_t)(bytes - most)};
    for (; purge.version_max <= index && purge.excess_bytes > 0; purge.version_max++)
        eviction_walk(databases, settings, evict, &purge);
    count_evicted(databases, &purge, index);
}
