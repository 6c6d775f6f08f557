/* addresses.h - the file DATA_DIR/addresses, which has the peer addresses that the config named when the node last had
 * a leader. It tells a clone for another environment from the original (raft/members/roster.h).
 *
 * Format:    an empty line, and then a line "ID HOST:PORT" for each member of the config. The file may be missing.
 * Threads:   only the scribe's. */
#ifndef STORAGE_ADDRESSES_H
#define STORAGE_ADDRESSES_H

#include "storage/folder.h"

/* Returns whether the file exists, and has none of these addresses, of which there are at least two. */
bool addresses_have_changed(const struct folder *folder, const struct members *members);

/* Does nothing if the file is up to date, or if the disk is full. Errors: STORAGE_ERROR. */
bool addresses_note(const struct folder *folder, const struct members *members, struct mailraft_error *err);

#endif
