#include "data/candidates.h"

#include <assert.h>
#include <string.h>

#include "data/keyspace_state.h"
#include "resp/number.h"

#define COUNTER_SUFFIX      ":number"
#define SUFFIX_BYTES        (sizeof COUNTER_SUFFIX - 1)
#define LOCK_NAME_BYTES_MAX 1000
#define HOLDER_BYTES_MAX    128
#define DIGITS_MAX          19
#define TOKEN_LEAST         INT64_C(1000000000000000) /* a time in microseconds: from 2001 ... */
#define TOKEN_MAX           INT64_C(4000000000000000) /* ... to 2096 */

/* ---- Protected keys ---- */

static bool has_counters_name(const struct key *key)
{
    struct text name = key_name(key);
    return name.size > SUFFIX_BYTES && memcmp(name.bytes + name.size - SUFFIX_BYTES, COUNTER_SUFFIX, SUFFIX_BYTES) == 0;
}

/* Returns the number in a key, or 0. */
static int64_t token_in(const struct key *key)
{
    int64_t token;
    bool is_short = key != NULL && key_type(key) == TYPE_STRING && key_value_size(key) <= DIGITS_MAX;
    return is_short && number_read(key_value(key), &token) ? token : 0;
}

static bool may_be_lock(const struct key *key)
{
    return key_expires(key) && key_type(key) == TYPE_STRING && key_value_size(key) <= HOLDER_BYTES_MAX &&
           key_name(key).size <= LOCK_NAME_BYTES_MAX;
}

static bool has_counter(const struct keyspace *keyspace, struct text name)
{
    uint8_t counter[LOCK_NAME_BYTES_MAX + SUFFIX_BYTES];
    memcpy(counter, name.bytes, name.size);
    memcpy(counter + name.size, COUNTER_SUFFIX, SUFFIX_BYTES);
    return token_in(keyspace_peek(keyspace, (struct text){counter, name.size + SUFFIX_BYTES})) >= TOKEN_LEAST;
}

bool key_is_pinned(const struct keyspace *keyspace, const struct key *key)
{
    struct text name = key_name(key);
    if (name.size >= strlen(MOVER_PREFIX) && memcmp(name.bytes, MOVER_PREFIX, strlen(MOVER_PREFIX)) == 0)
        return true;
    return has_counters_name(key) && keyspace_number(keyspace) == 0 && token_in(key) >= TOKEN_LEAST &&
           token_in(key) < TOKEN_MAX;
}

/* An operator may have raised a counter beyond any time. Such a counter is known only while its lock is held. */
bool candidates_spare(const struct keyspace *keyspace, const struct key *key)
{
    struct text name = key_name(key);
    if (key_is_pinned(keyspace, key))
        return true;
    if (keyspace_number(keyspace) != 0)
        return false;
    if (may_be_lock(key) && has_counter(keyspace, name))
        return true;
    return has_counters_name(key) && token_in(key) >= TOKEN_LEAST &&
           may_be_lock(keyspace_peek(keyspace, (struct text){name.bytes, name.size - SUFFIX_BYTES}));
}

/* ---- Candidates ---- */

size_t candidates_bytes(const struct keyspace *keyspace, bool must_expire)
{
    return keyspace->unpinned_bytes[true] + (must_expire ? 0 : keyspace->unpinned_bytes[false]);
}

const struct key *candidates_find(const struct keyspace *keyspace, uint64_t hash)
{
    struct twins twins = keyspace_twins(keyspace, hash);
    return twins.count == 1 ? twins.links[0] : NULL;
}

/* The table is faster than the expiries, because its page has the keys at hand. It serves while most keys expire. */
size_t candidates_draw(const struct keyspace *keyspace, bool must_expire, uint64_t random, struct candidate *drawn,
                       size_t most)
{
    uint64_t hashes[CANDIDATES_DRAWN_MAX];
    assert(most <= CANDIDATES_DRAWN_MAX);
    size_t hash_count = must_expire && keyspace->expiring <= keyspace->count / 2
                            ? dues_draw(keyspace->dues, random, hashes, most)
                            : table_draw(&keyspace->keys, random, hashes, most);
    size_t count = 0;
    for (size_t i = 0; i < hash_count; i++) {
        const struct key *key = candidates_find(keyspace, hashes[i]);
        if (key != NULL && (key_expires(key) || !must_expire))
            drawn[count++] = (struct candidate){hashes[i], key};
    }
    return count;
}

struct visitor {
    const struct keyspace *keyspace;
    bool (*each)(void *context, struct candidate candidate);
    void *context;
};

static bool visit(struct visitor visitor, uint64_t hash)
{
    const struct key *key = candidates_find(visitor.keyspace, hash);
    return key == NULL || visitor.each(visitor.context, (struct candidate){hash, key});
}

static bool visit_hashes(struct visitor visitor, uint64_t hash, uint64_t last)
{
    const struct table *keys = &visitor.keyspace->keys;
    for (void **found = table_first(keys, &hash); found != NULL && hash <= last; found = table_next(keys, &hash))
        if (!visit(visitor, hash))
            return false;
    return true;
}

void candidates_walk(const struct keyspace *keyspace, bool must_expire, uint64_t first_hash,
                     bool (*each)(void *context, struct candidate candidate), void *context)
{
    const struct visitor visitor = {keyspace, each, context};
    int64_t time_ms = INT64_MIN;
    uint64_t hash = 0;
    if (must_expire)
        while (dues_next(keyspace->dues, &time_ms, &hash) && visit(visitor, hash))
            continue;
    else if (visit_hashes(visitor, first_hash, UINT64_MAX) && first_hash > 0)
        visit_hashes(visitor, 0, first_hash - 1);
}

bool candidates_evict(struct keyspace *keyspace, uint64_t hash)
{
    void **link = keyspace_twins(keyspace, hash).links;
    bool was_there = !key_is_gone(keyspace, *link);
    keyspace_release_key(keyspace, hash, keyspace_unlink_as(keyspace, hash, link, KEY_EVICTED));
    return was_there;
}
