/* crowd.h - clients that make all kinds of calls to all nodes during the faults, and check the results.
 *
 * Shared keys: all calls and their results are recorded (sim/checks/history.h), and must be linearizable.
 * Own keys:    each client has a counter and many keys that it sets once. At the end, all acknowledged writes must be
 *              there, and refused ones must not. An uncertain write may have been executed once.
 * Connections: a client has a connection to one node (hiredis), and sends several commands at once. It connects to
 *              another node if the connection breaks or an answer takes too long.
 * Threads:     all clients run in one thread, from crowd_start() to crowd_rest(). During this time, only
 *              crowd_failure() and crowd_writes() may be called. */
#ifndef CHAOS_CROWD_H
#define CHAOS_CROWD_H

#include <stdint.h>
#include <stdio.h>

#include "cluster/lib/cluster.h"

struct crowd;

/* slowness: how many times longer the clients wait for answers. tls: they use it, except in crowd_read(). */
struct crowd *crowd_new(const struct cluster *cluster, uint64_t seed, int slowness, bool tls);
void crowd_free(struct crowd *crowd);

void crowd_start(struct crowd *crowd);
void crowd_rest(struct crowd *crowd); /* no more calls; waits for the answers to earlier ones */

const char *crowd_failure(struct crowd *crowd);  /* the first wrong result; NULL: none */
unsigned long crowd_writes(struct crowd *crowd); /* acknowledged writes so far */

/* Reads all keys through one node. Returns false if some reads had no answer. Then it must be called again. */
bool crowd_read(struct crowd *crowd, int id);
/* Checks all results. Prints impossible ones on stderr and returns false. */
bool crowd_check(struct crowd *crowd);
void crowd_write_history(struct crowd *crowd, FILE *out); /* can also be called during the run */

struct crowd_sums {
    unsigned long calls, acknowledged, refused, uncertain, broken, given_up;
    unsigned long connections;
    int64_t longest_gap_us; /* longest time without an acknowledged write */
};
struct crowd_sums crowd_sums(const struct crowd *crowd); /* counts calls until crowd_rest() */

#endif
