/* evictor.h - the errand for maxmemory, its policy and the budgets (store/eviction/eviction.h).
 *
 * The evictor evicts while its node leads: it asks the store for victims and for the news of uses, and logs them if
 * there are any. It does so at once if a pool exceeds its limit, and otherwise a few times a second. A list whose
 * outcome is unknown is dropped. On any other node, it tells the leader which keys the clients have read here
 * (store/eviction/uses.h).
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_EVICTOR_H
#define REDIS_EVICTOR_H

#include "redis/queue/session_state.h"

void evictor_init(struct sessions *sessions);
void evictor_fini(struct sessions *sessions);

/* Schedules the errand if there is work, and logs changed settings. Call it at the end of each round. */
void evictor_check(struct sessions *sessions);

/* Remembers which databases are caches. If the list is a new one, warns of those that it lacks. */
void evictor_note_budgets(struct sessions *sessions, const uint64_t budgets[DATABASE_COUNT], bool is_new);

/* Returns how far CONFIG SET may raise maxmemory beyond the config. 0: not at all. */
uint64_t evictor_capacity_max(const struct sessions *sessions);

bool evictor_is_alone(const struct sessions *sessions); /* this is a standalone node, or the only voter */

/* Returns the settings to show to a client. A declaration that is under way counts already.
 * leaders: as the leader has just named them; NULL: it has not, so this node's own count. */
struct maxmemory evictor_settings(struct sessions *sessions, const struct maxmemory *leaders);

#endif
