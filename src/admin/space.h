/* space.h - measures the free space of a disk once a second.
 *
 * Threads:   one of its own, because a mount that hangs never answers. No function here waits for the disk. */
#ifndef ADMIN_SPACE_H
#define ADMIN_SPACE_H

#include <stdint.h>

#include "base/error.h"
#include "base/status.h"

struct space;

/* Returns NULL with the error of thread_start(). path: copied. */
struct space *space_start(const char *path, struct mailraft_error *err);
void space_stop(struct space *space); /* also frees it; NULL is fine */

uint64_t space_bytes(const struct space *space); /* the last result; UINT64_MAX: unknown */

/* Returns how much more the disk can fill before writes stop (storage/file_maker.h); UINT64_MAX: unknown. The history
 * counts as free, because it gives way. segment_bytes: the size of a segment on a full disk. */
uint64_t space_surplus(const struct space *space, const struct status *status, uint64_t segment_bytes);

#endif
