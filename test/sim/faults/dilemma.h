/* dilemma.h - brings about an election that depends on a damaged node. By chance alone, that hardly ever happens.
 *
 * 1. As many voters die as the cluster can spare. The others commit more entries, and end, cleanly or not.
 * 2. One of those others loses the new entries by damage (rot.h).
 * 3. That node starts, and so do the voters that are behind. They must elect no leader that lacks the entries
 *    (check_debt.c). The damaged node may end and start once more, so that it must remember its debt.
 * 4. All other nodes start, and the cluster must heal. */
#ifndef SIM_DILEMMA_H
#define SIM_DILEMMA_H

#include "sim/world.h"

/* Does all that in most runs with three voters or more. The faults have ended, all nodes are sound, and clients
 * go on. timeout_us: the longest election timeout. */
void dilemma_pose(struct sim *sim, int64_t timeout_us);

#endif
