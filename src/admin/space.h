/* space.h - measures the free space of a disk once a second, and looks whether outdated files are still there.
 *
 * Threads:   one of its own, because a mount that hangs never answers. Only space_measure() waits for the disk. */
#ifndef ADMIN_SPACE_H
#define ADMIN_SPACE_H

#include <stdint.h>

#include "base/disk.h"
#include "base/status.h"

struct space;

/* The files of Redis that nobody renews: its append-only data and its dump. An empty path means none. */
#define OUTDATED_COUNT 2
struct outdated_files {
    char paths[OUTDATED_COUNT][DISK_PATH_MAX];
};

/* Returns the free space for a directory, as disk_space() does. A new node has not created its data directory yet, so
 * a missing directory is measured at its nearest existing parent. */
uint64_t space_measure(const char *directory);

/* Returns NULL with the error of thread_start(). path: copied. outdated: borrowed until the process ends. */
struct space *space_start(const char *path, const struct outdated_files *outdated, struct mailraft_error *err);
void space_stop(struct space *space); /* also frees it; NULL is fine */

uint64_t space_bytes(const struct space *space);                     /* the last result; UINT64_MAX: unknown */
const char *space_outdated(const struct space *space, int position); /* the path; NULL: there is no such file now */

/* Returns how much more the disk can fill before writes stop (storage/file_maker.h); UINT64_MAX: unknown. The history
 * counts as free, because it gives way. segment_bytes: the size of a segment on a full disk. */
uint64_t space_surplus(const struct space *space, const struct status *status, uint64_t segment_bytes);

#endif
