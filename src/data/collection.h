/* collection.h - the value of a key that is not a string: a type, and two trees of items (tree.h).
 *
 *                  items                                        side
 *     list         name: the element                            empty
 *     set          order: a hash; name: the member              empty
 *     hash         order: a hash; name: the field; value        when fields expire (fields.h)
 *     sorted set   order: the score; name: the member           order: a hash; name: the member; value: the score
 *     stream       the entries                                  all the rest (xstream.h)
 *
 * Members:   sets, hashes and sorted sets have *members*, which are found by their names. A small collection has no
 *            hashes, and is searched from end to end. So its members have the order that Redis users know: the order
 *            of arrival, or numerical in a set of integers. A collection that grows is *hashed*, and stays so.
 * Hashes:    are keyed with the secret of the keyspace, so they are the same on all nodes. They are never 0.
 * Ownership: a collection holds a reference to each tree. So a copy costs nothing, and can be changed on its own. */
#ifndef DATA_COLLECTION_H
#define DATA_COLLECTION_H

#include "data/tree.h"

#define COLLECTION_SMALL_MAX 128 /* members; a small hash may have more (collection.c) */

/* These numbers are written to snapshots. */
enum value_type { TYPE_STRING, TYPE_LIST, TYPE_SET, TYPE_HASH, TYPE_ZSET, TYPE_STREAM, TYPE_COUNT };

extern const char *const TYPE_NAMES[TYPE_COUNT]; /* as the command TYPE reports them */

struct collection {
    enum value_type type;
    struct forest *forest;
    const uint8_t *secret;
    struct tree items, side;
};

struct collection collection_copy(const struct collection *collection);
void collection_clear(struct collection *collection); /* the owner must call this in the end */

size_t collection_count(const struct collection *collection);  /* of its items */
bool collection_is_empty(const struct collection *collection); /* both trees are empty */

/* Calls tree_splice() for the items. Not for a collection with members. */
void collection_splice(struct collection *collection, size_t rank, size_t count, const struct item *item);

/* ---- Members ---- */

/* Finds a member, and sets *rank to its rank among the items. rank may be NULL. */
bool collection_find(const struct collection *collection, struct text name, size_t *rank);

/* Finds the score of a member of a sorted set. That takes half the time of finding its rank. */
bool collection_find_score(const struct collection *zset, struct text name, double *score);

/* Adds a member, or replaces the one of that name. Returns whether it is new. Its order counts only in a sorted set.
 * Its bytes must not be borrowed from this collection, but may be from a copy. */
bool collection_put(struct collection *collection, struct item member);

/* Returns whether collection_put() would leave a small collection small. Looks only at its tally. */
bool collection_stays_small(const struct collection *collection, struct item member, bool is_new);

bool collection_remove(struct collection *collection, struct text name); /* false: it was absent */
size_t collection_remove_all(struct collection *collection, const struct text *names, size_t count); /* how many */
void collection_remove_ranks(struct collection *collection, size_t rank, size_t count);

/* Returns the tree that is sorted by the hashes of the members, or NULL if the collection is not hashed. */
const struct tree *collection_by_hash(const struct collection *collection);

/* Returns a member as an item of that tree. score: memory for the item's value. */
struct item collection_hashed_item(const struct collection *collection, struct item member, uint64_t *score);

#endif
