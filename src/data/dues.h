/* dues.h - which keys expire when: a set of pairs of a time and a hash, sorted by time and then by hash.
 *
 * Keys that expire together are in the order of their hashes, which is the same on every node. It matters, because the
 * nodes must remove the same portion of them.
 *
 * The set is a B+ tree. A call changes at most two pages on each level, so no client waits while the set grows or
 * shrinks. A `struct dues *` that is NULL is an empty set, and an empty set holds no memory. */
#ifndef DATA_DUES_H
#define DATA_DUES_H

#include <stddef.h>
#include <stdint.h>

#include "base/memory.h"

struct dues;

void dues_add(struct dues **dues, int64_t time_ms, uint64_t hash);    /* does nothing if the pair is there */
void dues_remove(struct dues **dues, int64_t time_ms, uint64_t hash); /* it must be there */

/* Finds the earliest time, and the lowest hash of that time. Returns false if the set is empty. */
bool dues_first(const struct dues *dues, int64_t *time_ms, uint64_t *hash);

/* Replaces a pair by the next one in the set. Returns false if there is none. */
bool dues_next(const struct dues *dues, int64_t *time_ms, uint64_t *hash);

/* Copies the hashes of up to `most` neighbours from a random place, and returns how many. */
size_t dues_draw(const struct dues *dues, uint64_t random, uint64_t *hashes, size_t most);

/* Moves the pages on the way to a pair, and replaces the pair by one of the next leaf. Returns false at the end. */
bool dues_move(struct dues **dues, int64_t *time_ms, uint64_t *hash, memory_mover *move);

#endif
