/* takeover.h - gives a lone node the data of the Redis that has used its folder before. The files of Redis are only
 * read.
 *
 * Order:     1. A child process runs a node on the folder DATA_DIR.import, at a free port with a random password.
 *            2. mailraft-move copies the dump into that node.
 *            3. The node stops, and its folder is renamed to DATA_DIR.
 *            After a crash there is no DATA_DIR, so the next start begins again. A lock on the folder of Redis lets
 *            only one process do this at a time.
 * Errors:    LOCKED_ERROR if the folder has data that cannot be taken over, DAMAGED_ERROR if the copy has failed. The
 *            message says what to do. Also those of ports.h, daemon.h and base/disk.h.
 * Threads:   the process must have only one. */
#ifndef MAILRAFTD_TAKEOVER_H
#define MAILRAFTD_TAKEOVER_H

#include "mailraftd/config.h"

struct redis_files { /* where a Redis would have its data; absolute paths */
    char dir[DISK_PATH_MAX], dump[DISK_PATH_MAX], append_file[DISK_PATH_MAX], append_folder[DISK_PATH_MAX];
};

/* Makes the config's data_dir from the dump, if there is one and the node has no data yet. run: runs a node until
 * SIGTERM, and returns the exit status. */
bool takeover(const struct redis_files *files, struct config *config, int (*run)(struct config *config),
              struct mailraft_error *err);

#endif
