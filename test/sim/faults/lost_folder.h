/* lost_folder.h - a voter with auto_rejoin loses its folder, and later finds it again, as after a missing mount. */
#ifndef SIM_LOST_FOLDER_H
#define SIM_LOST_FOLDER_H

#include "sim/sim.h"

/* Checks that the empty folder is taken back, and that the retired one does not displace it. The node runs with the new
 * folder afterwards. All members must count, and the others must be a majority. within_us: for each step. */
void lost_folder_check(struct sim *sim, raft_id id, int64_t within_us);

#endif
