/* errand.h - requests that the sessions send to the store for this node, and for no client.
 *
 * The store knows the blocked clients and the subscriptions of each node. It forgets them if the node is silent for
 * STORE_LEASE_MS, so the node repeats an errand while it has any. One request of each kind is in flight at a time.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ERRAND_H
#define REDIS_ERRAND_H

#include "redis/session_state.h"

#define ERRAND_RENEWAL_US (STORE_LEASE_MS * 1000 / 4)

/* Wants an errand to be sent by due_us; 0: in this round. It waits for a route, and for the last one's outcome. */
void errand_want(struct errand *errand, int64_t due_us);

int64_t errands_due_us(const struct sessions *sessions);
void errands_send(struct sessions *sessions); /* adds those that are due to sessions->letters */

/* Returns whether a LETTER_REPLY belongs to an errand, and handles it if so. */
bool errands_take_reply(struct sessions *sessions, const struct letter *letter);

#endif
