#include "data/tidy.h"

#include <assert.h>
#include <sys/param.h>

#include "base/memory.h"
#include "data/dues.h"
#include "data/fields.h"
#include "data/keyspace_state.h"
#include "data/survivors.h"

/* Freeing cleared keyspaces pauses while this many bytes of keys are kept for the walk. Otherwise all their keys would
 * pile up among the kept ones. */
#define WALK_BYTES_AHEAD (1024 * 1024)

/* databases_reclaim() removes this many at a time. Both belong to the feature level. */
#define RECLAIMED_KEYS   16
#define RECLAIMED_FIELDS 64

static_assert(RECLAIMED_KEYS <= MAILRAFT_PREFETCH_MAX, "remove_first_expired() takes no more");

/* ---- Expired keys ---- */

/* Finds the link to a key of this hash that has expired. */
static void **find_gone(const struct keyspace *keyspace, uint64_t hash)
{
    struct twins twins = keyspace_twins(keyspace, hash);
    for (size_t i = 0; i < twins.count; i++)
        if (key_is_gone(keyspace, twins.links[i]))
            return twins.links + i;
    return NULL;
}

/* Removes the keys of one hash that have expired. Returns whether there were any. */
static bool remove_gone(struct keyspace *keyspace, uint64_t hash)
{
    size_t count = keyspace->count;
    for (void **link; (link = find_gone(keyspace, hash)) != NULL;)
        keyspace_release_key(keyspace, hash, keyspace_unlink_key(keyspace, hash, link));
    return keyspace->count < count;
}

/* Removes the keys of up to `most` hashes that have expired first, and returns how many hashes. The keys are loaded
 * together, because they lie all over the memory. */
static size_t remove_first_expired(struct keyspace *keyspace, size_t most)
{
    struct prefetch keys = {.count = 0};
    int64_t time_ms, now_ms = databases_now_ms(keyspace->databases);
    uint64_t hash;
    for (bool has = most > 0 && dues_first(keyspace->dues, &time_ms, &hash); has && time_ms <= now_ms;) {
        prefetch_add_hash(&keys, keyspace, hash);
        has = keys.count < MIN(most, MAILRAFT_PREFETCH_MAX) && dues_next(keyspace->dues, &time_ms, &hash);
    }
    prefetch_finish(&keys);
    size_t removed = 0;
    for (size_t i = 0; i < keys.count; i++) {
        removed += remove_gone(keyspace, keys.hashes[i]);
        databases_count_step(keyspace->databases);
    }
    return removed;
}

/* Removes expired keys, at most about `most`. Returns how many. */
static size_t remove_expired(struct databases *databases, size_t most)
{
    int64_t now_ms = databases->moment.time_us / US_PER_MS;
    size_t removed = 0;
    if (now_ms < databases->soonest_ms)
        return 0;
    databases->soonest_ms = KEY_STAYS;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        struct keyspace *keyspace = &databases->keyspaces[i];
        while (keyspace_first_expiry_ms(keyspace) <= now_ms && removed < most)
            removed += remove_first_expired(keyspace, most - removed);
        if (keyspace_first_expiry_ms(keyspace) < databases->soonest_ms)
            databases->soonest_ms = keyspace_first_expiry_ms(keyspace);
    }
    return removed;
}

/* ---- Cleared keyspaces ---- */

/* Leaves the tables of a keyspace to be freed in portions. */
void tidy_add_waste(const struct keyspace *keyspace, size_t database)
{
    struct databases *databases = keyspace->databases;
    struct waste *waste = memory_new(sizeof *waste);
    *waste =
        (struct waste){databases->waste,
                       keyspace->keys,
                       keyspace->dues,
                       keyspace->field_dues,
                       database,
                       databases->walk.active ? databases->walk.cursor : (struct cursor){.database = KEYSPACE_COUNT},
                       {0, 0}};
    databases->waste = waste;
    databases->waste_bytes += keyspace->bytes[FORMULA_CLOSE] + TABLE_BYTES_LEAST;
}

/* Deletes the first hash of the first time. Returns false if there is none. */
static bool remove_first_due(struct dues **dues)
{
    int64_t time_ms;
    uint64_t hash;
    if (!dues_first(*dues, &time_ms, &hash))
        return false;
    dues_remove(dues, time_ms, hash);
    return true;
}

/* Frees the next key, or keeps it for the walk. Returns false if there is none. */
static bool free_first_key(struct databases *databases, struct waste *waste)
{
    struct table_slot *slot = table_drain(&waste->keys, &waste->drain);
    if (slot == NULL)
        return false;
    struct key *key = twins_take(&slot->value);
    databases->waste_bytes -= count_of_key(FORMULA_CLOSE, key);
    if (walk_is_ahead(&databases->walk, waste->walked, waste->database, slot->hash, key))
        walk_keep_key(&databases->walk, waste->database, key);
    else
        key_free(key);
    return true;
}

/* Frees a part of the keyspaces that were cleared: at most `most` keys or expiries. Returns how many. */
size_t tidy_free_waste(struct databases *databases, size_t most)
{
    size_t freed = 0;
    for (struct waste *waste; (waste = databases->waste) != NULL && freed < most; freed++) {
        databases_count_step(databases);
        if (remove_first_due(&waste->dues) || remove_first_due(&waste->field_dues) || free_first_key(databases, waste))
            continue;
        databases->waste = waste->next;
        databases->waste_bytes -= TABLE_BYTES_LEAST;
        memory_free(waste);
    }
    return freed;
}

void databases_limit_waste(struct databases *databases, size_t bytes_max)
{
    while (databases_waste(databases) > bytes_max) {
        tidy_free_waste(databases, 1);
        forest_sweep(&databases->forest, 1);
    }
}

/* ---- Portions ---- */

size_t databases_tidy(struct databases *databases, size_t most)
{
    size_t removed = remove_expired(databases, most);
    if (databases->walk.kept_bytes < WALK_BYTES_AHEAD)
        removed += tidy_free_waste(databases, most - removed);
    size_t pieces = forest_sweep(&databases->forest, most);
    int64_t now_ms = databases_now_ms(databases);
    if (databases->hints != NULL && now_ms < databases->soonest_ms && now_ms < databases->soonest_field_ms)
        survivors_forget(databases);
    return MAX(removed, pieces);
}

static int64_t first_field_due_ms(const struct keyspace *keyspace, uint64_t *hash)
{
    int64_t time_ms;
    return keyspace->field_dues != NULL && dues_first(keyspace->field_dues, &time_ms, hash) ? time_ms : KEY_STAYS;
}

/* Removes at most `most` fields that are gone from a key of this hash, or a whole key. Returns how many, at least 1. */
static size_t thin(struct keyspace *keyspace, uint64_t hash, size_t most, uint64_t index)
{
    struct databases *databases = keyspace->databases;
    if (remove_gone(keyspace, hash))
        return 1;
    struct key *key = NULL; /* the order of keys with the same hash differs between nodes, so their names decide */
    struct twins twins = keyspace_twins(keyspace, hash);
    for (size_t i = 0; i < twins.count; i++) {
        struct key *twin = twins.links[i];
        if (key_has_gone_fields(keyspace, twin) && (key == NULL || text_compare(key_name(twin), key_name(key)) < 0))
            key = twin;
    }
    assert(key != NULL);
    struct collection fields = collection_copy(key_trees(key));
    size_t gone = fields_gone(&fields, databases_now_ms(databases)), count = gone == 0 ? 1 : gone < most ? gone : most;
    fields_remove_first(&fields, count);
    keyspace_put_collection(keyspace, key_name(key), &fields, true, index);
    collection_clear(&fields);
    return count;
}

size_t databases_tidy_fields(struct databases *databases, size_t most)
{
    int64_t now_ms = databases_now_ms(databases), soonest_ms = KEY_STAYS;
    if (now_ms < databases->soonest_field_ms)
        return 0;
    size_t left = most;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++) {
        uint64_t hash = 0;
        int64_t due_ms;
        while ((due_ms = first_field_due_ms(&databases->keyspaces[i], &hash)) <= now_ms && left > 0)
            left -= thin(&databases->keyspaces[i], hash, left, databases->moment.index);
        soonest_ms = due_ms < soonest_ms ? due_ms : soonest_ms;
    }
    databases->soonest_field_ms = soonest_ms;
    return most - left;
}

bool keyspace_has_expired(const struct keyspace *keyspace)
{
    int64_t now_ms = databases_now_ms(keyspace->databases);
    return keyspace_first_expiry_ms(keyspace) <= now_ms || first_field_due_ms(keyspace, &(uint64_t){0}) <= now_ms;
}

void databases_reclaim(struct databases *databases, uint64_t set, size_t bytes, uint64_t index)
{
    size_t goal = databases_bytes(databases) - MIN(databases_bytes(databases), bytes);
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct keyspace *keyspace = &databases->keyspaces[i];
        while ((set >> i & 1) != 0 && databases_bytes(databases) > goal && keyspace_has_expired(keyspace)) {
            uint64_t hash = 0;
            if (remove_first_expired(keyspace, RECLAIMED_KEYS) > 0)
                continue;
            first_field_due_ms(keyspace, &hash);
            thin(keyspace, hash, RECLAIMED_FIELDS, index);
        }
    }
}

int64_t databases_deadline_us(const struct databases *databases)
{
    return databases_deadline_without_us(databases, KEYSPACE_COUNT);
}

int64_t databases_deadline_without_us(const struct databases *databases, size_t number)
{
    int64_t first_ms = KEY_STAYS;
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        if (i != number && databases->keyspaces[i].expiring > 0 &&
            keyspace_first_expiry_ms(&databases->keyspaces[i]) < first_ms)
            first_ms = keyspace_first_expiry_ms(&databases->keyspaces[i]);
    for (size_t i = 0; i < KEYSPACE_COUNT && databases->soonest_field_ms < first_ms; i++) {
        int64_t due_ms = first_field_due_ms(&databases->keyspaces[i], &(uint64_t){0});
        first_ms = due_ms < first_ms ? due_ms : first_ms;
    }
    if (databases->waste != NULL || databases->forest.dead_bytes > 0 ||
        first_ms <= databases->moment.time_us / US_PER_MS)
        return databases->moment.time_us;
    return first_ms <= MAILRAFT_NO_DEADLINE / US_PER_MS ? first_ms * US_PER_MS : MAILRAFT_NO_DEADLINE;
}
