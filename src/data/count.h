/* count.h - the memory that is counted for a key, with its entries in the tables.
 *
 * The count is computed from sizes, and not measured, because it must be the same on every node: each node uses it to
 * decide which commands to refuse for lack of room. So a formula belongs to a feature level (store/feature.h), and
 * never changes. A later formula must count no key higher, or an upgrade could fill the memory. */
#ifndef DATA_COUNT_H
#define DATA_COUNT_H

#include "data/key.h"

enum formula {
    FORMULA_CLOSE, /* follows what keys really take (test/bench/memory.md) */
    FORMULA_FIRST, /* holds below FEATURE_COMPACT */
    FORMULA_COUNT
};

/* Returns the memory of a key with these sizes, without its trees. */
size_t count_of_sizes(enum formula formula, size_t name_size, size_t value_size, bool expires);

size_t count_of_trees(const struct collection *collection);       /* 0 for NULL, and if it fits into its key */
size_t count_of_key(enum formula formula, const struct key *key); /* with its trees; 0 for NULL */

#endif
