/* legacy_settings.h - saves settings while the cluster is below FEATURE_SETTINGS, where each has its own operations.
 * evictor.h declares the settings of memory at those levels.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LEGACY_SETTINGS_H
#define REDIS_LEGACY_SETTINGS_H

#include "redis/configuring/saved_settings.h"

/* Fills in the operation for a CONFIG SET. The caller has filled in part->node. */
void legacy_settings_put_set(struct sessions *sessions, const struct text *words, size_t count,
                             struct stored_part *part);

/* Schedules the declarations of the config, or cancels them from FEATURE_SETTINGS on. Returns whether one is due. */
bool legacy_settings_declare(struct sessions *sessions);

/* Notes that the store has the config's values for the settings of a level. They must not take effect a second time
 * when the level rises, because CONFIG SET or another member may have replaced them by then. */
void legacy_settings_note_declared(struct sessions *sessions, uint32_t level);

#endif
