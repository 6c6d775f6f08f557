/* twins.h - puts keys into a table (table.h), even if several have the same hash. Such keys are *twins*.
 *
 * Twins are very rare, so a key has no room for a link to the next one. The table's value for a hash is the key itself,
 * or a marked pointer to an array of keys.
 *
 * Links:     a *link* is the address of the pointer to a key. The caller may store another key of that hash there. A
 *            link is valid until a key is added or removed.
 * Order:     the order of twins differs between nodes.
 * Ownership: the table does not own the keys. Remove them all before it is cleared, because that frees no array. */
#ifndef DATA_TWINS_H
#define DATA_TWINS_H

#include "data/table.h"

/* All keys of one hash. */
struct twins {
    void **links; /* links[i] is a struct key * */
    size_t count;
};

/* Returns the keys in a value of the table. value: from table_find(), table_first() or table_next(); may be NULL. */
struct twins twins_in(void **value);

void twins_add(struct table *table, uint64_t hash, void *key);
void twins_remove(struct table *table, uint64_t hash, void **link);

void *twins_take(void **value); /* takes any key out of a value that table_drain() has found */

#endif
