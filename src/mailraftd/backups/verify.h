/* verify.h - reads a snapshot (storage/snapshot.h), or the data folder of a stopped node, from beginning to end, and
 * checks all checksums and the digest of the data. Nothing is changed. A snapshot gets the checks of --restore. */
#ifndef MAILRAFTD_VERIFY_H
#define MAILRAFTD_VERIFY_H

#include "base/error.h"
#include "storage/snapshot.h"

/* Finds the snapshot that the command line names (inlet.h). Raises DAMAGED_ERROR. */
bool verify_open_source(const char *path, struct snapshot_source *source, struct mailraft_error *err);
void verify_close_source(struct snapshot_source *source);

/* Prints one line about each good part to stdout. Returns false if something is wrong: DAMAGED_ERROR, LOCKED_ERROR if a
 * node uses the folder, or STORAGE_ERROR if a read failed. */
bool verify(const char *path, struct mailraft_error *err);

#endif
