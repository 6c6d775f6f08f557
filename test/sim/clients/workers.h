/* workers.h - simulated clients that use lists as job queues. They push (also in MULTI and by scripts), pop, block, and
 * hang up at any time. Each makes one call at a time. queues.h judges the results. The workers check the rest:
 *
 * - A timeout never ends a call early.
 * - A blocking call gets an error only for a reason other than a change of leader.
 * - Only a small limit of memory or work refuses a push or a blocking call. Nothing refuses an LPOP for that reason.
 * - When a node has applied or skipped the entry that should wake a call, it asks for the answer as soon as it can.
 * - Without faults, no call stays blocked if it has been served, its time is over, or its client has hung up. */
#ifndef SIM_WORKERS_H
#define SIM_WORKERS_H

#include "sim/sim.h"

/* Makes the workers. sim->queues must exist. timeout_us: the longest timeout of their calls. */
struct workers *workers_new(struct sim *sim, int64_t timeout_us);
void workers_free(struct workers *workers); /* NULL is fine */

void workers_call(struct workers *workers);                  /* some workers make a call, or hang up */
raft_id workers_find_sleeper(const struct workers *workers); /* the node of some call that waits in line, or NO_ONE */

/* Waits until all due answers have come, lets all workers hang up, and waits until no element is missing. Each wait may
 * take within_us. The faults must have ended for all nodes that are not left out. */
void workers_check(struct workers *workers, const bool *left_out, int64_t within_us);

#endif
