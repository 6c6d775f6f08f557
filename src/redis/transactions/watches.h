/* watches.h - WATCH and UNWATCH. WATCH asks the store for the version of each key. EXEC's request names keys and
 * versions, and the store executes nothing if one has changed. So a watch survives a change of leader.
 *
 * Ownership: session->watches is a reference, which EXEC takes over. NULL is valid everywhere: no key is watched.
 * Threads:   the clients' thread. */
#ifndef REDIS_WATCHES_H
#define REDIS_WATCHES_H

#include "redis/queue/session_state.h"

size_t watches_count(const struct watches *watches); /* how many keys are watched */
size_t watches_bytes(const struct watches *watches); /* their share of sessions->usage.gathered */

void watches_release(struct watches *watches); /* gives up one reference */
void watches_forget(struct session *session);  /* as UNWATCH does */

/* Frees the session's watched keys, because others wait for room. If it had any, the next EXEC executes nothing. */
void watches_give_way(struct session *session);

/* ---- For EXEC ---- */

bool watches_are_broken(const struct watches *watches);   /* a key may have changed unnoticed */
bool watches_lack_version(const struct watches *watches); /* a WATCH is not answered yet */

/* Adds the keys and their versions to a transaction's request. */
void watches_put(struct store_request *request, const struct watches *watches);

#endif
