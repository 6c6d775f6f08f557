/* sizing.h - fits the defaults of a config to the memory and the disk that its node has.
 *
 * The budgets of all buffers together exceed the memory of a small node, because they are hardly ever full at once.
 * base/headroom.h says what happens if they are.
 *
 * A folder remembers the most memory that its node has had at a start. The defaults go by that figure, or by the
 * visible limit if that is less (memory_limit.h). So the limit of a group that is out of sight lowers no default of an
 * existing folder. Version 1.0 did not see such a limit, and an upgrade must evict no keys. */
#ifndef MAILRAFTD_SIZING_H
#define MAILRAFTD_SIZING_H

#include "mailraftd/config.h"
#include "mailraftd/memory_limit.h"

/* Chooses the sizes that a config does not name. Call it once for a config. */
void sizing_fit(struct config *config, const struct memory_limit *memory);

/* Refuses cache_databases that are too large for the limit. Here the visible limit does not cap the folder's figure, so
 * a start with less memory shrinks the budgets, and does not fail. Reading a config checks them only against a
 * max_memory_bytes that it names, because the reader may have other memory than the node. */
bool sizing_check_caches(const struct config *config, const struct memory_limit *memory, struct mailraft_error *err);

/* Does so with this process's memory, and names the config's file in the error. */
bool sizing_check_config(const struct config *config, struct mailraft_error *err);

#endif
