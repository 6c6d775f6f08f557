/* proxy.h - puts the program mailraft-relay between nodes, and passes it the test's orders. So a test can cut, slow and
 * break connections. The environment variable MAILRAFT_RELAY has the program's path.
 *
 * Threads:   call these functions only from the test's thread.
 * Deadlines: the test fails if the relay does not answer within PROCESS_WAIT_MS. */
#ifndef CLUSTER_PROXY_H
#define CLUSTER_PROXY_H

#include "cluster/lib/cluster.h"

struct proxy;

/* Starts the relay and writes all configs again, so that nodes connect to each other through it. The nodes must not be
 * running. */
struct proxy *proxy_start(struct cluster *cluster, const char *settings);

/* Sends any order of src/relay/orders.h. Fails if the relay refuses it. */
__attribute__((format(printf, 2, 3))) void proxy_order(struct proxy *proxy, const char *format, ...);

/* A cut drops all traffic, but keeps connections open, like a network that loses all packets. Neither end notices.
 * Bytes that were on their way arrive after the cut has ended. */
void proxy_cut(struct proxy *proxy, int id, int other); /* in both directions */
void proxy_mend(struct proxy *proxy, int id, int other);
void proxy_isolate(struct proxy *proxy, int id, bool isolated); /* between this node and all others */
void proxy_vanish(struct proxy *proxy, int id, int other);      /* existing connections get no answers any more */
void proxy_slow(struct proxy *proxy, int id, bool slow);        /* all its traffic has one byte per second */
void proxy_stop(struct proxy *proxy);

#endif
