/* recovery.h - reads the log when a process starts. Tells an interrupted write from damage, and makes what it accepts
 * durable. The terms segment, frame, torn and witness are explained in segment.h.
 *
 * Reading:   goes through all segments by number, and through each segment frame by frame. Where there is no valid
 *            frame, it goes on with the next sector. Every valid frame must be the next one of the log: it builds on
 *            the frame read before it, and begins where that one ends, or at the beginning of a later segment.
 * Beginning: the log may begin behind any entry that the newest snapshot holds. If the log ends before the snapshot's
 *            last entry, or has another entry at that index, its entries do not count. The log then goes on behind the
 *            snapshot (segment.h, "Beginning").
 * Remains:   everything unreadable after the newest frame counts as the remains of an interrupted write. Its entries
 *            were never reported as durable, so they are removed.
 * Damage:    if something is unreadable and a later frame builds on it, the log is damaged. Then it is refused with
 *            DAMAGED_ERROR, and nothing on the disk is changed. The same happens if a segment is missing whose entries
 *            no snapshot holds, if one has the wrong size, if both copies of its header are damaged, or if it is from
 *            another data folder or a newer version. It also happens if there are other files in the folder, and if
 *            frame numbers, indexes or terms are out of order. The message names the file, and says what the operator
 *            can do.
 * Changes:   nothing is changed before all segments have been read and accepted. Segments after that of the newest
 *            frame are removed, and so are files that were still being made, and old ones before a gap. Damaged copies
 *            of headers are written again. In the last segment, everything after the newest frame becomes zero. The
 *            newest frame itself is written again, because an earlier process may not have synced it. It can be read,
 *            but a power cut would erase it. Earlier frames need no such care, because each was durable before the next
 *            was written. The snapshot's name is synced for the same reason.
 *            If the disk is nearly full, the next segment is kept, provided that it is empty and undamaged.
 * Cost:      every byte is read once, and the newest entries a second time. The memory has to hold the largest frame
 *            and the newest entries.
 * Threads:   only the scribe's. */
#ifndef STORAGE_RECOVERY_H
#define STORAGE_RECOVERY_H

#include "base/letter.h"
#include "storage/segment.h"

/* The end of the log, where the next frame goes. */
struct tail {
    struct segment_header header; /* of the last segment */
    struct disk_file *file;       /* the last segment, open; the caller closes it */
    uint64_t offset;              /* in it, of the next frame */
    uint64_t frame_number;        /* of the newest frame; 0: none */
    bool has_next;      /* the empty segment after it was kept, because the disk is too full to make it again */
    struct terms terms; /* of the entries in the frames; the caller frees them */
};

struct recovery_settings {
    const char *data_dir;
    struct data_id data_id;           /* all segments must have the same */
    struct cluster_uuid cluster_uuid; /* the snapshot must be of this cluster; zeros: not known */
    size_t cache_bytes; /* how many bytes of the newest entries opened->tail may have; at least one entry is there */
    const struct snapshot *snapshot; /* the newest one; NULL: there is none */
    bool changes_nothing;            /* only reads the log, and leaves *tail alone */
};

/* Reads the log. Fills in the part of *opened about the log (terms, catalog, tail, configs, counts), which the caller
 * has zeroed. The caller frees it with storage_opened_free(), even after a failure, because a part may be filled in. */
bool recovery_run(const struct recovery_settings *settings, struct storage_opened *opened, struct tail *tail,
                  struct mailraft_error *err);

#endif
