/* takeover.h - makes a node's data folder from the data of a Redis, which config->source names. That data is only
 * read.
 *
 * Order:     1. A child process runs a node on the folder DATA_DIR.import, at a free port with a random password.
 *            2. mailraft-move copies the data into that node, which evicts as its config allows (move/evictable.h).
 *            3. The node stops, and its folder is renamed to DATA_DIR.
 *            After a crash there is no DATA_DIR, so the next start begins again. A lock on DATA_DIR.import lets only
 *            one process do this at a time.
 * Port:      the caller binds the node's own addresses between takeover_new() and takeover_run(). So clients can
 *            connect at once (redis/finding/startup.h), and a Redis that still runs there is noticed.
 * Errors:    DAMAGED_ERROR if the copy has failed, and STORAGE_ERROR if a full disk is the cause. LOCKED_ERROR if the
 *            source cannot be read or changes meanwhile. Also those of ports.h, daemon.h and base/disk.h.
 * Threads:   the main thread. The process must have no other one in takeover_new(), because that forks. */
#ifndef MAILRAFTD_TAKEOVER_H
#define MAILRAFTD_TAKEOVER_H

#include "mailraftd/config.h"

struct takeover;

/* Prepares the three steps. Sets *takeover to NULL if the config has no source.
 * config: borrowed. serve: runs a node until SIGTERM, and returns the exit status. */
bool takeover_new(struct takeover **takeover, struct config *config, int (*serve)(struct config *config),
                  struct mailraft_error *err);

/* Takes the three steps, and logs their progress. Returns false after an error, or soon after a signal to stop. */
bool takeover_run(struct takeover *takeover, struct log *log, struct mailraft_error *err);

void takeover_free(struct takeover *takeover); /* NULL is fine */

#endif
