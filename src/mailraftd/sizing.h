/* sizing.h - fits the defaults of a config to the memory and the disk that its node has.
 *
 * The budgets of all buffers together exceed the memory of a small node, because they are hardly ever full at once.
 * base/headroom.h says what happens if they are.
 *
 * While the guard works, a folder's default limit for the data does not fall, because that would evict keys.
 * The guard protects a node that has less memory than before (memory_watch.h). */
#ifndef MAILRAFTD_SIZING_H
#define MAILRAFTD_SIZING_H

#include "mailraftd/config.h"
#include "mailraftd/memory_limit.h"

/* Chooses the sizes that a config does not name, and sets memory_fits. Call it once for a config. */
void sizing_fit(struct config *config, const struct memory_limit *memory);

/* Refuses cache_databases that are too large for the limit that sizing_fit() would choose. Reading a config checks them
 * only against a max_memory_bytes that it names, because the reader may have other memory than the node. */
bool sizing_check_caches(const struct config *config, const struct memory_limit *memory, struct mailraft_error *err);

#endif
