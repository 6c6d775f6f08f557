#include "data/survivors.h"

#include <stdlib.h>

#include "base/memory.h"
#include "data/fields.h"
#include "data/keyspace_state.h"

#define HASH_SLOTS 1024 /* hashes whose names have the same slot displace each other's hints */
#define GONE_LEAST 256  /* a search that passes fewer fields is not worth remembering */

/* Each tree is a sorted set of names. */
struct hints {
    struct forest forest; /* their own, because the memory of the data must be the same on all nodes */
    struct tree fields[HASH_SLOTS];
    struct tree keys[KEYSPACE_COUNT];
    int64_t barren_ms[KEYSPACE_COUNT]; /* all keys of the keyspace are gone from this time on; 0: not known */
};

static struct hints *hints_of(struct databases *databases)
{
    if (databases->hints == NULL)
        databases->hints = memory_new(sizeof *databases->hints);
    return databases->hints;
}

static void clear(struct hints *hints, struct tree *names)
{
    tree_drop(&hints->forest, names);
    forest_sweep(&hints->forest, SIZE_MAX);
}

void survivors_forget(struct databases *databases)
{
    struct hints *hints = databases->hints;
    if (hints == NULL)
        return;
    for (size_t i = 0; i < HASH_SLOTS; i++)
        tree_drop(&hints->forest, &hints->fields[i]);
    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        tree_drop(&hints->forest, &hints->keys[i]);
    forest_fini(&hints->forest);
    memory_free(hints);
    databases->hints = NULL;
}

/* ---- Fields ---- */

static struct tree *fields_hinted(const struct databases *databases, struct text key)
{
    return &databases->hints->fields[text_hash(key, databases->secret) % HASH_SLOTS];
}

static int compare_ranks(const void *one, const void *other)
{
    return (*(const size_t *)one > *(const size_t *)other) - (*(const size_t *)one < *(const size_t *)other);
}

/* Fills in the ranks from the hints. Returns false if these lack a survivor. */
static bool recall_fields(const struct tree *names, const struct collection *hash, int64_t now_ms,
                          struct survivors *survivors)
{
    struct tree_reader reader = {.tree = names};
    size_t found = 0;
    if (names->tally.count < survivors->count || names->tally.count > collection_count(hash))
        return false;
    for (size_t i = 0; i < names->tally.count && found < survivors->count; i++, survivors->visited++) {
        struct text field = tree_read(&reader, i).name;
        found += fields_expiry_ms(hash, field) > now_ms && collection_find(hash, field, &survivors->ranks[found]);
    }
    qsort(survivors->ranks, found, sizeof *survivors->ranks, compare_ranks);
    return found == survivors->count;
}

static void search_fields(const struct collection *hash, int64_t now_ms, struct survivors *survivors)
{
    struct tree_reader reader = {.tree = &hash->items};
    for (size_t rank = 0, found = 0; found < survivors->count; rank++, survivors->visited++)
        if (fields_expiry_ms(hash, tree_read(&reader, rank).name) > now_ms)
            survivors->ranks[found++] = rank;
}

static void remember_fields(struct databases *databases, struct text key, const struct collection *hash,
                            const struct survivors *survivors)
{
    struct hints *hints = hints_of(databases);
    struct tree *names = fields_hinted(databases, key);
    clear(hints, names);
    for (size_t i = 0; i < survivors->count; i++)
        tree_put(&hints->forest, names, (struct item){.name = tree_at(&hash->items, survivors->ranks[i]).name});
}

struct survivors survivors_of(struct databases *databases, struct text key, const struct collection *collection)
{
    int64_t now_ms = databases_now_ms(databases);
    size_t all = collection_count(collection), gone = databases_count_gone(databases, collection);
    if (gone == 0)
        return (struct survivors){all, all, NULL};
    struct survivors survivors = {all - gone, 0, memory_resize(NULL, (all - gone + 1) * sizeof *survivors.ranks)};
    if (databases->hints == NULL || !recall_fields(fields_hinted(databases, key), collection, now_ms, &survivors))
        search_fields(collection, now_ms, &survivors);
    if (survivors.visited >= 4 * survivors.count + GONE_LEAST)
        remember_fields(databases, key, collection, &survivors);
    return survivors;
}

size_t survivors_rank(const struct survivors *survivors, size_t i)
{
    return survivors->ranks != NULL ? survivors->ranks[i] : i;
}

void survivors_add_fields(struct databases *databases, struct text key, const struct collection *hash,
                          const struct text *words, size_t count)
{
    if (databases->hints == NULL || fields_gone(hash, databases_now_ms(databases)) < GONE_LEAST)
        return;
    struct tree *names = fields_hinted(databases, key);
    for (size_t i = 0; i < count && names->tally.count > 0; i++)
        if (collection_find(hash, words[i], NULL))
            tree_put(&databases->hints->forest, names, (struct item){.name = words[i]});
}

/* ---- Keys ---- */

void survivors_remember_keys(struct keyspace *keyspace, const struct key *const *keys, size_t count)
{
    struct hints *hints = hints_of(keyspace->databases);
    struct tree *names = &hints->keys[keyspace_number(keyspace)];
    clear(hints, names);
    for (size_t i = 0; i < count; i++)
        tree_put(&hints->forest, names, (struct item){.name = key_name(keys[i])});
    const struct journal *journal = keyspace->databases->journal;
    if (count == 0 && (journal == NULL || journal->changes == 0)) /* an undone removal may bring a key back */
        hints->barren_ms[keyspace_number(keyspace)] = databases_now_ms(keyspace->databases);
}

void survivors_add_key(const struct keyspace *keyspace)
{
    keyspace->databases->hints->barren_ms[keyspace_number(keyspace)] = 0;
}

size_t survivors_recall_keys(const struct keyspace *keyspace, const struct key **keys, size_t most)
{
    const struct hints *hints = keyspace->databases->hints;
    if (hints == NULL)
        return 0;
    const struct tree *names = &hints->keys[keyspace_number(keyspace)];
    size_t found = 0;
    for (size_t i = 0; i < names->tally.count && found < most; i++)
        found += (keys[found] = keyspace_peek(keyspace, tree_at(names, i).name)) != NULL;
    return found;
}

bool survivors_may_exist(const struct keyspace *keyspace)
{
    int64_t time_ms = databases_now_ms(keyspace->databases);
    uint64_t hash = UINT64_MAX;
    const struct hints *hints = keyspace->databases->hints;
    int64_t barren_ms = hints != NULL ? hints->barren_ms[keyspace_number(keyspace)] : 0;
    if (barren_ms != 0 && barren_ms <= time_ms)
        return false;
    return keyspace->expiring < keyspace->count || dues_next(keyspace->dues, &time_ms, &hash);
}
