/* broadcast.h - simulated clients that publish and subscribe, at all nodes. Publishers send pipelines of PUBLISH,
 * transactions and scripts. Subscribers change their channels and patterns at any time. messages.h judges order, loss
 * and gaps. The clients check the rest:
 *
 * - Each request gets exactly one reply. A subscriber whose request fails is disconnected.
 * - Half of the subscribers are *talkative*: they also send PING and RESET. Most of these speak RESP3, and then also
 *   read, write and publish. Replies keep the order of the requests, and each message has the present protocol's type.
 *   A subscriber reads what it has written. It hears what it publishes behind a SUBSCRIBE, but not what it did before.
 * - When the faults have ended, each subscriber hears all that is due to it, or is disconnected.
 * - Without faults, no client gets an error or is disconnected, and PUBLISH counts the confirmed subscriptions. */
#ifndef SIM_BROADCAST_H
#define SIM_BROADCAST_H

#include "sim/sim.h"

/* Makes the clients. sim->queues must exist, because it passes on the news of each entry. may_block:
 * talkative subscribers also send BLPOP. The model of the workers would not expect the leases that this renews. */
struct broadcast *broadcast_new(struct sim *sim, bool may_block);
void broadcast_free(struct broadcast *broadcast); /* NULL is fine */

void broadcast_call(struct broadcast *broadcast); /* some clients send requests, or hang up */

/* Waits until all replies and due messages have come, and lets all clients hang up. The wait may take within_us, and
 * the time that a node needs to notice that it is cut off. The faults must have ended for a majority. */
void broadcast_check(struct broadcast *broadcast, int64_t within_us);

/* Lets clients use a cluster without faults, for longer than a node's subscriptions count without a renewal. Each wait
 * may take within_us. No earlier subscriber may still count. The clients stay connected. */
void broadcast_check_calm(struct broadcast *broadcast, int64_t within_us);

#endif
