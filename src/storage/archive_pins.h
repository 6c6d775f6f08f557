/* archive_pins.h - marks the entries that an operator may want to undo, so that the archive (archive.h) keeps them.
 *
 * A *pin* is the empty file history/pin-INDEX-SECONDS, with the index of an entry, and the date when it was made. It
 * stands for the newest snapshot before that entry, and the log from there until the entry is known to be committed.
 * So a pin also serves the earlier entries since that snapshot. But it may take too much room where they would not, so
 * there is a pin for each segment with such entries.
 *
 * Order:     an entry is pinned before a later snapshot is published. Until then its files are in use, and a node that
 *            restarts applies it again.
 * Errors:    are ignored. Without its pin, an entry stays only as long as any other.
 * Threads:   any. */
#ifndef STORAGE_ARCHIVE_PINS_H
#define STORAGE_ARCHIVE_PINS_H

#include "storage/archive.h"

/* Pins an entry if there is an archive. *last: this thread's last pin, which is not made again. */
void archive_pin(const char *data_dir, raft_index index, raft_index *last);

/* Sets `pin` in the files. Removes the pins that are older than age_us, have lost their files, or alone take more than
 * bytes_max. For such a limit, `bytes` of the retired files must be filled in. */
void archive_mark_pinned(const struct archive *archive, int64_t age_us, uint64_t bytes_max);

void archive_unpin(const char *data_dir, raft_index index); /* removes the pins up to this one */

#endif
