/* archive_pins.h - marks the entries that an operator may want to undo, so that the archive (archive.h) keeps them.
 *
 * A *pin* is the empty file history/pin-INDEX-SECONDS-BYTES, with the index of an entry, the date when it was made,
 * and the size of the data that the entry has removed. Version 1.0 neither writes nor reads the size.
 *
 * A pin stands for the newest snapshot before its entry, and the log from there until the entry is known to be
 * committed. So it also serves the earlier entries since that snapshot. But it may take too much room where they would
 * not, so there is a pin for each segment with such entries. Only the largest between two snapshots has its size.
 *
 * Room:      three pins come first: the newest that has at least half the size of the largest, then the largest, and
 *            then the newest. The others follow by size. They get half of the room that is left, so that the latest
 *            moments stay, too.
 * Order:     an entry is pinned before a later snapshot is published. Until then its files are in use, and a node that
 *            restarts applies it again.
 * Errors:    are ignored. Without its pin, an entry stays only as long as any other.
 * Threads:   any. */
#ifndef STORAGE_ARCHIVE_PINS_H
#define STORAGE_ARCHIVE_PINS_H

#include "base/cargo/snapshots.h"
#include "storage/archive.h"

/* Pins an entry if there is an archive. *last: this thread's last pin, which is not made again. */
void archive_pin(const char *data_dir, struct pin pin, raft_index *last);

/* Sets is_pinned in the files. Removes the pins that are older than age_us, or have lost their files. */
void archive_mark_pinned(const struct archive *archive, int64_t age_us);

/* Does the same, but also removes the pins that find no room. `bytes` of the retired files must be filled in.
 * disk_bytes: the archive's share of the disk. Returns how many bytes do not count against limits.bytes. */
uint64_t archive_limit_pins(const struct archive *archive, struct archive_limits limits, uint64_t disk_bytes);

/* Does what archive_mark_pinned() does, but also removes each pin that would not fit even if it were the only one. */
void archive_drop_oversized_pins(const struct archive *archive, struct archive_limits limits, uint64_t disk_bytes);

void archive_unpin_all(const char *data_dir);

#endif
