/* errand.h - requests that the sessions send to the store on behalf of the node, not of a client.
 *
 * The store knows the blocked clients and the subscriptions of each node. It forgets them if the node is silent for
 * STORE_LEASE_MS, so the node repeats an errand while it has any. The leader logs no errand that only renews
 * (store/waiting/leases.h). One errand of each kind is in flight at a time.
 *
 * Reminders: a busy leader may answer an errand late, while it goes on logging. Meanwhile the node sends *reminders*,
 *            which only renew the lease. They overtake the requests of clients, and nothing depends on their outcome.
 * Threads:   the clients' thread. */
#ifndef REDIS_ERRAND_H
#define REDIS_ERRAND_H

#include "redis/queue/session_state.h"

#define ERRAND_RENEWAL_US (STORE_LEASE_MS * 1000 / 4)
#define ERRAND_BYTES_MAX  (60 * 1024) /* the store takes this much even if the disks are nearly full */

size_t errand_bytes_max(const struct sessions *sessions); /* that, or the limit of requests if it is less */

/* Schedules an errand for due_us; 0: for this round. The errand is not sent until there is a route to the leader, and
 * its previous request has ended. */
void errand_want(struct errand *errand, int64_t due_us);

/* Notes that this node has applied a request of the errand, or the entry that its answer names. */
void errand_note_applied(struct errand *errand);

/* Notes that the leader has an entry which this node has yet to apply. */
void errand_note_answered(struct errand *errand);

/* Returns the last sign of progress towards the next errand_note_applied(), or 0. A busy leader gives such signs until
 * it answers a newer request. Its later answers do not count, because then the entry is missing only at this node.
 * STORE_RENEWED is no such answer, because it names no entry. Working through a backlog of news is progress, too. */
int64_t errand_progress_us(const struct sessions *sessions, const struct errand *errand);

int64_t errands_due_us(const struct sessions *sessions);
void errands_send(struct sessions *sessions); /* adds those that are due to sessions->letters */

/* Returns whether a LETTER_REPLY belongs to an errand, and handles it if so. */
bool errands_take_reply(struct sessions *sessions, const struct letter *letter);

#endif
