/* lookup.h - finds the members of one collection in a set, several times as fast as collection_find() would.
 *
 * A small set gets a temporary hash table. A hashed set is read alongside the other one, if that is sorted by the same
 * hashes and not much smaller. */
#ifndef STORE_LOOKUP_H
#define STORE_LOOKUP_H

#include "data/collection.h"

struct lookup;

/* Returns NULL if collection_find() is as fast. The set must not change until the caller calls memory_free(). */
struct lookup *lookup_new(const struct collection *set, const struct collection *asked);

/* member: an item of `asked`. The calls come in the order of those items, and may skip some. */
bool lookup_has(struct lookup *lookup, struct item member);

#endif
