/* cache_figures.h - the figures of the databases that have a budget, as a survey (survey.h) holds them.
 *
 * Format:    the list "caches" has an object for each such database, in the order of their numbers. Its fields are
 *            database, budget_bytes, memory_bytes, keys, hits, misses and evicted_keys. `mailraft status --json` shows
 *            the leader's list as it is, so scripts rely on these names.
 * Threads:   any thread may call these functions. */
#ifndef ADMIN_CACHE_FIGURES_H
#define ADMIN_CACHE_FIGURES_H

#include "admin/client_stats.h"

struct json_object;

/* Adds the list to a member's figures. */
void cache_figures_add(struct json_object *figures, const struct client_stats *stats);

/* Adds the same list from the text of INFO memory. A field that a line lacks becomes 0. */
void cache_figures_add_from_info(struct json_object *figures, const char *info);

#endif
