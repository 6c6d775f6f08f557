#include "data/count.h"

#define MALLOC_HEAD_BYTES 8
#define MALLOC_STEP_BYTES 16
#define LEAF_USED_BYTES   384 /* counted as the average size of a leaf */
#define LEAF_HEAD_BYTES   88  /* counted for each leaf: its head, its share of the tree, and malloc's header */
#define POINTER_BYTES     8   /* to the pieces of a large value */
#define SHORT_SIZE_MAX    127

/* Each formula counts these bytes beside the name and the value. */
static const struct {
    size_t short_head, long_head; /* of the key; the first if name and value are at most SHORT_SIZE_MAX each */
    size_t expiry;                /* in the key */
    size_t table_entry, due;      /* in table.h and dues.h */
} BYTES[FORMULA_COUNT] = {
    [FORMULA_CLOSE] = {10, 16, 6, 24, 20},
    [FORMULA_FIRST] = {24, 24, 8, 26, 48},
};

static_assert(sizeof(struct collection) == 136, "this is counted as the size of a value with trees");

size_t count_of_sizes(enum formula formula, size_t name_size, size_t value_size, bool expires)
{
    bool is_short = name_size <= SHORT_SIZE_MAX && value_size <= SHORT_SIZE_MAX, is_large = value_size > PIECE_BYTES;
    size_t key = MALLOC_HEAD_BYTES + (is_short ? BYTES[formula].short_head : BYTES[formula].long_head) + name_size +
                 (is_large ? POINTER_BYTES : value_size) + (expires ? BYTES[formula].expiry : 0);
    return (key + MALLOC_STEP_BYTES - 1) / MALLOC_STEP_BYTES * MALLOC_STEP_BYTES +
           (is_large ? pieces_memory(value_size) : 0) + BYTES[formula].table_entry + (expires ? BYTES[formula].due : 0);
}

size_t count_of_trees(const struct collection *collection)
{
    if (collection == NULL || key_would_pack(collection))
        return 0;
    size_t bytes = collection->items.tally.bytes + collection->side.tally.bytes;
    size_t count = collection->items.tally.count + collection->side.tally.count, leaves = 1 + bytes / LEAF_USED_BYTES;
    return bytes + (leaves < count ? leaves : count) * LEAF_HEAD_BYTES;
}

size_t count_of_key(enum formula formula, const struct key *key)
{
    if (key == NULL)
        return 0;
    return count_of_sizes(formula, key_name(key).size, key_value_size(key), key_expires(key)) +
           count_of_trees(key_trees(key));
}
