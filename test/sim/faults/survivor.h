/* survivor.h - ends a run with a recovery (raft/members/refound.h). All machines lose power, and any one with data
 * founds a new cluster, even if that is interrupted several times.
 *
 * - The survivor's counter is what its whole log adds up to.
 * - The old members that know of the birth come back, and neither follow nor disturb it.
 * - With empty folders, all can be added, and then have the survivor's state.
 *
 * The checker knows only one history of the log. So it does not judge the new cluster. */
#ifndef SIM_SURVIVOR_H
#define SIM_SURVIVOR_H

#include "sim/world.h"

/* Tells whether a machine has a log without damage. All may be damaged at once, each in another frame. */
bool survivor_exists(const struct sim *sim);

/* The run must have counters and operators, and its faults must be mended. The cluster must be born, with a survivor.
 * timeout_us: the longest election timeout. */
void survivor_recover(struct sim *sim, int64_t timeout_us);

#endif
