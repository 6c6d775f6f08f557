/* load.h - clients that write while a test breaks nodes, and that check afterwards what became of their writes.
 *
 * Each client sets new keys, reads them back, and adds to its own counter. If its connection breaks, it continues at
 * the next node.
 *
 * Keys:      an acknowledged key must have its value at the end. A refused one (-CLUSTERDOWN) must not exist.
 * Counters:  the next value shows whether an uncertain addition (-UNCERTAIN) was executed. It must not be executed
 *            later. Only an addition whose connection broke may still be executed later.
 * Threads:   one for each client. The test calls these functions from its own thread. Clients do not fail the test
 *            themselves. load_end() does. */
#ifndef CLUSTER_LOAD_H
#define CLUSTER_LOAD_H

#include "cluster/lib/cluster.h"

struct load;

struct load *load_start(struct cluster *cluster, int clients); /* each begins at another node */
/* Works like load_start(), but a script makes every second addition. */
struct load *load_start_with_scripts(struct cluster *cluster, int clients);
/* Starts clients that stay at one node. For them, any error or broken connection is a failure. */
struct load *load_start_strict(struct cluster *cluster, int clients, int id);
/* Works like load_start(), but the clients log in. A refused password is a failure. password: borrowed until the
 * end. */
struct load *load_start_with_password(struct cluster *cluster, int clients, const char *password);
/* Sets the password for later connections. */
void load_change_password(struct load *load, const char *password);
/* Waits until each client has this many more acknowledged additions. */
void load_await(struct load *load, long additions);
/* Ends the clients, and checks all keys and counters at this node. */
void load_end(struct load *load, int id);

#endif
