/* tree.h - a sequence of items, as a tree of small pieces. Lists, hashes, sets, sorted sets and streams consist of it.
 *
 * The structure is a B+ tree that counts the items below each branch. So an item is found by its *rank*, which counts
 * from 0, in logarithmic time. If the caller keeps the items sorted, tree_seek() also finds one by its contents.
 *
 * Pieces:    a leaf holds items of up to TREE_LEAF_BYTES together, or one larger item. A shared piece never
 *            changes. A change copies the shared pieces on the path from the root to one leaf. All others stay shared.
 * Shape:     the shape may differ between nodes, because a snapshot does not keep it. The tally does not depend on it.
 * Format:    an item is the same in a leaf and in a snapshot. A varint has 7 bits in each byte, the lowest first.
 *
 *                varint   4 * size of the name, + 2 if the value is not empty, + 1 if the order is not 0
 *                u64      the order, little-endian, if it is not 0
 *                varint   size of the value, if it is not empty
 *                bytes    the name, and the value
 *
 *            An item without a value, whose order is a whole score, may have a *short head* instead. No varint begins
 *            like that, because the last one of several bytes is never 0.
 *
 *                u8       128 + 2 * size of the name, + 1 if the score is negative
 *                u8       0
 *                varint   the score, without its sign
 *
 * Ownership: a struct tree is one reference. An item that was read is borrowed until that tree changes. It may be an
 *            argument of the change.
 * Errors:    none. An item beyond the end is empty, and a change there happens at the end.
 * Threads:   one thread at a time may use a forest and its trees.
 * Source:    Rodeh, "B-trees, Shadowing, and Clones" (2008). */
#ifndef DATA_TREE_H
#define DATA_TREE_H

#include "base/memory.h"
#include "mailraft/buffer.h"
#include "resp/text.h"

#define TREE_LEAF_BYTES 512

/* A sorted tree compares its items by `order` first, and then by the bytes of their names. */
struct item {
    uint64_t order;
    struct text name, value;
};

/* These two convert a score to an order that sorts alike, and back. The score must not be NaN. -0 becomes 0. */
uint64_t order_of_score(double score);
double score_of_order(uint64_t order);

/* The sums over some items. All zeros: there are none. */
struct tally {
    size_t count, bytes;
    uint64_t fingerprint; /* see fingerprint.h */
    uint64_t weight;      /* the factor that the next item would have in the fingerprint, minus 1 */
};

/* All zeros: an empty tree. Only tree.c uses the root and its shape. */
struct tree {
    struct tally tally;
    struct tree_piece *root;
    uint64_t first_order;   /* of its first item */
    float first_hint;       /* roughly the name of that item, so that a search seldom has to load it */
    uint16_t height, width; /* 0: the root is a leaf; otherwise it has `width` branches */
};

/* The memory of all trees of a store. All zeros: there is none. */
struct forest {
    size_t bytes;                /* of all pieces, as they were allocated */
    struct mailraft_buffer dead; /* a stack of struct tree: dropped trees that are not freed yet ... */
    size_t dead_bytes;           /* ... and the size of their items */
    bool is_compact;             /* new items may have the forms of FEATURE_COMPACT (store/feature.h) */
    bool has_long_hashes;        /* likewise for FEATURE_LONG_HASHES */
    _Atomic uint64_t *steps;     /* see databases_set_steps() in keyspace.h; NULL: they are not counted */
};

void forest_count_step(const struct forest *forest);

struct tree tree_hold(const struct tree *tree); /* returns a copy, which shares all pieces */

/* Moves the pieces of a tree to the result. The tree keeps its tally, and can only be dropped or overwritten. */
struct tree tree_take(struct tree *tree);

/* Empties a tree. Frees a few pieces at once, and leaves the others to forest_sweep(). */
void tree_drop(struct forest *forest, struct tree *tree);
size_t forest_sweep(struct forest *forest, size_t pieces_max); /* returns how many it has freed */
void forest_fini(struct forest *forest);                       /* after all its trees were dropped */

/* ---- Reading ---- */

struct item tree_at(const struct tree *tree, size_t rank);

/* Searches any tree from end to end. Sets *rank to that of the first item with this name, or else to the count. */
bool tree_search(const struct tree *tree, struct text name, size_t *rank);

/* Searches a sorted tree. Sets *rank to the number of items that come before this order and name. Returns whether the
 * item of that rank has both. */
bool tree_seek(const struct tree *tree, uint64_t order, struct text name, size_t *rank);

/* Searches a sorted tree like tree_seek(), and returns the item's value. It is empty if the item is absent. */
struct text tree_get(const struct tree *tree, uint64_t order, struct text name);

/* Remembers a leaf, so that neighbours are read in constant time. Set `tree` and leave the rest zero. A reader is valid
 * until the tree changes. */
struct tree_reader {
    const struct tree *tree;
    const uint8_t *leaf;
    size_t first, count; /* the ranks in the leaf */
    uint16_t offsets[TREE_LEAF_BYTES];
};

struct item tree_read(struct tree_reader *reader, size_t rank);

/* ---- Changing ---- */

/* Replaces `count` items from a rank on by one item, or by none if `item` is NULL. A large count takes no longer. */
void tree_splice(struct forest *forest, struct tree *tree, size_t rank, size_t count, const struct item *item);

/* Puts an item into a sorted tree, in place of the one with the same order and name. Returns whether it is new. */
bool tree_put(struct forest *forest, struct tree *tree, struct item item);

/* Adds an absent item to a tree that is sorted by scores. In a compact forest it gets a short head, if it can. That is
 * for small trees: in a large one, a change would take longer, because it goes through all items of a leaf. */
void tree_put_scored(struct forest *forest, struct tree *tree, struct item item);

/* Removes an item from a sorted tree, if it is there. */
void tree_remove(struct forest *forest, struct tree *tree, uint64_t order, struct text name);

/* Removes those of `count` items from a rank on for which `matches` returns true. That is faster than removing them one
 * by one if at least one in TREE_FILTER_SHARE matches. */
#define TREE_FILTER_SHARE 32
typedef bool tree_predicate(const void *context, const struct item *item);
void tree_remove_if(struct forest *forest, struct tree *tree, size_t rank, size_t count, tree_predicate *matches,
                    const void *context);

/* These two use a sorted tree as a map from orders to addresses. The names are empty. NULL: the order is absent. */
void tree_put_address(struct forest *forest, struct tree *tree, uint64_t order, void *address);
void *tree_get_address(const struct tree *tree, uint64_t order);

/* Inserts many neighbouring items, a whole leaf at a time. Set the first three fields, and leave the rest zero. The
 * tree has all items only after tree_flush(). The items must not be borrowed from this tree. */
struct tree_writer {
    struct forest *forest;
    struct tree *tree;
    size_t rank; /* at which the gathered items go in */
    size_t size; /* of these items */
    uint8_t leaf[TREE_LEAF_BYTES];
};

void tree_write(struct tree_writer *writer, struct item item);
void tree_flush(struct tree_writer *writer);

/* ---- Leaves as bytes ---- */

/* Returns the leaf behind the items that *seen has counted, or an empty text at the end. Hashes the leaf anew, and adds
 * it to *seen. */
struct text tree_next_leaf(const struct tree *tree, struct tally *seen);

size_t tree_item_bytes(struct item item);                   /* what it adds to tally.bytes, without a short head */
void tree_flatten(const struct tree *tree, uint8_t *bytes); /* writes all items: tally.bytes */

bool tree_search_leaf(struct text leaf, struct text name, struct text *value); /* false: no item has this name */
bool tree_is_leaf(struct text bytes);                                          /* checks bytes from outside */
void tree_append_leaf(struct forest *forest, struct tree *tree, struct text leaf);

/* Moves a few leaves around a rank, and the pieces above them. Returns the rank behind them. Shared pieces stay. */
size_t tree_move(struct tree *tree, size_t rank, memory_mover *move);

#endif
