/* archive_reader.h - reads committed entries from the segments of an archive (archive.h), even while a node writes
 * them.
 *
 * Committed: an entry counts only if a later frame builds on it, and has a commit index that includes it (segment.h).
 *            Or it leads to the last entry of a snapshot, or to archive->committed. So entries that another leader has
 *            replaced, or may still replace, are never shown. Packed frames have no commit index.
 * Gaps:      the entries end if the next one is in no frame: the node has loaded the leader's snapshot instead, or a
 *            file is damaged or gone. A later snapshot may lead on from there.
 * Memory:    one frame, and the entries that are not known to be committed yet.
 * Threads:   the calling thread does all the work. It takes no lock, and changes nothing. */
#ifndef STORAGE_ARCHIVE_READER_H
#define STORAGE_ARCHIVE_READER_H

#include "storage/archive.h"

/* Calls `each` for the committed entries behind `base`, in order and without a gap, until it returns false. base: a
 * committed entry, or zeros for the beginning of the log. The entry is borrowed. Fails only if a segment exists and
 * cannot be opened. */
bool archive_read(const struct archive *archive, struct entry_id base, bool (*each)(void *context, struct entry *entry),
                  void *context, struct mailraft_error *err);

/* Looks for archive->committed among the entries after `base`. Sets *last_index to the index of the log's last entry,
 * committed or not, or to 0 if the log lacks the wanted one. Fails as archive_read() does. */
bool archive_find_committed(const struct archive *archive, struct entry_id base, raft_index *last_index,
                            struct mailraft_error *err);

/* Calls `each` for the valid frames of an open segment, in order, until it returns false. Head and entries are
 * borrowed.
 * Goes on behind a block that cannot be read, and fails at the end. */
bool archive_read_frames(struct disk_file *file, const struct segment_header *header,
                         bool (*each)(void *context, const struct frame_head *head, const struct batch *entries),
                         void *context, struct mailraft_error *err);

#endif
