/* archive_pins.h - marks the entries that an operator may want to undo, so that the archive (archive.h) keeps them.
 *
 * A *pin* is the empty file history/pin-INDEX-SECONDS, with the index of an entry, and the date when it was made. It
 * stands for the newest snapshot before that entry, and the log from there until the entry is known to be committed.
 * So the last pin between two snapshots serves all earlier entries between them.
 *
 * Order:     an entry is pinned before a later snapshot is published. Until then its files are in use, and a node that
 *            restarts applies it again.
 * Errors:    are ignored. Without its pin, an entry stays only as long as any other.
 * Threads:   any. */
#ifndef STORAGE_ARCHIVE_PINS_H
#define STORAGE_ARCHIVE_PINS_H

#include "storage/archive.h"

void archive_pin(const char *data_dir, raft_index index); /* does nothing if there is no archive */

/* Sets `pin` in the files that pins stand for. Their `bytes` must be filled in. Removes the pins that are older than
 * limits.age_us, have lost their files, or alone take more than limits.bytes. */
void archive_mark_pinned(const struct archive *archive, struct archive_limits limits);

void archive_unpin(const char *data_dir, raft_index index); /* removes the pins up to this one */

#endif
