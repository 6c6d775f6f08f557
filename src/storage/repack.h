/* repack.h - rewrites a retired segment (archive.h) without its padding, its witnesses and its unused end.
 *
 * Format:    the result is an ordinary segment of version 3 (segment.h), with the same name and salt. Frames that
 *            follow one another are merged into one, which has the highest commit index of them. So archive_read()
 *            shows the same entries as before, also in an older program. A frame that was torn or damaged is left out.
 * Order:     the result is written under a temporary name and synced, and then replaces the segment by a rename. So a
 *            crash leaves one of the two, whole. A process that has the segment open goes on reading the old file.
 * Room:      the work is given up before it would nearly fill the disk.
 * Threads:   only one may repack the segments of a data folder. */
#ifndef STORAGE_REPACK_H
#define STORAGE_REPACK_H

#include "storage/archive.h"

/* Repacks a retired segment, unless it has little padding, is gone, or has no valid header. Gives up as soon as
 * is_interrupted(context) returns true, which it must do from then on. The temporary file is left to the next start in
 * that case. After any failure, the segment is as it was. */
bool repack_segment(const struct archive *archive, struct archive_file segment, bool (*is_interrupted)(void *context),
                    void *context, struct mailraft_error *err);

#endif
