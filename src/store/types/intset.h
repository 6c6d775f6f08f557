/* intset.h - gives a set of up to 512 integers the numerical order that it has in Redis.
 *
 * The stored order is that of data/collection.h, which hashes a set from 129 members on. So reads sort such a set. */
#ifndef STORE_INTSET_H
#define STORE_INTSET_H

#include "store/call.h"

#define INTSET_COUNT_MAX 512

/* Returns whether Redis would keep this set as an intset. If so, fills in its members in numerical order, unless
 * `names` is NULL. They are borrowed from the set. */
bool intset_sort(const struct collection *set, struct text names[INTSET_COUNT_MAX]);

void intset_put_members(struct store_call *call, const struct collection *set); /* of any set, with the reply's head */

#endif
