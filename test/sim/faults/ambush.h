/* ambush.h - breaks connections between members at the moments when clients suffer most. The leader stays, so no
 * election clears up what was under way. Faults at random times (faults.h) seldom hit these moments.
 *
 * Requests:  the clients connection between a follower and its leader breaks, in one direction or in both, while
 *            requests that the follower has forwarded have no answer yet.
 * Lag:       no entries reach a follower, until it has to load a snapshot. Heartbeats and requests still pass, so its
 *            clients stay. Meanwhile, one more client fills the log. Only runs with blocked clients or subscribers have
 *            lags, and a follower with a blocked client is chosen if the run has any.
 * Kinds:     these faults have no numbers (plan.h). A run has them if it has the kind BREAK. Requests are also hit if
 *            it has STRAGGLE. */
#ifndef SIM_AMBUSH_H
#define SIM_AMBUSH_H

#include "sim/faults/faults.h"
#include "sim/clients/workers.h"

/* faults and workers are borrowed. workers: NULL if no client blocks. timeout_us: the longest election timeout. */
struct ambush *ambush_new(struct sim *sim, const struct faults *faults, struct workers *workers, int64_t timeout_us);
void ambush_free(struct ambush *ambush); /* NULL is fine */

void ambush_prepare(struct ambush *ambush); /* clients have just made calls, so a fault may follow soon */
void ambush_end(struct ambush *ambush);     /* ends its present faults; NULL is fine */

/* Begins a lag, whatever kinds the run has, if there is a leader and such a follower. It ends by itself. */
void ambush_begin_lag(struct ambush *ambush);
bool ambush_lags(const struct ambush *ambush); /* a follower gets no entries at present; NULL is fine */

#endif
