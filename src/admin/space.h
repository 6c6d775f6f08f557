/* space.h - measures the free space of a disk once a second.
 *
 * Threads:   one of its own, because a mount that hangs never answers. No function here waits for the disk. */
#ifndef ADMIN_SPACE_H
#define ADMIN_SPACE_H

#include <stdint.h>

#include "base/error.h"

struct space;

/* Returns NULL with the error of thread_start(). path: copied. */
struct space *space_start(const char *path, struct mailraft_error *err);
void space_stop(struct space *space); /* also frees it; NULL is fine */

uint64_t space_bytes(const struct space *space); /* the last result; UINT64_MAX: unknown */

#endif
