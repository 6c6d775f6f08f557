/* rovers.h - simulated clients that use keys of all types by all paths: plain commands, pipelines, transactions and
 * scripts, at any node. Their commands are a table, because the twin (twin.h) knows what each must answer.
 *
 * Bursts:  several rovers use the two keys of one type within a short time, so that their calls meet. Some bursts come
 *          just when such a key expires.
 * Checked: each answer is one that the twin has noted for this request. Its place is not before any entry that some
 *          node had applied when the call was made. So a stale answer is found even if its keys have not changed. */
#ifndef SIM_ROVERS_H
#define SIM_ROVERS_H

#include "sim/sim.h"

struct rovers *rovers_new(struct sim *sim); /* also makes sim->twin */
void rovers_free(struct rovers *rovers);    /* NULL is fine, as for the next function */

/* Gives all stores a small limit of work, and lets the rovers reach it. Call it before any node starts. The other
 * clients must use no costly operation (store/work.h). */
void rovers_limit_work(struct rovers *rovers);

void rovers_rest(struct rovers *rovers);                  /* cancels the rest of a burst */
void rovers_call(struct rovers *rovers);                  /* begins a burst, unless one is under way */
void rovers_read_at(struct rovers *rovers, raft_id node); /* two rovers go to this node, and read in different ways */

#endif
