#include "data/tree.h"

#include <assert.h>
#include <string.h>

#include "base/board.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"

#define WIDTH_MAX        16
#define FREED_AT_ONCE    64 /* pieces; far more than one change replaces */
#define HEAD_BYTES_MAX   (2 * VARINT_BYTES_MAX + 8)
#define VARINT_BYTES_MAX 5
#define WEIGHT_STEP      UINT64_C(0x9e3779b97f4a7c15) /* W in fingerprint.h */
#define SIGN_BIT         (UINT64_C(1) << 63)
#define SHORT_NAME_MAX   63     /* bytes of the name behind a short head */
#define SHORT_SCORE_END  0x1p35 /* the lowest score that does not fit into a varint */

/* Loops over items are fast only if the compiler can leave out what they do not use, such as the order. */
#define ALWAYS_INLINE inline __attribute__((always_inline))

enum { HAS_ORDER = 1, HAS_VALUE = 2, NAME_SHIFT = 2 };

struct tree_piece {
    uint32_t references;
    uint32_t name_bits;     /* of a leaf: a Bloom filter of its names; 0: tree_search() has not needed it yet */
    struct tree branches[]; /* or the bytes of a leaf */
};

/* Trees of one height, which become the branches of a piece. A change turns one branch into three at most. */
struct row {
    size_t count;
    struct tree trees[WIDTH_MAX + 2];
};

/* ---- Scores ---- */

uint64_t order_of_score(double score)
{
    uint64_t bits;
    memcpy(&bits, &score, sizeof bits);
    return score < 0 ? ~bits : bits | SIGN_BIT;
}

double score_of_order(uint64_t order)
{
    uint64_t bits = (order & SIGN_BIT) != 0 ? order & ~SIGN_BIT : ~order;
    double score;
    memcpy(&score, &bits, sizeof score);
    return score;
}

/* ---- Items ---- */

static uint8_t *put_varint(uint8_t *at, size_t number)
{
    for (; number >= 0x80; number >>= 7)
        *at++ = (uint8_t)(number | 0x80);
    *at++ = (uint8_t)number;
    return at;
}

static inline const uint8_t *get_varint(const uint8_t *at, size_t *number)
{
    *number = *at & 0x7f;
    for (int i = 1; *at++ >= 0x80 && i < VARINT_BYTES_MAX; i++)
        *number |= (size_t)(*at & 0x7f) << 7 * i;
    return at;
}

static struct text put_head(uint8_t head[HEAD_BYTES_MAX], const struct item *item)
{
    size_t flags = (item->value.size > 0 ? HAS_VALUE : 0u) | (item->order != 0 ? HAS_ORDER : 0u);
    uint8_t *at = put_varint(head, item->name.size << NAME_SHIFT | flags);
    if (item->order != 0) {
        bytes_put_u64(at, item->order);
        at += sizeof item->order;
    }
    if (item->value.size > 0)
        at = put_varint(at, item->value.size);
    return (struct text){head, (size_t)(at - head)};
}

/* Puts a short head if the item can have one, and otherwise the usual one. */
static struct text put_short_head(uint8_t head[HEAD_BYTES_MAX], const struct item *item)
{
    double score = score_of_order(item->order), amount = score < 0 ? -score : score;
    if (item->value.size > 0 || item->name.size > SHORT_NAME_MAX || !(amount < SHORT_SCORE_END) ||
        (double)(size_t)amount != amount)
        return put_head(head, item);
    head[0] = (uint8_t)(0x80 | item->name.size << 1 | (score < 0));
    head[1] = 0;
    return (struct text){head, (size_t)(put_varint(head + 2, (size_t)amount) - head)};
}

static ALWAYS_INLINE const uint8_t *get_short_head(const uint8_t *at, struct item *item)
{
    size_t amount;
    const uint8_t *name = get_varint(at + 2, &amount);
    int64_t score = (at[0] & 1) != 0 ? -(int64_t)amount : (int64_t)amount;
    *item = (struct item){.order = order_of_score((double)score), .name.size = at[0] >> 1 & SHORT_NAME_MAX};
    return name;
}

/* Reads the order and both sizes. Returns where the name begins. */
static ALWAYS_INLINE const uint8_t *get_head(const uint8_t *at, struct item *item)
{
    if (at[0] >= 0x80 && at[1] == 0)
        return get_short_head(at, item);
    size_t first;
    at = get_varint(at, &first);
    *item = (struct item){.name.size = first >> NAME_SHIFT};
    if ((first & HAS_ORDER) != 0) {
        item->order = bytes_get_u64(at);
        at += sizeof item->order;
    }
    return (first & HAS_VALUE) != 0 ? get_varint(at, &item->value.size) : at;
}

static ALWAYS_INLINE struct item item_at(const uint8_t *at)
{
    struct item item;
    const uint8_t *name = get_head(at, &item);
    item.name.bytes = name;
    item.value.bytes = name + item.name.size;
    return item;
}

static ALWAYS_INLINE const uint8_t *skip(const uint8_t *at, size_t count)
{
    for (; count > 0; count--) {
        struct text value = item_at(at).value;
        at = value.bytes + value.size;
    }
    return at;
}

/* Returns the first 8 bytes of a name as a number. If two names have different numbers, these sort like the names. */
static inline uint64_t prefix_of(struct text name)
{
    if (name.size >= sizeof(uint64_t))
        return __builtin_bswap64(bytes_get_u64(name.bytes));
    uint64_t prefix = 0;
    for (size_t i = 0; i < name.size; i++)
        prefix |= (uint64_t)name.bytes[i] << (56 - 8 * i);
    return prefix;
}

/* Works like text_compare(), but is faster for the names in streams, which consist of numbers. */
static inline int compare_names(struct text a, struct text b)
{
    uint64_t of_a = prefix_of(a), of_b = prefix_of(b);
    return of_a == of_b ? text_compare(a, b) : of_a > of_b ? 1 : -1;
}

/* ---- Tallies ---- */

static void add_tally(struct tally *tally, struct tally more)
{
    tally->count += more.count;
    tally->bytes += more.bytes;
    tally->fingerprint += (tally->weight + 1) * more.fingerprint;
    tally->weight = (tally->weight + 1) * (more.weight + 1) - 1;
}

static struct tally tally_of(struct text leaf)
{
    struct tally tally = {0};
    while (tally.bytes < leaf.size) {
        const uint8_t *at = leaf.bytes + tally.bytes;
        size_t size = (size_t)(skip(at, 1) - at);
        add_tally(&tally, (struct tally){1, size, bytes_checksum(at, size), WEIGHT_STEP - 1});
    }
    return tally;
}

/* ---- Pieces ---- */

static struct text bytes_of(const struct tree *leaf)
{
    return (struct text){(const uint8_t *)leaf->root->branches, leaf->tally.bytes};
}

static size_t piece_size(const struct tree *tree)
{
    return sizeof *tree->root + (tree->height == 0 ? tree->tally.bytes : tree->width * sizeof *tree);
}

void forest_count_step(const struct forest *forest)
{
    if (forest->steps != NULL)
        figure_add(forest->steps, 1);
}

static void *new_piece(struct forest *forest, struct tree *tree)
{
    forest_count_step(forest);
    forest->bytes += piece_size(tree);
    tree->root = memory_resize(NULL, piece_size(tree));
    tree->root->references = 1;
    tree->root->name_bits = 0;
    return tree->root->branches;
}

static void free_piece(struct forest *forest, const struct tree *tree)
{
    forest_count_step(forest);
    forest->bytes -= piece_size(tree);
    memory_free(tree->root);
}

static void join(uint8_t *at, const struct text *parts, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (parts[i].size > 0)
            at = mempcpy(at, parts[i].bytes, parts[i].size);
}

/* Joins parts into a leaf. The result must consist of whole items. tally: of these items; NULL: not known yet. */
static struct tree new_leaf(struct forest *forest, const struct text *parts, size_t count, const struct tally *tally)
{
    struct tree leaf = {.root = NULL};
    for (size_t i = 0; i < count; i++)
        leaf.tally.bytes += parts[i].size;
    if (leaf.tally.bytes == 0)
        return leaf;
    join(new_piece(forest, &leaf), parts, count);
    leaf.tally = tally != NULL ? *tally : tally_of(bytes_of(&leaf));
    struct item first = item_at(bytes_of(&leaf).bytes);
    leaf.first_order = first.order;
    leaf.first_hint = (float)prefix_of(first.name);
    return leaf;
}

/* Brings a tree up to date with its branches. */
static void sum_up(struct tree *fork)
{
    struct tally tally = {0};
    for (size_t i = 0; i < fork->width; i++)
        add_tally(&tally, fork->root->branches[i].tally);
    fork->tally = tally;
    fork->first_order = fork->root->branches->first_order;
    fork->first_hint = fork->root->branches->first_hint;
}

/* Makes a tree of some branches, and takes them over. */
static struct tree new_fork(struct forest *forest, const struct tree *branches, size_t count)
{
    if (count == 0)
        return (struct tree){.root = NULL};
    struct tree fork = {.height = (uint16_t)(branches->height + 1), .width = (uint16_t)count};
    memcpy(new_piece(forest, &fork), branches, count * sizeof *branches);
    sum_up(&fork);
    return fork;
}

/* Gives up a reference to a tree that is not a leaf, in exchange for references to its branches. */
static void take_branches(struct forest *forest, struct tree fork, struct tree *branches)
{
    memcpy(branches, fork.root->branches, fork.width * sizeof *branches);
    if (--fork.root->references == 0)
        free_piece(forest, &fork);
    else
        for (size_t i = 0; i < fork.width; i++)
            branches[i].root->references++;
}

/* Returns the branches of a tree, for changing them. Copies its root first if another tree shares it. */
static struct tree *own_branches(struct forest *forest, struct tree *fork)
{
    if (fork->root->references > 1) {
        struct tree shared = *fork;
        take_branches(forest, shared, new_piece(forest, fork));
    }
    return fork->root->branches;
}

/* ---- References ---- */

struct tree tree_hold(const struct tree *tree)
{
    if (tree->root != NULL)
        tree->root->references++;
    return *tree;
}

struct tree tree_take(struct tree *tree)
{
    struct tree taken = *tree;
    tree->root = NULL;
    return taken;
}

static void release(struct forest *forest, const struct tree *tree)
{
    if (tree->root == NULL || --tree->root->references > 0)
        return;
    if (tree->height == 0) {
        free_piece(forest, tree);
        return;
    }
    mailraft_buffer_put(&forest->dead, tree, sizeof *tree);
    forest->dead_bytes += tree->tally.bytes;
}

/* Frees dead trees from the top of the stack, but none in its first `kept` bytes. */
static size_t sweep(struct forest *forest, size_t kept, size_t pieces_max)
{
    size_t freed = 0;
    for (; forest->dead.size > kept && freed < pieces_max; freed++) {
        struct tree fork;
        forest->dead.size -= sizeof fork;
        memcpy(&fork, forest->dead.bytes + forest->dead.size, sizeof fork);
        forest->dead_bytes -= fork.tally.bytes;
        for (size_t i = 0; i < fork.width; i++) {
            freed += fork.height == 1 && fork.root->branches[i].root->references == 1;
            release(forest, &fork.root->branches[i]);
        }
        free_piece(forest, &fork);
    }
    return freed;
}

void tree_drop(struct forest *forest, struct tree *tree)
{
    size_t earlier = forest->dead.size;
    release(forest, tree);
    sweep(forest, earlier, FREED_AT_ONCE);
    *tree = (struct tree){.root = NULL};
}

size_t forest_sweep(struct forest *forest, size_t pieces_max)
{
    return sweep(forest, 0, pieces_max);
}

void forest_fini(struct forest *forest)
{
    forest_sweep(forest, SIZE_MAX);
    buffer_fini(&forest->dead);
    assert(forest->bytes == 0);
}

/* ---- Reading ---- */

static const struct item NO_ITEM = {0, {(const uint8_t *)"", 0}, {(const uint8_t *)"", 0}};

/* Finds the leaf that holds an item, and turns *rank into the rank within that leaf. */
static const struct tree *leaf_of(const struct tree *tree, size_t *rank)
{
    while (tree->height > 0)
        for (tree = tree->root->branches; *rank >= tree->tally.count; tree++)
            *rank -= tree->tally.count;
    return tree;
}

struct item tree_at(const struct tree *tree, size_t rank)
{
    if (rank >= tree->tally.count)
        return NO_ITEM;
    const struct tree *leaf = leaf_of(tree, &rank);
    return item_at(skip(bytes_of(leaf).bytes, rank));
}

struct item tree_read(struct tree_reader *reader, size_t rank)
{
    if (rank >= reader->tree->tally.count)
        return NO_ITEM;
    if (rank < reader->first || rank >= reader->first + reader->count) {
        size_t within = rank;
        const struct tree *leaf = leaf_of(reader->tree, &within);
        reader->leaf = bytes_of(leaf).bytes;
        reader->first = rank - within;
        reader->count = leaf->tally.count;
        for (size_t i = 1; i < reader->count; i++)
            reader->offsets[i] = (uint16_t)(skip(reader->leaf + reader->offsets[i - 1], 1) - reader->leaf);
    }
    return item_at(reader->leaf + reader->offsets[rank - reader->first]);
}

static uint32_t bits_of(struct text name)
{
    uint64_t hash = bytes_checksum(name.bytes, name.size);
    return UINT32_C(1) << hash % 32 | UINT32_C(1) << (hash >> 32) % 32;
}

static bool may_have(const struct tree *leaf, uint32_t bits)
{
    const uint8_t *at = bytes_of(leaf).bytes;
    for (size_t i = leaf->root->name_bits == 0 ? leaf->tally.count : 0; i > 0; i--) {
        struct item item = item_at(at);
        leaf->root->name_bits |= bits_of(item.name);
        at = item.value.bytes + item.value.size;
    }
    return (leaf->root->name_bits & bits) == bits;
}

/* Adds the number of the items before the name to *rank, or that of all. */
static bool search_leaf(const struct tree *leaf, struct text name, size_t *rank)
{
    const uint8_t *at = leaf->root != NULL ? bytes_of(leaf).bytes : NULL;
    for (size_t i = 0; i < leaf->tally.count; i++) {
        struct item item = item_at(at);
        if (item.name.size == name.size && prefix_of(item.name) == prefix_of(name) && text_equals(item.name, name)) {
            *rank += i;
            return true;
        }
        at = item.value.bytes + item.value.size;
    }
    *rank += leaf->tally.count;
    return false;
}

/* Works likewise. Most of the time goes into waiting for memory, so all branches are asked for at once. */
static bool search_fork(const struct tree *fork, struct text name, uint32_t bits, size_t *rank)
{
    const struct tree *branches = fork->root->branches;
    for (size_t i = 0; i < fork->width; i++)
        memory_prefetch(branches[i].root, fork->height == 1 ? 1 : piece_size(&branches[i]));
    for (const struct tree *each = branches; each < branches + fork->width; each++) {
        if (each->height == 0 && !may_have(each, bits))
            *rank += each->tally.count;
        else if (each->height == 0 ? search_leaf(each, name, rank) : search_fork(each, name, bits, rank))
            return true;
    }
    return false;
}

bool tree_search(const struct tree *tree, struct text name, size_t *rank)
{
    *rank = 0;
    return tree->height == 0 ? search_leaf(tree, name, rank) : search_fork(tree, name, bits_of(name), rank);
}

static struct text first_name(const struct tree *tree)
{
    while (tree->height > 0)
        tree = tree->root->branches;
    return item_at(bytes_of(tree).bytes).name;
}

/* Returns whether the first item of a tree comes after this order and name. */
static bool begins_after(const struct tree *tree, uint64_t order, struct text name)
{
    if (tree->first_order != order)
        return tree->first_order > order;
    float hint = (float)prefix_of(name); /* rounding never reverses two numbers */
    return tree->first_hint != hint ? tree->first_hint > hint : compare_names(first_name(tree), name) > 0;
}

/* Returns the branch in which an order and a name belong. */
static size_t branch_for(const struct tree *fork, uint64_t order, struct text name)
{
    size_t low = 0, high = fork->width;
    while (high - low > 1) {
        size_t middle = (low + high) / 2;
        if (begins_after(&fork->root->branches[middle], order, name))
            high = middle;
        else
            low = middle;
    }
    return low;
}

/* Loads all of a piece at once. Otherwise a search waits for memory at each step. */
static void prefetch(const struct tree *tree)
{
    memory_prefetch(tree->root, tree->height > 0 ? piece_size(tree) : TREE_LEAF_BYTES);
}

/* Works like tree_seek(), but returns the bytes of the item, or NULL if it is absent. */
static const uint8_t *seek(const struct tree *tree, uint64_t order, struct text name, size_t *rank)
{
    *rank = 0;
    while (tree->height > 0) {
        const struct tree *branch = &tree->root->branches[branch_for(tree, order, name)];
        prefetch(branch);
        for (tree = tree->root->branches; tree < branch; tree++)
            *rank += tree->tally.count;
    }
    const uint8_t *at = tree->root != NULL ? bytes_of(tree).bytes : NULL;
    for (size_t i = 0; i < tree->tally.count; i++, ++*rank) {
        struct item item = item_at(at);
        int side = item.order == order ? compare_names(item.name, name) : item.order > order ? 1 : -1;
        if (side >= 0)
            return side == 0 ? at : NULL;
        at = item.value.bytes + item.value.size;
    }
    return NULL;
}

bool tree_seek(const struct tree *tree, uint64_t order, struct text name, size_t *rank)
{
    return seek(tree, order, name, rank) != NULL;
}

struct text tree_get(const struct tree *tree, uint64_t order, struct text name)
{
    size_t rank;
    const uint8_t *at = seek(tree, order, name, &rank);
    return at != NULL ? item_at(at).value : NO_ITEM.value;
}

/* ---- Changing ---- */

static bool fit_together(const struct tree *left, const struct tree *right)
{
    return left->height == 0 ? left->tally.bytes + right->tally.bytes <= TREE_LEAF_BYTES
                             : left->width + right->width <= WIDTH_MAX;
}

/* Takes over two trees that fit together, and returns one of the same height. */
static struct tree merge(struct forest *forest, struct tree left, struct tree right)
{
    if (left.height > 0) {
        struct tree branches[WIDTH_MAX];
        take_branches(forest, left, branches);
        take_branches(forest, right, branches + left.width);
        return new_fork(forest, branches, left.width + right.width);
    }
    struct tally tally = left.tally;
    add_tally(&tally, right.tally);
    struct tree leaf = new_leaf(forest, (struct text[]){bytes_of(&left), bytes_of(&right)}, 2, &tally);
    release(forest, &left);
    release(forest, &right);
    return leaf;
}

/* Takes over a tree. Merges it with the one before if they fit, so pieces are at least half full on average. */
static inline void add_to_row(struct forest *forest, struct row *row, struct tree tree)
{
    if (tree.root == NULL)
        return;
    if (row->count > 0 && fit_together(&row->trees[row->count - 1], &tree))
        tree = merge(forest, row->trees[--row->count], tree);
    row->trees[row->count++] = tree;
}

/* Takes over trees that were neighbours already, so only the first one may need a merge. */
static void add_all_to_row(struct forest *forest, struct row *row, const struct tree *trees, size_t count)
{
    if (count == 0)
        return;
    add_to_row(forest, row, trees[0]);
    memcpy(row->trees + row->count, trees + 1, (count - 1) * sizeof *trees);
    row->count += count - 1;
}

/* Returns a leaf with some items of another one. A whole leaf is shared, because its one item may be large. */
static struct tree slice(struct forest *forest, const struct tree *leaf, size_t from, size_t to)
{
    if (from == to)
        return (struct tree){.root = NULL};
    if (to - from == leaf->tally.count)
        return tree_hold(leaf);
    const uint8_t *begin = skip(bytes_of(leaf).bytes, from);
    const uint8_t *end = to < leaf->tally.count ? skip(begin, to - from) : bytes_of(leaf).bytes + leaf->tally.bytes;
    return new_leaf(forest, &(struct text){begin, (size_t)(end - begin)}, 1, NULL);
}

static size_t at_most(size_t number, size_t most)
{
    return number < most ? number : most;
}

/* Works like splice(), for a tree that is a leaf. */
static void splice_leaf(struct forest *forest, struct tree tree, size_t from, size_t to, struct tree *leaf,
                        struct row *out)
{
    bool keeps_items_together = to == 0 || from == tree.tally.count; /* then a merge saves hashing them again */
    if (!keeps_items_together && tree.tally.count > 1 && tree.tally.bytes + leaf->tally.bytes <= TREE_LEAF_BYTES) {
        const uint8_t *begin = bytes_of(&tree).bytes, *gap = skip(begin, from), *rest = skip(gap, to - from);
        struct text parts[] = {{begin, (size_t)(gap - begin)},
                               leaf->root != NULL ? bytes_of(leaf) : NO_ITEM.name,
                               {rest, tree.tally.bytes - (size_t)(rest - begin)}};
        add_to_row(forest, out, new_leaf(forest, parts, 3, NULL));
        release(forest, leaf);
    } else {
        add_to_row(forest, out, slice(forest, &tree, 0, from));
        add_to_row(forest, out, *leaf);
        add_to_row(forest, out, slice(forest, &tree, to, tree.tally.count));
    }
    release(forest, &tree);
    *leaf = (struct tree){.root = NULL};
}

/* Takes over a tree, replaces its branches [begin, end) by `changed`, and adds the resulting trees to `out`. Usually a
 * single branch is replaced, and cannot be merged with a neighbour. Then the root changes in place. */
static void replace_branches(struct forest *forest, struct tree fork, size_t begin, size_t end,
                             const struct row *changed, struct row *out)
{
    struct tree *branches = fork.root->branches;
    if (end - begin == 1 && changed->count == 1 &&
        (begin == 0 || !fit_together(&branches[begin - 1], changed->trees)) &&
        (end == fork.width || !fit_together(changed->trees, &branches[end]))) {
        branches[begin] = changed->trees[0];
        sum_up(&fork);
        add_to_row(forest, out, fork);
        return;
    }
    struct row row;
    row.count = 0;
    add_all_to_row(forest, &row, branches, begin);
    add_all_to_row(forest, &row, changed->trees, changed->count);
    add_all_to_row(forest, &row, branches + end, fork.width - end);
    free_piece(forest, &fork);
    size_t half = row.count > WIDTH_MAX ? row.count / 2 : 0;
    add_to_row(forest, out, new_fork(forest, row.trees, half));
    add_to_row(forest, out, new_fork(forest, row.trees + half, row.count - half));
}

/* Takes over a tree, replaces its ranks [from, to) by a leaf, and adds the resulting trees to a row. Also takes over
 * the leaf, which may be empty. */
static void splice(struct forest *forest, struct tree tree, size_t from, size_t to, struct tree *leaf, struct row *out)
{
    if (tree.height == 0) {
        splice_leaf(forest, tree, from, to, leaf, out);
        return;
    }
    if (to - from == tree.tally.count && leaf->root == NULL) {
        tree_drop(forest, &tree);
        return;
    }
    const struct tree *branches = own_branches(forest, &tree);
    size_t begin = 0, first = 0; /* the rank at which the next branch begins */
    while (begin + 1 < tree.width && first + branches[begin].tally.count <= from)
        first += branches[begin++].tally.count;
    struct row changed;
    size_t end = begin;
    changed.count = 0;
    do {
        size_t count = branches[end].tally.count;
        splice(forest, branches[end++], from - at_most(from, first), at_most(to - first, count), leaf, &changed);
        first += count;
    } while (first < to);
    replace_branches(forest, tree, begin, end, &changed, out);
}

static void splice_root(struct forest *forest, struct tree *tree, size_t rank, size_t count, struct tree leaf)
{
    struct row row;
    row.count = 0;
    rank = at_most(rank, tree->tally.count);
    splice(forest, *tree, rank, rank + at_most(count, tree->tally.count - rank), &leaf, &row);
    *tree = row.count == 1 ? row.trees[0] : new_fork(forest, row.trees, row.count);
    while (tree->width == 1)
        take_branches(forest, *tree, tree);
    forest_sweep(forest, 1); /* queries build and drop trees, too, and no entry may come to free them */
}

void tree_splice(struct forest *forest, struct tree *tree, size_t rank, size_t count, const struct item *item)
{
    uint8_t head[HEAD_BYTES_MAX];
    struct tree leaf = {.root = NULL};
    if (item != NULL)
        leaf = new_leaf(forest, (struct text[]){put_head(head, item), item->name, item->value}, 3, NULL);
    splice_root(forest, tree, rank, count, leaf);
}

bool tree_put(struct forest *forest, struct tree *tree, struct item item)
{
    size_t rank;
    const uint8_t *old = seek(tree, item.order, item.name, &rank);
    if (old == NULL || !text_equals(item_at(old).value, item.value))
        tree_splice(forest, tree, rank, old != NULL, &item);
    return old == NULL;
}

void tree_put_scored(struct forest *forest, struct tree *tree, struct item item)
{
    uint8_t bytes[HEAD_BYTES_MAX];
    struct text head = forest->is_compact ? put_short_head(bytes, &item) : put_head(bytes, &item);
    size_t rank;
    tree_seek(tree, item.order, item.name, &rank);
    splice_root(forest, tree, rank, 0, new_leaf(forest, (struct text[]){head, item.name, item.value}, 3, NULL));
}

void tree_remove(struct forest *forest, struct tree *tree, uint64_t order, struct text name)
{
    size_t rank;
    if (tree_seek(tree, order, name, &rank))
        tree_splice(forest, tree, rank, 1, NULL);
}

struct filter {
    struct forest *forest;
    tree_predicate *matches;
    const void *context;
};

/* Works like filter_ranks(), for a tree that is a leaf. */
static struct tree filter_leaf(const struct filter *filter, struct tree leaf, size_t from, size_t to)
{
    uint8_t kept[TREE_LEAF_BYTES], *end = kept;
    const uint8_t *at = bytes_of(&leaf).bytes;
    for (size_t i = 0; i < leaf.tally.count; i++) {
        struct item item = item_at(at);
        size_t size = (size_t)(item.value.bytes + item.value.size - at);
        if (i < from || i >= to || !filter->matches(filter->context, &item)) {
            if ((size_t)(end - kept) + size == leaf.tally.bytes) /* nothing is removed. A large item is never copied */
                return leaf;
            end = mempcpy(end, at, size);
        }
        at += size;
    }
    release(filter->forest, &leaf);
    return new_leaf(filter->forest, &(struct text){kept, (size_t)(end - kept)}, 1, NULL);
}

/* Takes over a tree, and returns it without the matching items of its ranks [from, to). */
static struct tree filter_ranks(const struct filter *filter, struct tree tree, size_t from, size_t to)
{
    if (from >= at_most(to, tree.tally.count))
        return tree;
    if (tree.height == 0)
        return filter_leaf(filter, tree, from, to);
    struct tree branches[WIDTH_MAX];
    struct row row;
    row.count = 0;
    for (size_t i = 0; i < tree.width; i++)
        prefetch(&tree.root->branches[i]);
    take_branches(filter->forest, tree, branches);
    for (size_t i = 0; i < tree.width; i++) {
        add_to_row(filter->forest, &row, filter_ranks(filter, branches[i], from, to));
        from -= at_most(from, branches[i].tally.count);
        to -= at_most(to, branches[i].tally.count);
    }
    return new_fork(filter->forest, row.trees, row.count);
}

void tree_remove_if(struct forest *forest, struct tree *tree, size_t rank, size_t count, tree_predicate *matches,
                    const void *context)
{
    *tree = filter_ranks(&(struct filter){forest, matches, context}, *tree, rank, rank + count);
    while (tree->width == 1)
        take_branches(forest, *tree, tree);
}

void tree_flush(struct tree_writer *writer)
{
    if (writer->size == 0)
        return;
    struct tree leaf = new_leaf(writer->forest, &(struct text){writer->leaf, writer->size}, 1, NULL);
    splice_root(writer->forest, writer->tree, writer->rank, 0, leaf);
    writer->rank += leaf.tally.count;
    writer->size = 0;
}

void tree_put_address(struct forest *forest, struct tree *tree, uint64_t order, void *address)
{
    tree_put(forest, tree, (struct item){order, text_from(""), {(const uint8_t *)&address, sizeof address}});
}

void *tree_get_address(const struct tree *tree, uint64_t order)
{
    void *address = NULL;
    struct text value = tree_get(tree, order, text_from(""));
    if (value.size > 0)
        memcpy(&address, value.bytes, sizeof address);
    return address;
}

void tree_write(struct tree_writer *writer, struct item item)
{
    uint8_t head[HEAD_BYTES_MAX];
    struct text parts[] = {put_head(head, &item), item.name, item.value};
    size_t size = parts[0].size + item.name.size + item.value.size;
    if (writer->size + size > TREE_LEAF_BYTES)
        tree_flush(writer);
    if (size > TREE_LEAF_BYTES) {
        tree_splice(writer->forest, writer->tree, writer->rank++, 0, &item);
        return;
    }
    join(writer->leaf + writer->size, parts, 3);
    writer->size += size;
}

/* ---- Leaves as bytes ---- */

struct text tree_next_leaf(const struct tree *tree, struct tally *seen)
{
    size_t rank = seen->count;
    if (rank >= tree->tally.count)
        return NO_ITEM.name;
    struct text leaf = bytes_of(leaf_of(tree, &rank));
    add_tally(seen, tally_of(leaf));
    return leaf;
}

size_t tree_item_bytes(struct item item)
{
    uint8_t head[HEAD_BYTES_MAX];
    return put_head(head, &item).size + item.name.size + item.value.size;
}

void tree_flatten(const struct tree *tree, uint8_t *bytes)
{
    if (tree->height == 0 && tree->root != NULL)
        memcpy(bytes, bytes_of(tree).bytes, tree->tally.bytes);
    for (size_t i = 0; i < tree->width; i++) {
        tree_flatten(&tree->root->branches[i], bytes);
        bytes += tree->root->branches[i].tally.bytes;
    }
}

bool tree_search_leaf(struct text leaf, struct text name, struct text *value)
{
    for (const uint8_t *at = leaf.bytes; at < leaf.bytes + leaf.size; at = skip(at, 1)) {
        struct item item = item_at(at);
        if (item.name.size == name.size && text_equals(item.name, name)) {
            *value = item.value;
            return true;
        }
    }
    return false;
}

bool tree_is_leaf(struct text bytes)
{
    size_t at = 0, count = 0;
    for (; at < bytes.size; count++) {
        uint8_t head[HEAD_BYTES_MAX] = {0};
        struct item item;
        memcpy(head, bytes.bytes + at, at_most(sizeof head, bytes.size - at));
        at += (size_t)(get_head(head, &item) - head);
        at += item.name.size + item.value.size;
    }
    return at == bytes.size && (count == 1 || (count > 1 && at <= TREE_LEAF_BYTES));
}

void tree_append_leaf(struct forest *forest, struct tree *tree, struct text leaf)
{
    splice_root(forest, tree, SIZE_MAX, 0, new_leaf(forest, &leaf, 1, NULL));
}

size_t tree_move(struct tree *tree, size_t rank, memory_mover *move)
{
    if (rank >= tree->tally.count || tree->root->references > 1)
        return tree->tally.count;
    tree->root = move(tree->root);
    size_t passed = 0;
    for (size_t i = 0; tree->height > 0 && i < tree->width; i++) {
        struct tree *branch = &tree->root->branches[i];
        if (tree->height == 1)
            tree_move(branch, 0, move);
        else if (rank < passed + branch->tally.count)
            return passed + tree_move(branch, rank - passed, move);
        passed += branch->tally.count;
    }
    return tree->tally.count;
}
