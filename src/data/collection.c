#include "data/collection.h"

#include "resp/number.h"

/* A collection is hashed before it grows beyond this or COLLECTION_SMALL_MAX. Both belong to the feature level. */
#define SMALL_BYTES_MAX (20 * 1024)

/* These replace them for a hash, from FEATURE_LONG_HASHES on. */
#define HASH_FIELDS_MAX 512
#define HASH_BYTES_MAX  (64 * 1024)

const char *const TYPE_NAMES[TYPE_COUNT] = {"string", "list", "set", "hash", "zset", "stream"};

struct collection collection_copy(const struct collection *collection)
{
    struct collection copy = *collection;
    copy.items = tree_hold(&collection->items);
    copy.side = tree_hold(&collection->side);
    return copy;
}

void collection_clear(struct collection *collection)
{
    tree_drop(collection->forest, &collection->items);
    tree_drop(collection->forest, &collection->side);
}

size_t collection_count(const struct collection *collection)
{
    return collection->items.tally.count;
}

bool collection_is_empty(const struct collection *collection)
{
    return collection->items.tally.count == 0 && collection->side.tally.count == 0;
}

void collection_splice(struct collection *collection, size_t rank, size_t count, const struct item *item)
{
    tree_splice(collection->forest, &collection->items, rank, count, item);
}

/* ---- Finding members ---- */

static uint64_t hash_of(const struct collection *collection, struct text name)
{
    return text_hash(name, collection->secret) | 1;
}

const struct tree *collection_by_hash(const struct collection *collection)
{
    const struct tree *tree = collection->type == TYPE_ZSET ? &collection->side : &collection->items;
    return tree->first_order != 0 ? tree : NULL;
}

bool collection_find(const struct collection *collection, struct text name, size_t *rank)
{
    const struct tree *hashed = collection_by_hash(collection);
    size_t at;
    if (hashed != NULL ? !tree_seek(hashed, hash_of(collection, name), name, &at)
                       : !tree_search(&collection->items, name, &at))
        return false;
    if (rank == NULL)
        return true;
    *rank = at;
    return hashed != &collection->side ||
           tree_seek(&collection->items, text_u64(tree_at(hashed, at).value, 0), name, rank);
}

bool collection_find_score(const struct collection *zset, struct text name, double *score)
{
    bool is_hashed = collection_by_hash(zset) != NULL;
    size_t rank;
    if (is_hashed ? !tree_seek(&zset->side, hash_of(zset, name), name, &rank) : !tree_search(&zset->items, name, &rank))
        return false;
    *score =
        score_of_order(is_hashed ? text_u64(tree_at(&zset->side, rank).value, 0) : tree_at(&zset->items, rank).order);
    return true;
}

/* ---- Adding members ---- */

struct item collection_hashed_item(const struct collection *collection, struct item member, uint64_t *score)
{
    *score = member.order;
    return (struct item){hash_of(collection, member.name), member.name,
                         collection->type == TYPE_ZSET ? text_from_u64s(score, 1) : member.value};
}

static bool put_hashed(struct collection *collection, struct item member)
{
    uint64_t score;
    return tree_put(collection->forest, collection->type == TYPE_ZSET ? &collection->side : &collection->items,
                    collection_hashed_item(collection, member, &score));
}

/* Puts a member into both trees of a hashed sorted set. */
static bool put_scored(struct collection *zset, struct item member)
{
    uint64_t score;
    struct item hashed = collection_hashed_item(zset, member, &score);
    size_t rank;
    bool found = tree_seek(&zset->side, hashed.order, member.name, &rank);
    if (found)
        tree_remove(zset->forest, &zset->items, text_u64(tree_at(&zset->side, rank).value, 0), member.name);
    tree_splice(zset->forest, &zset->side, rank, found, &hashed);
    tree_put(zset->forest, &zset->items, member);
    return !found;
}

static void hash_all(struct collection *collection)
{
    struct tree members = tree_hold(&collection->items);
    struct tree_reader reader = {.tree = &members};
    tree_drop(collection->forest, collection->type == TYPE_ZSET ? &collection->side : &collection->items);
    for (size_t i = 0; i < members.tally.count; i++)
        put_hashed(collection, tree_read(&reader, i));
    tree_drop(collection->forest, &members);
}

/* Writes the members of a sorted set anew, without short heads (tree.h). A hashed one has none. */
static void lengthen_heads(struct collection *zset)
{
    struct tree members = tree_hold(&zset->items);
    struct tree_reader reader = {.tree = &members};
    struct tree_writer writer = {.forest = zset->forest, .tree = &zset->items};
    tree_drop(zset->forest, &zset->items);
    for (size_t i = 0; i < members.tally.count; i++)
        tree_write(&writer, tree_read(&reader, i));
    tree_flush(&writer);
    tree_drop(zset->forest, &members);
}

/* Returns where a new member of a small set belongs: an integer before the first larger one, all else at the end. */
static size_t rank_in_set(const struct tree *set, struct text name)
{
    struct tree_reader reader = {.tree = set};
    int64_t number, other;
    size_t rank = number_read(name, &number) ? 0 : set->tally.count;
    while (rank < set->tally.count && (!number_read(tree_read(&reader, rank).name, &other) || other < number))
        rank++;
    return rank;
}

bool collection_stays_small(const struct collection *collection, struct item member, bool is_new)
{
    bool is_long = collection->type == TYPE_HASH && collection->forest->has_long_hashes;
    size_t bytes = collection->items.tally.bytes + member.name.size + member.value.size;
    return bytes <= (is_long ? HASH_BYTES_MAX : SMALL_BYTES_MAX) &&
           (collection_count(collection) < (is_long ? HASH_FIELDS_MAX : COLLECTION_SMALL_MAX) || !is_new);
}

bool collection_put(struct collection *collection, struct item member)
{
    size_t rank = 0;
    bool was_hashed = collection_by_hash(collection) != NULL;
    bool found = !was_hashed && tree_search(&collection->items, member.name, &rank);
    bool is_hashed = was_hashed || !collection_stays_small(collection, member, !found);
    if (is_hashed && !was_hashed && collection->type == TYPE_ZSET)
        lengthen_heads(collection);
    if (is_hashed && !was_hashed)
        hash_all(collection);
    if (is_hashed)
        return collection->type == TYPE_ZSET ? put_scored(collection, member) : put_hashed(collection, member);
    if (collection->type != TYPE_ZSET) {
        if (!found && collection->type == TYPE_SET)
            rank = rank_in_set(&collection->items, member.name);
        collection_splice(collection, rank, found, &(struct item){0, member.name, member.value});
        return !found;
    }
    if (found)
        collection_splice(collection, rank, 1, NULL);
    tree_put_scored(collection->forest, &collection->items, member);
    return !found;
}

/* ---- Removing members ---- */

bool collection_remove(struct collection *collection, struct text name)
{
    return collection_remove_all(collection, &name, 1) > 0;
}

/* Clients often remove the members that they have just read as a range. Such neighbours go together. */
size_t collection_remove_all(struct collection *collection, const struct text *names, size_t count)
{
    size_t before = collection_count(collection), rank;
    for (size_t i = 0; i < count;) {
        if (!collection_find(collection, names[i++], &rank))
            continue;
        size_t end = rank + 1;
        for (; i < count && end < collection_count(collection); i++, end++)
            if (!text_equals(tree_at(&collection->items, end).name, names[i]))
                break;
        collection_remove_ranks(collection, rank, end - rank);
    }
    return before - collection_count(collection);
}

static int compare_scored(uint64_t order, struct text name, const struct item *member)
{
    return order == member->order ? text_compare(name, member->name) : order > member->order ? 1 : -1;
}

/* context: the first and the last member of a range. */
static bool is_in_range(const void *context, const struct item *hashed)
{
    const struct item *ends = context;
    uint64_t order = text_u64(hashed->value, 0);
    return compare_scored(order, hashed->name, &ends[0]) >= 0 && compare_scored(order, hashed->name, &ends[1]) <= 0;
}

/* Removes a range of a sorted set from its tree of hashes. */
static void remove_hashes(struct collection *zset, size_t rank, size_t count)
{
    if (count > collection_count(zset) / TREE_FILTER_SHARE) {
        const struct item ends[] = {tree_at(&zset->items, rank), tree_at(&zset->items, rank + count - 1)};
        tree_remove_if(zset->forest, &zset->side, 0, collection_count(zset), is_in_range, ends);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        struct text name = tree_at(&zset->items, rank + i).name;
        tree_remove(zset->forest, &zset->side, hash_of(zset, name), name);
    }
}

void collection_remove_ranks(struct collection *collection, size_t rank, size_t count)
{
    bool has_side = collection->type != TYPE_HASH && collection->side.tally.count > 0;
    bool keeps_few = collection_count(collection) - count < count / TREE_FILTER_SHARE;
    if (has_side && !keeps_few)
        remove_hashes(collection, rank, count);
    collection_splice(collection, rank, count, NULL);
    if (has_side && keeps_few)
        hash_all(collection);
}
