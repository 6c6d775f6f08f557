/* names.h - a set of keys, by database and name. Each may have a value. */
#ifndef MOVE_NAMES_H
#define MOVE_NAMES_H

#include "data/tree.h"

/* Begins as zeros. The order of an item is its database. */
struct names {
    struct forest forest;
    struct tree tree;
};

/* Returns whether the name is new. */
static inline bool names_put(struct names *names, uint64_t database, struct text name, struct text value)
{
    return tree_put(&names->forest, &names->tree, (struct item){database, name, value});
}

static inline void names_fini(struct names *names)
{
    tree_drop(&names->forest, &names->tree);
    forest_fini(&names->forest);
}

#endif
