/* evictor.h - the errand for maxmemory and its policy (store/eviction/eviction.h).
 *
 * The evictor first declares the policy of this node's config. After that, it works only while this node leads and the
 * data exceed their limit: it asks the store for victims, and logs them. Victims whose outcome is unknown are dropped.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_EVICTOR_H
#define REDIS_EVICTOR_H

#include "redis/queue/session_state.h"

void evictor_init(struct sessions *sessions);
void evictor_fini(struct sessions *sessions);

/* Schedules the errand if there is work, and logs changed settings. Call it at the end of each round. */
void evictor_check(struct sessions *sessions);

/* Returns the settings to show to a client. A declaration that is under way counts already.
 * leaders: as the leader has just named them; NULL: it has not, so this node's own count. */
struct maxmemory evictor_settings(const struct sessions *sessions, const struct maxmemory *leaders);

#endif
