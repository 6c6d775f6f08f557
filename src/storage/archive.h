/* archive.h - keeps old snapshots and old segments of the log for a while, so that an operator can go back in time.
 *
 *     history/snapshot/    snapshots that a newer one has replaced
 *     history/log/         segments that the log does not need any more
 *     history/cut-short    an empty file: files have gone before their time, for lack of space
 *     history/gap          the index (u64) of the last snapshot that came from the leader
 *     history/pin-...      empty files that name entries to keep (archive_pins.h)
 *
 * Moments:   a snapshot and the log behind it hold every moment since (archive_reader.h). So does the log alone, as
 *            long as it has its first segment. The files in use count as the newest part of the archive.
 * Retiring:  a file is *retired* by a rename, so no byte is copied. It is removed instead if there is no such folder.
 *            The archivist syncs the new name soon after, so that no other thread has to wait for that.
 * Shrinking: the archivist (archivist.h) then takes the padding out of segments, and removes needless snapshots.
 * Trimming:  removes the oldest files. A snapshot goes before the segments behind it, which are useless without it.
 *            Pinned files stay while their pin does, so they may leave gaps.
 *            Padding and snapshots that are about to go do not count against the limits.
 * Room:      the archive takes at most half of the space that the log and the next snapshot leave.
 * Errors:    a file that cannot be removed stays, and is tried again later.
 * Threads:   any thread may retire or trim files. Other processes may read meanwhile. */
#ifndef STORAGE_ARCHIVE_H
#define STORAGE_ARCHIVE_H

#include "storage/segment.h"

#define ARCHIVE_NAME         "history"
#define ARCHIVE_MARGIN_BYTES (1024 * 1024) /* of the disk, which the archive leaves to the node's small files */

/* When trimming first saw the newest snapshot. On an idle node, each backup writes that snapshot again with a new date,
 * so by its date the files before it would never become old. */
struct first_sight {
    raft_index index;
    int64_t seen_us; /* clock_now_us() */
};

struct archive_limits {
    int64_t age_us; /* files that only hold older moments are removed; 0: there is no archive */
    uint64_t bytes; /* of all retired files */
    const struct machine_pins *machine_pins; /* for the file maker; see raft/settings.h */
    bool is_soft;                            /* the first three pins do not count against `bytes` */
    struct first_sight *first_sight;         /* the trimming thread's own; may be NULL */
};

/* Makes the folders if the limits ask for an archive. Returns whether they exist, and so need trimming. */
bool archive_prepare(const char *data_dir, struct archive_limits limits);

/* Takes a segment or a snapshot out of use. path: begins with data_dir. */
bool archive_retire(const char *data_dir, const char *path, struct mailraft_error *err);

/* Makes the names of the retired files durable. */
void archive_sync(const char *data_dir);

/* needed_bytes: how much free space the log and the next snapshot need. */
void archive_trim(const char *data_dir, struct archive_limits limits, uint64_t needed_bytes);
void archive_clear(const char *data_dir); /* removes all retired files, because they are not wanted any more */

/* Trims the archive if a write of this size would nearly fill the disk. Otherwise it costs one call of the disk. */
void archive_give_way(const char *data_dir, uint64_t write_bytes);

/* A segment is repacked into this file (repack.h). A crash may leave it behind. */
const char *archive_temporary_path(const char *data_dir, char path[DISK_PATH_MAX]);
void archive_remove_temporary(const char *data_dir);

/* Trimming makes the file cut-short. The archivist removes it when the archive has its full age again. */
void archive_note_cut_short(const char *data_dir, bool is_cut_short);
bool archive_was_cut_short(const char *data_dir);

void archive_note_gap(const char *data_dir, raft_index index); /* writes the file gap; 0 removes it */

/* ---- Finding files ---- */

struct archive_file {
    uint64_t number; /* of a segment, or the index of a snapshot */
    raft_term term;  /* of a snapshot; 0: it is a segment */
    bool is_retired; /* when it was listed */
    uint64_t bytes;  /* only archive_retired_bytes() fills this in */
    bool is_pinned;  /* only archive_pins.h fills this in */
};

struct archive_files {
    struct archive_file *list; /* the oldest first */
    size_t count;
};

struct archive {
    const char *data_dir; /* borrowed */
    struct archive_files snapshots, segments;
    struct entry_id committed; /* the caller may name an entry that is committed if the log has it; zeros: none */
};

/* Lists the retired files, and those in use. The caller calls archive_fini(), even after a failure. */
bool archive_list(struct archive *archive, const char *data_dir, struct mailraft_error *err);
void archive_fini(struct archive *archive);

/* Opens a file for reading, even if it was retired since it was listed. path: gets its present path. */
struct disk_file *archive_open(const struct archive *archive, struct archive_file file, char path[DISK_PATH_MAX],
                               struct mailraft_error *err);

/* Reads the head of a snapshot, without its file. The caller frees it (snapshot_fini), even after a failure. */
struct snapshot;
bool archive_read_head(const struct archive *archive, struct archive_file file, struct snapshot *head,
                       struct mailraft_error *err);

/* Returns the head of the first frame in the segment at this position, or zeros if it is not known. */
struct frame_head archive_first_head(const struct archive *archive, size_t position);

/* Returns whether segments are missing between the one at this position and the one before it. */
bool archive_lacks_predecessor(const struct archive *archive, size_t position);

/* Returns the last entry that trimming or a snapshot of the leader has left out of the log, or 0. */
raft_index archive_end_of_gaps(const struct archive *archive);

/* Returns whether later segments replace all that the segment at this position has behind the entry `index`. */
bool archive_is_passed(const struct archive *archive, size_t position, raft_index index);

/* Returns whether the oldest segment begins with the very first entry of the log. */
bool archive_has_first_entry(const struct archive *archive);

/* Removes a retired file. Returns whether it is gone. */
bool archive_remove(const struct archive *archive, struct archive_file file);

/* ---- Sizes ---- */

uint64_t archive_size_of(const struct archive *archive, struct archive_file file); /* 0: it is gone */

/* Returns the size of the retired ones among these files, and notes it in each. */
uint64_t archive_retired_bytes(const struct archive *archive, const struct archive_files *files);

/* Estimates from some of its blocks how many bytes of a segment hold neither entries nor heads. Returns 0 if that is
 * less than half of it, because then repacking is not worth the disk's work. */
uint64_t archive_padding(struct disk_file *segment);
uint64_t archive_repacked_size(const struct archive *archive, struct archive_file segment); /* without that padding */

#endif
