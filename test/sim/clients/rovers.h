/* rovers.h - simulated clients that use keys of all types by all paths: plain commands, pipelines, transactions and
 * scripts, at any node. Their commands are a table, because the twin (twin.h) knows what each must answer.
 *
 * Bursts:  several rovers use the two keys of one type within a short time, so that their calls meet. Some bursts come
 *          just when such a key expires.
 * Large:   in some runs, half of the bursts use a third key of one type, and stock it. That collection has many
 *          leaves, is hashed, and changes in place (data/collection.h, store/call.h).
 * Checked: each answer is one that the twin has noted for this request. Its place is not before any entry that some
 *          node had applied when the call was made. So a stale answer is found even if its keys have not changed. */
#ifndef SIM_ROVERS_H
#define SIM_ROVERS_H

#include "sim/sim.h"

/* Makes the rovers, and sim->twin. If sim->work_max is set, they aim at that limit. */
struct rovers *rovers_new(struct sim *sim, bool has_large);
void rovers_free(struct rovers *rovers); /* NULL is fine, as for rovers_rest() */

size_t rovers_large_bytes(const struct rovers *rovers); /* about the memory that their large collection needs, or 0 */

void rovers_rest(struct rovers *rovers);                   /* cancels the rest of a burst */
void rovers_call(struct rovers *rovers);                   /* begins a burst, unless one is under way */
void rovers_read_at(struct rovers *rovers, raft_id node);  /* two rovers go to this node, and read in different ways */
void rovers_write_at(struct rovers *rovers, raft_id node); /* one rover goes to this node, and sends a pipeline */

#endif
