/* draft.h - a file that gets its name only when it is complete and durable. Until then it is NAME.XXXXXX.part.
 *
 * Streams:   "-" means standard output. That, a pipe and a device have no temporary name, and get the bytes at once.
 * Signals:   SIGHUP, SIGINT and SIGTERM remove the temporary file before they end the process. So only one draft may be
 *            open at a time.
 * Errors:    STORAGE_ERROR. */
#ifndef MAILRAFTD_DRAFT_H
#define MAILRAFTD_DRAFT_H

#include <sys/types.h>

#include "base/disk.h"
#include "mailraftd/backups/sync_steps.h"

struct draft {
    int fd;
    bool is_stream;
    struct sync_steps steps;
    char path[DISK_PATH_MAX];           /* without links; for a stream: its name in messages */
    char temporary[DISK_PATH_MAX + 16]; /* "": there is none */
};

/* After a success, the caller must call draft_close(). */
bool draft_open(struct draft *draft, const char *path, mode_t mode, struct mailraft_error *err);
bool draft_write(struct draft *draft, const void *bytes, size_t size, struct mailraft_error *err);

/* Makes the bytes durable. The next read of the temporary file shows what the disk has. */
bool draft_sync(struct draft *draft, struct mailraft_error *err);

/* Gives a synced draft its name, durably. Replaces a file of that name. */
bool draft_publish(struct draft *draft, struct mailraft_error *err);

void draft_close(struct draft *draft); /* removes a file that was not published */

#endif
