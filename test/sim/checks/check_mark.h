/* check_mark.h - checks the end mark on each machine's disk (storage/end_mark.h).
 *
 * - There is no mark before a CONFIG entry with FORMAT_MARKS is committed.
 * - No identity locks older programs out before its format is committed.
 * - No slot is final when a frame with entries becomes durable.
 *
 * A mark that names too much gives its node a debt without damage, which check_debt.c finds. */
#ifndef SIM_CHECK_MARK_H
#define SIM_CHECK_MARK_H

#include "sim/world.h"

#define MARK_PATH_BYTES (DISK_PATH_MAX + 16)

const char *check_mark_path(const struct machine *machine, char path[MARK_PATH_BYTES]);

/* Returns the latest frame that a durable slot names. 0: there is no such slot. */
uint64_t check_mark_frame(struct machine *machine);

/* Called after a file was synced. has_entries: that has made entries of a running server durable. */
void check_mark_synced(struct machine *machine, const char *path, bool has_entries);

/* Returns whether the durable identity has a format with which the folder must have a mark. */
bool check_mark_is_expected(struct machine *machine);

#endif
