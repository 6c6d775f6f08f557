/* swarm.h - runs a whole cluster under random faults. The seed decides everything: the number of nodes, their timeouts,
 * and which kinds of faults happen how often.
 *
 * A run has these phases:
 * - Faults happen (faults.h), while clients use all nodes.
 * - All faults end, and nodes with rotten disks must heal (rot.h). Then, in half of the runs, a minority is killed or cut off.
 *   Within 20 election timeouts, all nodes of the majority must follow one leader, which must then stay.
 * - Within 20 more timeouts after the last call, all their logs must be equal and applied, and all clients must have an
 *   answer. Then new calls must succeed.
 * - The other nodes come back. They must not depose the leader, and the same conditions must hold for all nodes.
 * - In runs with queues, a follower with blocked clients falls behind until it needs a snapshot (ambush.h).
 * - In runs with rovers, the leader is cut off, and gets reads as soon as it has a successor.
 * - The leader is told to stop, and later its successor under load. Each time, another node must lead before an
 *   election timeout could have passed.
 * - At last, all nodes are told to stop. They must end in time, and leave nothing behind.
 *
 * Odd seeds:  the state machine is a counter, and the test proposes requests directly (proposer.c).
 * Even seeds: the state machine is the key-value service, and clients use it over cables (users.h). At the end, every
 *             key is read at every node, and all results must be linearizable.
 * Queues:     in the seeds 2, 10, 18 and so on, more clients push to lists, pop and block (workers.h). Others publish
 *             and subscribe (broadcast.h).
 * Rovers:     in the even seeds with leases, and in half of the other even ones, more clients use all types by all
 *             paths (rovers.h). At the end, a second store repeats their requests in log order (twin.h).
 * Restorer:   in the seeds 6, 28, 50 and so on, one more client uses DUMP and RESTORE, unless memory is short
 *             (restorer.h).
 * Cachers:    in the seeds 8, 42, 76 and so on, more clients cache what they read, unless memory is short
 *             (cachers.h).
 * Members:    seeds that end in 3, 4, 8 or 9 have spare machines, and operators who change members during the faults
 *             (operators.h). Afterwards, each change must end, and each node must learn whether it is a member.
 * Format:     in the seeds 0, 1, 2, 13, 14, 15 and so on, frames stay packed, and a node refuses a damaged log.
 * Recovery:   the seeds 19, 39, 59 and so on end with a recovery right after the faults (survivor.h). */
#ifndef SIM_SWARM_H
#define SIM_SWARM_H

#include <stdio.h>

#include "sim/plan.h"
#include "sim/tally.h"

struct swarm_result {
    uint64_t elections; /* how many leaders there were */
    uint64_t commands;  /* how many were committed */
    uint64_t calls;     /* checked calls of clients of the service */
    int64_t simulated_us;
    uint64_t faults;         /* how many happened */
    uint64_t faults_number;  /* number of the last fault (faults.h) */
    bool kinds[FAULT_COUNT]; /* the kinds that happened */
    struct disk_tally tally;
};

/* Runs a seed. trace: a stream for sim_trace_to(), or NULL. The process aborts if an invariant is violated (sim.h). */
struct swarm_result swarm_run(uint64_t seed, FILE *trace);
/* Runs a seed without the faults that the plan leaves out. *result is kept up to date during the run. */
void swarm_run_plan(uint64_t seed, const struct plan *plan, FILE *trace, struct swarm_result *result);

/* Measures elections: kills the leader 100 to 500 ms after each election, in a network that loses a tenth of the
 * messages. */
struct swarm_result swarm_run_failovers(uint64_t seed, int count, uint64_t elections);

#endif
