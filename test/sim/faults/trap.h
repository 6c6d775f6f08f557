/* trap.h - cuts the power at the moments that leave a start several files of the log to remove, and again while that
 * start removes them. By chance alone, this happens once in thousands of starts.
 *
 * First frame: the first write to a file of the log takes so long that the file after it is made meanwhile. Then the
 *              power fails. The next start finds two files without a frame, and runs into the other trap.
 * Removal:     the power fails while a file of the log is removed, or a few calls later. If a snapshot has made several
 *              files unneeded, some of them come back. */
#ifndef SIM_TRAP_H
#define SIM_TRAP_H

#include "sim/world.h"

/* Called by a thread of the machine before it makes such a call. Both may let time pass. */
void trap_before_write(struct machine *machine, const char *path, uint64_t offset);
void trap_before_unlink(struct machine *machine, const char *path);

/* Both count for sim->tally. */
void trap_count_start(struct machine *machine);
void trap_count_power_cut(const struct machine *machine);

#endif
