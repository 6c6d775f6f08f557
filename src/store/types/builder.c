#include "store/types/builder.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/memory.h"
#include "store/call.h"

#define COPIES_BYTES    (60 * 1024)
#define SLOTS_LEAST     64
#define ARGUMENTS_LEAST 8 /* fewer are put faster one by one */
#define INDEX_MASK      UINT64_C(0xffffffff)
#define PREFETCHED      16     /* a name is loaded this many members before it is written */
#define KEY_NAME_BYTES  7      /* this many bytes of a name fit into a key, beside their count */
#define ARGUMENTS_MAX   262144 /* gathering this many takes about 12 MiB, which no limit counts */

struct gathered {
    uint64_t key;   /* the hash of the name. Sorting overwrites it */
    uint64_t order; /* in a hash: the size of the value, which lies behind the name */
    struct text name;
};

struct copies {
    struct copies *earlier;
    size_t left; /* free bytes; the block is filled from its end */
    uint8_t bytes[];
};

/* ---- Gathering ---- */

static size_t home_of(const struct builder *builder, uint64_t hash)
{
    return (hash >> 32) & (builder->slot_count - 1);
}

static struct gathered *member_in(const struct builder *builder, uint64_t slot)
{
    return &builder->members[(slot & INDEX_MASK) - 1];
}

/* Returns the slot of a member, or the free one that it would get. */
static uint64_t *find_slot(const struct builder *builder, uint64_t hash, struct text name)
{
    for (size_t i = home_of(builder, hash);; i = (i + 1) & (builder->slot_count - 1)) {
        uint64_t *slot = &builder->slots[i];
        if (*slot == 0 || ((*slot ^ hash) <= INDEX_MASK && text_equals(member_in(builder, *slot)->name, name)))
            return slot;
    }
}

static void grow(struct builder *builder)
{
    uint64_t *old = builder->slots;
    size_t old_count = builder->slot_count;
    builder->slot_count = old_count > 0 ? 2 * old_count : SLOTS_LEAST;
    builder->slots = memory_new(builder->slot_count * sizeof *old);
    for (size_t i = 0; i < old_count; i++) {
        size_t at = home_of(builder, old[i]);
        while (old[i] != 0 && builder->slots[at] != 0)
            at = (at + 1) & (builder->slot_count - 1);
        builder->slots[at] |= old[i];
    }
    memory_free(old);
    builder->members = memory_resize(builder->members, builder->slot_count / 4 * 3 * sizeof *builder->members);
}

static void count_item(struct tree *tree, struct item item)
{
    tree->tally.count++;
    tree->tally.bytes += tree_item_bytes(item);
}

static bool gather(struct builder *builder, struct item member)
{
    struct collection *result = builder->result;
    if (builder->count == builder->slot_count / 4 * 3)
        grow(builder);
    uint64_t score;
    struct item hashed = collection_hashed_item(result, member, &score);
    uint64_t *slot = find_slot(builder, hashed.order, member.name);
    if (builder->is_small && !collection_stays_small(result, member, *slot == 0)) {
        builder->is_small = false;
        result->items.tally.bytes += builder->count * sizeof hashed.order;
    }
    if (*slot != 0) {
        member_in(builder, *slot)->order = member.order;
        return false;
    }
    uint64_t order = result->type == TYPE_HASH ? member.value.size : member.order;
    builder->members[builder->count++] = (struct gathered){hashed.order, order, member.name};
    *slot = (hashed.order & ~INDEX_MASK) | builder->count;
    hashed.order = builder->is_small ? 0 : hashed.order;
    count_item(&result->items, result->type == TYPE_ZSET ? member : hashed);
    if (result->type == TYPE_ZSET)
        count_item(&result->side, hashed);
    return true;
}

static void begin_gathering(struct builder *builder)
{
    struct tree_reader reader = {.tree = &builder->first.items};
    builder->first = collection_copy(builder->result);
    builder->is_small = collection_by_hash(builder->result) == NULL;
    collection_clear(builder->result);
    for (size_t i = 0; i < collection_count(&builder->first); i++)
        gather(builder, tree_read(&reader, i));
}

struct builder builder_for_arguments(struct collection *collection, size_t count)
{
    return (struct builder){.result = collection,
                            .is_direct =
                                !collection_is_empty(collection) || count < ARGUMENTS_LEAST || count > ARGUMENTS_MAX};
}

static bool put_directly(struct builder *builder, struct item member)
{
    bool is_new = collection_put(builder->result, member);
    if (!builder->is_direct && collection_by_hash(builder->result) != NULL)
        begin_gathering(builder);
    return is_new;
}

bool builder_put(struct builder *builder, struct item member)
{
    if (builder->count > 0)
        return gather(builder, member);
    if (builder->is_direct || builder->result->type != TYPE_SET || !collection_is_empty(builder->result))
        return put_directly(builder, member);
    begin_gathering(builder);
    return gather(builder, member);
}

bool builder_is_hashed(const struct builder *builder)
{
    return builder->count > 0 && !builder->is_small;
}

static struct text copy_in_front(struct copies *copies, struct text text)
{
    copies->left -= text.size;
    if (text.size > 0)
        memcpy(copies->bytes + copies->left, text.bytes, text.size);
    return (struct text){copies->bytes + copies->left, text.size};
}

bool builder_put_copy(struct builder *builder, struct item member)
{
    size_t size = member.name.size + member.value.size;
    if (builder->count == 0)
        return put_directly(builder, member);
    if (builder->copies == NULL || builder->copies->left < size) {
        struct copies *copies = memory_resize(NULL, sizeof *copies + MAX(size, COPIES_BYTES));
        *copies = (struct copies){builder->copies, MAX(size, COPIES_BYTES)};
        builder->copies = copies;
    }
    member.value = copy_in_front(builder->copies, member.value);
    member.name = copy_in_front(builder->copies, member.name);
    return gather(builder, member);
}

bool builder_find_score(const struct builder *builder, struct text name, double *score)
{
    if (builder->count == 0)
        return collection_find_score(builder->result, name, score);
    uint64_t unused, hash = collection_hashed_item(builder->result, (struct item){.name = name}, &unused).order;
    uint64_t slot = *find_slot(builder, hash, name);
    if (slot != 0)
        *score = score_of_order(member_in(builder, slot)->order);
    return slot != 0;
}

/* ---- Sorting ---- */

/* Returns a key that sorts like the next few bytes of a name. */
static uint64_t key_at(struct text name, size_t offset)
{
    assert(offset <= name.size);
    size_t size = name.size - offset < KEY_NAME_BYTES ? name.size - offset : KEY_NAME_BYTES;
    uint64_t key = size;
    for (size_t i = 0; i < size; i++)
        key |= (uint64_t)name.bytes[offset + i] << (56 - 8 * i);
    return key;
}

/* Moves the members whose keys are at most `most` to the front, and returns their number. It has no branch that
 * depends on a key, because the processor would guess wrong half of the time. */
static size_t partition(struct gathered *members, size_t count, uint64_t most)
{
    size_t front = 0;
    for (size_t i = 0; i < count; i++) {
        struct gathered member = members[i];
        members[i] = members[front];
        members[front] = member;
        front += member.key <= most;
    }
    return front;
}

/* Sorts by the keys, and then by the names from an offset on. This is Bentley and Sedgewick's multikey quicksort. It
 * reads each byte of a name at most once. qsort() would wait for two names in each comparison of equal scores. */
static void sort(struct gathered *members, size_t count, size_t offset, uint64_t *random)
{
    while (count > 1) {
        uint64_t pivot = members[store_next_random(random) % count].key;
        size_t lower = pivot > 0 ? partition(members, count, pivot - 1) : 0;
        if (lower > 0) {
            sort(members, lower, offset, random);
            members += lower;
            count -= lower;
            continue;
        }
        size_t equal = partition(members, count, pivot);
        sort(members + equal, count - equal, offset, random);
        count = equal;
        for (size_t i = 0; count > 1 && i < count; i++)
            members[i].key = key_at(members[i].name, offset);
        offset += KEY_NAME_BYTES;
    }
}

/* ---- Ending ---- */

/* Writes all members to a tree, which has only its tally so far. */
static void write_tree(struct builder *builder, struct tree *tree, bool by_hash)
{
    struct tree_writer writer = {.forest = builder->result->forest, .tree = tree};
    uint64_t score, random = text_hash(builder->members->name, builder->result->secret); /* clients cannot guess it */
    size_t bytes = tree->tally.bytes;
    for (size_t i = 0; !by_hash && i < builder->count; i++)
        builder->members[i].key = builder->members[i].order;
    sort(builder->members, builder->count, 0, &random);
    *tree = (struct tree){.root = NULL};
    for (size_t i = 0; i < builder->count; i++) {
        struct item member = {.order = builder->members[i].order, .name = builder->members[i].name};
        if (builder->result->type == TYPE_HASH)
            member.value = (struct text){member.name.bytes + member.name.size, member.order};
        if (i + PREFETCHED < builder->count)
            memory_prefetch(builder->members[i + PREFETCHED].name.bytes, 1);
        tree_write(&writer, by_hash ? collection_hashed_item(builder->result, member, &score) : member);
    }
    tree_flush(&writer);
    assert(tree->tally.bytes == bytes);
}

/* Writes a small set in the order of collection_put(): an integer before the first larger one, all else at the end. */
static void write_small_set(struct builder *builder)
{
    struct tree_writer writer = {.forest = builder->result->forest, .tree = &builder->result->items};
    uint8_t order[COLLECTION_SMALL_MAX];
    int64_t numbers[COLLECTION_SMALL_MAX];
    bool is_number[COLLECTION_SMALL_MAX];
    for (size_t i = 0, rank = 0; i < builder->count; rank = ++i) {
        is_number[i] = number_read(builder->members[i].name, &numbers[i]);
        for (size_t at = i;
             is_number[i] && at > 0 && (!is_number[order[at - 1]] || numbers[order[at - 1]] > numbers[i]); at--)
            rank = is_number[order[at - 1]] ? at - 1 : rank;
        memmove(order + rank + 1, order + rank, i - rank);
        order[rank] = (uint8_t)i;
    }
    *writer.tree = (struct tree){.root = NULL};
    for (size_t i = 0; i < builder->count; i++)
        tree_write(&writer, (struct item){.name = builder->members[order[i]].name});
    tree_flush(&writer);
}

static void release(struct builder *builder)
{
    if (builder->count > 0)
        collection_clear(&builder->first);
    for (struct copies *copies; (copies = builder->copies) != NULL; memory_free(copies))
        builder->copies = copies->earlier;
    memory_free(builder->members);
    memory_free(builder->slots);
    *builder = (struct builder){.result = builder->result};
}

void builder_end(struct builder *builder)
{
    struct collection *result = builder->result;
    memory_free(builder->slots); /* makes room for the trees */
    builder->slots = NULL;
    if (builder->is_small)
        write_small_set(builder);
    else if (builder->count > 0)
        write_tree(builder, result->type == TYPE_ZSET ? &result->side : &result->items, true);
    if (builder->count > 0 && result->type == TYPE_ZSET)
        write_tree(builder, &result->items, false);
    release(builder);
}

void builder_abandon(struct builder *builder)
{
    collection_clear(builder->result);
    release(builder);
}
