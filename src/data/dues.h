/* dues.h - which keys expire when: a set of hashes for each millisecond.
 *
 * Keys that expire together are in the order of their hashes, which is the same on every node. It matters, because the
 * nodes must remove the same portion of them.
 *
 * The set is a Judy array (libJudy), a sorted map that grows in small steps. A `void *` that is NULL is empty. */
#ifndef DATA_DUES_H
#define DATA_DUES_H

#include <stdbool.h>
#include <stdint.h>

void dues_add(void **dues, int64_t time_ms, uint64_t hash);
void dues_remove(void **dues, int64_t time_ms, uint64_t hash); /* it must be there */

/* Finds the earliest time, and the lowest hash of that time. Returns false if the set is empty. */
bool dues_first(void *dues, int64_t *time_ms, uint64_t *hash);

#endif
