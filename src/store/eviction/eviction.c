#include "store/eviction/eviction.h"

#include <string.h>

#include "base/bytes.h"
#include "resp/number.h"

#define SPARED_MAX 65536 /* protected keys that one walk passes */

/* The keys of mailraft-move, and those of a lock (conf/manual/locks.md). */
#define MOVER_PREFIX        "mailraft-move:"
#define COUNTER_SUFFIX      ":number"
#define SUFFIX_BYTES        (sizeof COUNTER_SUFFIX - 1)
#define LOCK_NAME_BYTES_MAX 1000
#define HOLDER_BYTES_MAX    128
#define TOKEN_LEAST         INT64_C(1000000000000000) /* a token is a time in microseconds: from 2001 ... */
#define TOKEN_MAX           INT64_C(4000000000000000) /* ... to 2096 */

/* ---- Protected keys ---- */

static bool may_be_lock(const struct key *key)
{
    return key_expires(key) && key_type(key) == TYPE_STRING && key_value_size(key) <= HOLDER_BYTES_MAX &&
           key_name(key).size <= LOCK_NAME_BYTES_MAX;
}

static bool is_token(int64_t number)
{
    return number >= TOKEN_LEAST && number < TOKEN_MAX;
}

/* mailraft lock accepts a counter with an expiry only if it is large. */
static bool may_be_counter(const struct key *key, int64_t *number)
{
    return key != NULL && key_type(key) == TYPE_STRING && number_read(key_value(key), number) &&
           (!key_expires(key) || *number >= TOKEN_LEAST);
}

static bool has_counter(const struct keyspace *keyspace, struct text name)
{
    uint8_t counter[LOCK_NAME_BYTES_MAX + SUFFIX_BYTES];
    memcpy(counter, name.bytes, name.size);
    memcpy(counter + name.size, COUNTER_SUFFIX, SUFFIX_BYTES);
    return may_be_counter(keyspace_peek(keyspace, (struct text){counter, name.size + SUFFIX_BYTES}), &(int64_t){0});
}

/* A lock is known by its two keys, and needs no mark. So those of earlier versions and of the recipe are protected,
 * too. The counter of a free lock is known by its value. */
bool eviction_spares(const struct keyspace *keyspace, const struct key *key)
{
    struct text name = key_name(key);
    if (text_begins(name, MOVER_PREFIX))
        return true;
    if (keyspace_number(keyspace) != 0)
        return false;
    if (may_be_lock(key) && has_counter(keyspace, name))
        return true;
    int64_t number;
    if (name.size <= SUFFIX_BYTES || !text_equals_string(text_behind(name, name.size - SUFFIX_BYTES), COUNTER_SUFFIX) ||
        !may_be_counter(key, &number))
        return false;
    return is_token(number) ||
           may_be_lock(keyspace_peek(keyspace, (struct text){name.bytes, name.size - SUFFIX_BYTES}));
}

/* ---- Walking ---- */

static size_t bytes_in(const struct keyspace *keyspace, enum eviction_policy policy)
{
    return policy_is_volatile(policy) ? keyspace_expiring_bytes(keyspace) : keyspace_bytes(keyspace);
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
    if (eviction_spares(walk->keyspace, candidate.key))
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
        candidates_walk(walk.keyspace, policy_is_volatile(policy), first_hash, visit_unless_spared, &walk);
    }
}

static bool note_found(void *is_found, struct keyspace *keyspace, struct candidate candidate)
{
    (void)keyspace, (void)candidate;
    *(bool *)is_found = true;
    return false;
}

/* Protected keys have no sum of their own. If only they are left, the credit ends with the reserve. */
size_t eviction_credit(struct databases *databases, const struct maxmemory *settings, uint64_t capacity)
{
    size_t bytes = eviction_bytes(databases, settings);
    if (bytes == 0 || databases_bytes(databases) <= store_with_reserve(maxmemory_limit(settings, capacity)))
        return bytes;
    bool is_found = false;
    eviction_walk(databases, settings, note_found, &is_found);
    return is_found ? bytes : 0;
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

/* The leader has left out protected keys. Taking a lock changes both of its keys, so their versions protect it here. */
void store_evict(struct store_call *call)
{
    struct text list = call->arguments[0];
    uint64_t bytes = databases_bytes(call->databases), limit = maxmemory_limit(&call->maxmemory, call->limit);
    struct purge purge = {.version_max = text_u64(list, 0)};
    if (maxmemory_evicts(&call->maxmemory) && bytes > limit && call->scripts == NULL)
        purge.excess_bytes = (int64_t)(bytes - eviction_target(limit));
    for (size_t at = sizeof(uint64_t); at + VICTIM_BYTES <= list.size && purge.excess_bytes > 0; at += VICTIM_BYTES) {
        struct keyspace *keyspace = databases_at(call->databases, list.bytes[at] % DATABASE_COUNT);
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
