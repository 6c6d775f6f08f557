/* counting.h - a simulated cluster of three counters, for tests of the simulator's own checks. These tests change data
 * inside the simulator (sim/world.h), because the faults that the checks must find do not happen by themselves. */
#ifndef TEST_COUNTING_H
#define TEST_COUNTING_H

#include "check.h"
#include "sim/world.h"

#define SECOND 1000000

struct sim *counting_cluster(void);                 /* "add 1" to "add 3" are committed and applied by all */
struct sim *counting_packed_cluster(void);          /* likewise, but its frames stay packed */
void counting_propose(struct sim *sim, raft_id id); /* proposes the next addition */

struct machine *counting_leader(struct sim *sim);
struct machine *counting_follower(struct sim *sim);
struct server *counting_server(struct sim *sim, const struct machine *machine);

/* Copies a machine's server. The test can change the copy and pass it to the checker. The caller frees it. */
struct server *counting_fake(struct sim *sim, const struct machine *machine);

/* Returns a former leader that is cut off. It has an entry that no other node has. The others have committed other
 * entries in its place, under a new leader. */
struct machine *counting_left_behind(struct sim *sim);

#endif
