/* quitter.h - a simulated client that times out, closes its connection, and continues on another node.
 *
 * Calls:   each attempt has its own connection, and sends two writes as a pipeline, as a transaction or as scripts.
 *          Their values identify them in the log. After a timeout, the client closes the connection or only its
 *          sending side.
 * Checked: a write of a closed connection is not committed after one that began over two seconds after the close. A
 *          write is dropped only if its client has closed. A dropped write is never committed, nor is a later one of
 *          its pipeline (redis/queue/abandoned.h). */
#ifndef SIM_QUITTER_H
#define SIM_QUITTER_H

#include "sim/cable.h"

struct quitter;

struct quitter *quitter_new(void);
void quitter_free(struct quitter *quitter); /* NULL is fine */

/* Makes an attempt on any node, unless the last one still waits for its replies. */
void quitter_call(struct quitter *quitter);

/* Keeps a node from serving for about three seconds, during which the client gives up there and writes elsewhere.
 * Random faults seldom last so long. Does nothing if the cluster has no leader within wait_us. */
void quitter_outlast_outage(struct quitter *quitter, int64_t wait_us);

/* Checks all committed entries. users_change: a write may then be logged without an effect, because its stamp is stale
 * (redis/users/accounts.h), and be dropped afterwards. */
void quitter_check(const struct quitter *quitter, bool users_change);

#endif
