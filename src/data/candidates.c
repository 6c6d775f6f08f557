#include "data/candidates.h"

#include <assert.h>

#include "data/keyspace_state.h"

const struct key *candidates_find(const struct keyspace *keyspace, uint64_t hash)
{
    void **link = table_find(&keyspace->keys, hash);
    return link != NULL && ((const struct key *)*link)->next == NULL ? *link : NULL;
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
        if (key != NULL && (key->expires || !must_expire))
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
    for (const void *found = table_first(keys, &hash); found != NULL && hash <= last; found = table_next(keys, &hash))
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
    void **link = table_find(&keyspace->keys, hash);
    bool was_there = !key_is_gone(keyspace, *link);
    keyspace_release_key(keyspace, hash, keyspace_unlink_as(keyspace, hash, link, KEY_EVICTED));
    return was_there;
}
