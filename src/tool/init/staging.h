/* staging.h - files for a folder, which are first written into a temporary one, and moved when all are durable.
 *
 * Atomic:    a new folder appears as a whole. In a folder that exists, so does each new subfolder and each file.
 * Modes:     only the owner can enter the folders that are made. A file that replaces another takes its owner and mode.
 * Signals:   SIGHUP, SIGINT, SIGQUIT and SIGTERM wait from open to close, so that they leave no temporary folder.
 * Errors:    STORAGE_ERROR or FULL_ERROR. */
#ifndef TOOL_INIT_STAGING_H
#define TOOL_INIT_STAGING_H

#include <signal.h>
#include <sys/types.h>

#include "base/buffer.h"
#include "base/disk.h"

#define STAGING_FOLDER_MAX (DISK_PATH_MAX - 256) /* leaves room for the names below it */

struct staging {
    const char *folder;       /* borrowed; shorter than STAGING_FOLDER_MAX, and without a final slash */
    char path[DISK_PATH_MAX]; /* of the temporary folder */
    sigset_t blocked;         /* the signals that were blocked before */
};

/* After a success, the caller must call staging_close(). */
bool staging_open(struct staging *staging, const char *folder, struct mailraft_error *err);

/* Writes a file. subfolder: is made if it is missing; "." for none. */
bool staging_put(struct staging *staging, const char *subfolder, const char *name, const struct mailraft_buffer *bytes,
                 mode_t mode, struct mailraft_error *err);

/* Moves all files into the folder, durably. Fails at a file that is there already, unless `replaces` is set. */
bool staging_publish(struct staging *staging, bool replaces, struct mailraft_error *err);

void staging_close(struct staging *staging); /* removes what was not published */

/* Writes "FOLDER/NAME" into `path`, and returns it. */
char *path_join(char path[DISK_PATH_MAX], const char *folder, const char *name);

#endif
