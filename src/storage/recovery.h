/* recovery.h - reads the log when a process starts. Tells an interrupted write from damage, and makes what it accepts
 * durable. The terms segment, frame, torn, witness and seal are explained in segment.h.
 *
 * Reading:   goes through all segments by number, and through each segment frame by frame. Where there is no valid
 *            frame, it goes on with the next sector. Without damage, each frame builds on the frame read before it,
 *            and begins where that one ends, or at the beginning of a later segment.
 * Beginning: the log may begin behind any entry that the newest snapshot holds. If the log ends before the snapshot's
 *            last entry, or has another entry at that index, its entries do not count. The log then goes on behind the
 *            snapshot (segment.h, "Beginning").
 * Remains:   everything unreadable after the newest frame counts as the remains of an interrupted write. Its entries
 *            were never reported as durable, so they are removed.
 * Mark:      if the end mark (end_mark.h) names a later frame than the newest one, the end of the log is lost. That
 *            costs nothing if the lost frames were witnesses. Otherwise the node owes what a final mark names, and has
 *            an unbounded debt with any other mark. A final mark also shows that nothing is lost behind its frame.
 *            With a mark, a segment whose headers are both garbled counts as cut to nothing. So does a log without
 *            any file.
 * Damage:    if something is unreadable and a later frame builds on it, the log has a *hole*. A segment of the
 *            wrong size, or a snapshot that is not whole, is damaged, too. A log of packed frames is refused then, with
 *            DAMAGED_ERROR, and nothing on the disk is changed. The message names the file, and says what the operator
 *            can do.
 * Healing:   a log with an aligned segment is opened in spite of such damage. If the snapshot holds the entries of a
 *            hole, or a later frame has replaced them, nothing is lost. Otherwise the log ends before the hole. The
 *            frames behind it are the remnant (base/cargo/remnant.h), and the last entry that the node had is its debt
 *            (raft/repair/healing.h). The debt is unbounded if the end of the log may be missing. Segments behind one
 *            that lacks its seal never had a frame, so damage to them costs nothing. A node that has a debt but no
 *            other member is refused. Only damage that the mark shows is overwritten, so the next start finds the same
 *            debt.
 * Refused:   a log without a mark is refused if both copies of a header are garbled, or if it has no file. Every log is
 *            refused if a segment is from another data folder or a newer version. So it is if there are other files in
 *            the folder, and if frame numbers, indexes or terms are out of order.
 * Changes:   nothing is changed before all segments have been read and accepted. Segments after that of the newest
 *            frame are removed, and so are files that were still being made, and old ones before a gap. Damaged copies
 *            of headers are written again. In the last segment, everything after the newest frame becomes zero. If the
 *            disk is nearly full, the next segment is kept, provided that it is empty and undamaged.
 * Durable:   an earlier process may not have synced the newest frame, or its sync may have failed. Such a frame can be
 *            read, but a power cut would erase it. So a packed one is written again. An aligned one is not, because a
 *            power cut may garble it then. Instead, each segment is synced and evicted from the kernel's cache before
 *            it is read. The snapshot's name is synced, too.
 * Cost:      every byte is read once, and the newest entries a second time. The memory has to hold the largest frame
 *            and the newest entries.
 * Threads:   only the scribe's. */
#ifndef STORAGE_RECOVERY_H
#define STORAGE_RECOVERY_H

#include "base/letter.h"
#include "storage/end_mark.h"
#include "storage/segment.h"

/* The end of the log, where the next frame goes. */
struct tail {
    struct segment_header header; /* of the last segment */
    struct disk_file *file;       /* the last segment, open; the caller closes it */
    uint64_t offset;              /* in it, of the next frame */
    uint64_t frame_number;        /* of the newest frame; 0: none */
    struct end_mark mark;         /* as the start has found it; new frames get higher numbers than it names */
    bool has_next;      /* the empty segment after it was kept, because the disk is too full to make it again */
    bool has_entries;   /* the last segment has entries, even replaced or unreadable ones, and not only witnesses */
    struct terms terms; /* of the entries in the frames; the caller frees them */
    struct log_standing standing;
};

/* Knows whether other members could heal this node. All zeros: that is not known, and a debt is refused. */
struct healers {
    /* config: the newest CONFIG entry that is readable; NULL: there is none. */
    bool (*exist)(const void *context, const struct entry *config);
    const void *context;
};

struct recovery_settings {
    const char *data_dir;
    struct data_id data_id;           /* all segments must have the same */
    struct cluster_uuid cluster_uuid; /* the snapshot must be of this cluster; zeros: not known */
    size_t cache_bytes; /* how many bytes of the newest entries opened->tail may have; at least one entry is there */
    const struct snapshot *snapshot;  /* the newest one; NULL: there is none */
    bool changes_nothing;             /* only reads the log, and leaves *tail alone */
    struct entry_id damaged_snapshot; /* the newest one is left out, and opened->damage says why; zeros: it is not */
    struct healers healers;
};

/* Returns the last entry that a node may have promised to keep: that of its log, or its debt. */
struct entry_id recovery_owed(const struct terms *terms, const struct log_standing *standing);

/* Reads and checks the newest snapshot. Sets opened->snapshot, and the two fields of *settings about it. */
bool recovery_find_snapshot(struct recovery_settings *settings, struct storage_opened *opened,
                            struct mailraft_error *err);

/* Reads the log. Fills in the part of *opened about the log (from `terms` on), which the caller has zeroed.
 * It reads opened->ballot and opened->standing.has_others. The caller frees *opened with storage_opened_free(), even
 * after a failure, because a part may be filled in. */
bool recovery_run(const struct recovery_settings *settings, struct storage_opened *opened, struct tail *tail,
                  struct mailraft_error *err);

#endif
