/* swarm.h - runs a whole cluster under random faults. The seed decides everything: the number of nodes, their timeouts,
 * and which kinds of faults happen how often.
 *
 * A run has these phases:
 * - Faults happen (faults.h), while clients use all nodes.
 * - All faults end. In half of the runs, some leaders are then deposed with entries that only they have (deposal.h).
 * - Nodes with rotten disks must heal (rot.h). Then, in half of the runs, a minority is killed or cut off.
 *   Within 20 election timeouts, all nodes of the majority must follow one leader, which must then stay.
 *   In runs with priorities, no voter of that majority may have a higher one than this leader, unless an operator
 *   has chosen it.
 * - Within 20 more timeouts after the last call, all their logs must be equal and applied, and all clients must have an
 *   answer. Then new calls must succeed.
 * - The other nodes come back. They must not depose the leader, and the same conditions must hold for all nodes.
 * - In runs with blocked clients or subscribers, a follower falls behind until it needs a snapshot (ambush.h).
 * - In runs with rovers, the leader is cut off, and gets reads as soon as it has a successor.
 * - The leader is told to stop, and later its successor under load. Each time, another node must lead before an
 *   election timeout could have passed.
 * - At last, all nodes are told to stop. They must end in time, and leave nothing behind.
 *
 * The seed also decides the run's *traits* (swarm_draw.h), each by itself. With odd seeds, the state machine is a
 * counter, and the test proposes requests directly (proposer.c). With even seeds, it is the key-value service, and
 * clients use it over cables (users.h). At the end, every key is then read at every node, and all results must be
 * linearizable. The other traits add kinds of clients, small limits, changes of the members, and more. */
#ifndef SIM_SWARM_H
#define SIM_SWARM_H

#include <stdio.h>

#include "sim/faults/plan.h"
#include "sim/faults/tally.h"

struct swarm_result {
    uint64_t elections; /* how many leaders there were */
    uint64_t commands;  /* how many were committed */
    uint64_t calls;     /* checked calls of clients of the service */
    int64_t simulated_us;
    uint64_t faults;         /* how many happened */
    uint64_t faults_number;  /* number of the last fault (faults.h) */
    bool kinds[FAULT_COUNT]; /* the kinds that happened */
    struct rare_tally tally;
};

/* Runs a seed. trace: a stream for sim_trace_to(), or NULL. The process aborts if an invariant is violated (sim.h). */
struct swarm_result swarm_run(uint64_t seed, FILE *trace);
/* Runs a seed without the faults that the plan leaves out. *result is kept up to date during the run. */
void swarm_run_plan(uint64_t seed, const struct plan *plan, FILE *trace, struct swarm_result *result);

/* Measures elections: kills the leader 100 to 500 ms after each election, in a network that loses a tenth of the
 * messages. */
struct swarm_result swarm_run_failovers(uint64_t seed, int count, uint64_t elections);

#endif
