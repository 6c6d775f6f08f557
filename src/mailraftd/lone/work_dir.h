/* work_dir.h - directories for temporary files. The process that uses one holds a flock() on it, so any other process
 * can tell whether the directory is in use or was left behind by a crash.
 *
 * Errors:    LOCKED_ERROR, and those of base/disk.h. */
#ifndef MAILRAFTD_WORK_DIR_H
#define MAILRAFTD_WORK_DIR_H

#include "base/disk.h"

/* Creates the directory if it is missing, waits for its lock, and holds the lock until the process exits. */
bool work_dir_lock(const char *path, struct mailraft_error *err);

/* Creates and locks a directory that only this user can enter. path: ends with XXXXXX, which gets replaced. */
bool work_dir_lock_new(char *path, struct mailraft_error *err);

bool work_dir_empty(const char *path, struct mailraft_error *err);

/* Removes a directory with all its files, unless it is still locked after wait_ms. */
void work_dir_remove_if_unused(const char *path, int wait_ms);

#endif
