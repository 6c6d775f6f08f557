/* relays.h - one relay for each node, through which the node reaches all others. Relays can delay and stall single
 * connections, which the simulated network (wires.h) cannot.
 *
 * The program is mailraft-relay, whose path is in MAILRAFT_RELAY. Each relay runs in the network of its node, so all
 * faults of the network still have their effect. Relays keep running when their nodes die. */
#ifndef CHAOS_RELAYS_H
#define CHAOS_RELAYS_H

#include "chaos/sandbox.h"
#include "cluster/lib/cluster.h"

struct relays;

struct relays *relays_new(const struct sandbox *sandbox, const struct cluster *cluster);
void relays_free(struct relays *relays); /* NULL has no effect */

/* Returns the host under which a node finds another one through its relay. The port is the other node's own. */
const char *relays_host(int other);

void relays_delay(struct relays *relays, int from, int to, int ms, int jitter_ms); /* 0, 0: no delay */
void relays_stall(struct relays *relays, int from, int to, bool stalled);

#endif
