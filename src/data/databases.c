/* databases.c - what all keyspaces share: the secret, the moment, the ring of removals and the digest (keyspace.h). */
#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "base/memory.h"
#include "data/fingerprint.h"
#include "data/keyspace_state.h"
#include "data/survivors.h"

/* databases_bytes() counts this if there are no keys. It is the size of struct databases, rounded up. */
#define EMPTY_BYTES (4 * 1024)

static_assert(sizeof(struct databases) <= EMPTY_BYTES, "databases_bytes() counts at least what is there");

struct databases *databases_new(void)
{
    int started = sodium_init(); /* for text_hash() */
    assert(started >= 0);
    struct databases *databases = memory_new(sizeof *databases);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        databases->keyspaces[i].databases = databases;
    databases->soonest_ms = databases->soonest_field_ms = KEY_STAYS;
    databases_set_compact(databases, true);
    return databases;
}

void databases_free(struct databases *databases)
{
    if (databases == NULL)
        return;
    databases->observer.see = NULL;
    databases_end_walk(databases);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        keyspace_clear(&databases->keyspaces[i]);
    while (databases->waste != NULL)
        tidy_free_waste(databases, SIZE_MAX);
    survivors_forget(databases);
    forest_fini(&databases->forest);
    memory_free(databases->removals);
    memory_free(databases);
}

struct keyspace *databases_at(const struct databases *databases, size_t number)
{
    assert(number < KEYSPACE_COUNT);
    return (struct keyspace *)&databases->keyspaces[number];
}

void databases_set_secret(struct databases *databases, const uint8_t secret[KEYSPACE_SECRET_BYTES])
{
    assert(!databases->has_secret);
    memcpy(databases->secret, secret, KEYSPACE_SECRET_BYTES);
    databases->has_secret = true;
    databases->digest += fingerprint_of_secret(secret);
}

const uint8_t *databases_secret(const struct databases *databases)
{
    return databases->has_secret ? databases->secret : NULL;
}

void databases_set_long_hashes(struct databases *databases, bool has_long_hashes)
{
    databases->forest.has_long_hashes = has_long_hashes;
}

void databases_set_compact(struct databases *databases, bool is_compact)
{
    databases->formula = is_compact ? FORMULA_CLOSE : FORMULA_FIRST;
    databases->forest.is_compact = is_compact;
}

size_t databases_bytes(const struct databases *databases)
{
    size_t bytes = EMPTY_BYTES;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        bytes += databases->keyspaces[i].bytes[databases->formula];
    return bytes;
}

size_t databases_take_growth(struct databases *databases)
{
    size_t bytes = (size_t)databases->growth_bytes_max;
    databases->growth_bytes = databases->growth_bytes_max = 0;
    return bytes;
}

size_t databases_empty_bytes(void)
{
    return EMPTY_BYTES;
}

size_t databases_hidden_bytes(const struct databases *databases)
{
    size_t bytes = EMPTY_BYTES;
    for (size_t i = DATABASE_COUNT; i < KEYSPACE_COUNT; i++)
        bytes += databases->keyspaces[i].bytes[databases->formula];
    return bytes;
}

size_t databases_waste(const struct databases *databases)
{
    return databases->waste_bytes + databases->forest.dead_bytes;
}

size_t databases_tree_bytes(const struct databases *databases)
{
    return databases->forest.bytes;
}

void databases_set_steps(struct databases *databases, _Atomic uint64_t *steps)
{
    databases->forest.steps = steps;
}

void databases_count_step(const struct databases *databases)
{
    forest_count_step(&databases->forest);
}

void databases_set_observer(struct databases *databases, struct observer observer)
{
    databases->observer = observer;
}

struct collection databases_collection(struct databases *databases, enum value_type type, const struct key *key)
{
    struct collection collection = {.type = type, .forest = &databases->forest, .secret = databases->secret};
    if (key == NULL || key_type(key) != type)
        return collection;
    if (key_trees(key) != NULL)
        return collection_copy(key_trees(key));
    tree_append_leaf(collection.forest, &collection.items, key_packed_items(key));
    return collection;
}

void databases_set_moment(struct databases *databases, struct moment moment)
{
    databases->moment = moment;
    databases->looks = 0;
}

struct moment databases_moment(const struct databases *databases)
{
    return databases->moment;
}

int64_t databases_now_ms(const struct databases *databases)
{
    return databases->moment.time_us / US_PER_MS;
}

size_t databases_removals(const struct databases *databases)
{
    return databases->removal_count < REMOVALS_MAX ? databases->removal_count : REMOVALS_MAX;
}

struct removal databases_removal(const struct databases *databases, size_t i)
{
    assert(i < databases_removals(databases));
    return *databases_removal_at(databases, databases->removal_count - databases_removals(databases) + i);
}

/* Returns the next place in the ring. It grows by doubling until it has room for REMOVALS_MAX. */
static struct removal *next_removal(struct databases *databases)
{
    size_t count = databases->removal_count;
    if (count < REMOVALS_MAX && (count & (count - 1)) == 0)
        databases->removals = memory_resize(databases->removals, (count > 0 ? 2 * count : 1) * sizeof(struct removal));
    databases->removal_count++;
    return databases_removal_at(databases, count);
}

void databases_add_removal(struct databases *databases, struct removal removal)
{
    bool forgets = databases->removal_count >= REMOVALS_MAX;
    struct removal *place = next_removal(databases);
    if (forgets) {
        databases->digest -= fingerprint_of_removal(place);
        if (place->version > databases->versions.forgotten)
            databases->versions.forgotten = place->version;
    }
    *place = removal;
    databases->digest += fingerprint_of_removal(place);
}

struct versions databases_versions(const struct databases *databases)
{
    return databases->versions;
}

void databases_set_versions(struct databases *databases, const struct versions *versions)
{
    databases->versions = *versions;
}

uint64_t databases_digest(const struct databases *databases)
{
    uint64_t sum = databases->digest + fingerprint_of_versions(&databases->versions);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        sum += (2 * i + 1) * databases->keyspaces[i].digest;
    return sum;
}

uint64_t databases_digest_of_users_keys(const struct databases *databases)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        sum += (2 * i + 1) * databases->keyspaces[i].digest;
    return sum;
}

static bool add_fingerprint(void *context, struct key *key)
{
    uint64_t *sum = context;
    *sum += key_fingerprint(key, true);
    return true;
}

uint64_t databases_digest_anew(const struct databases *databases)
{
    uint64_t sum = fingerprint_of_versions(&databases->versions);
    if (databases->has_secret)
        sum += fingerprint_of_secret(databases->secret);
    for (size_t i = 0; i < databases_removals(databases); i++)
        sum += fingerprint_of_removal(databases_removal_at(databases, i));
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        uint64_t keys = 0;
        keyspace_walk(&databases->keyspaces[i], 0, add_fingerprint, &keys);
        sum += (2 * i + 1) * keys;
    }
    return sum;
}
