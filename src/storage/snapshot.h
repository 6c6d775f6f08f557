/* snapshot.h - the format of the files that hold snapshots, byte by byte.
 *
 * A snapshot is the state machine's state after a certain entry of the log, and all that Raft must know of the log up
 * to there. So the entries up to this one can go. A snapshot is complete in itself: a copy of its file is a backup.
 *
 * File:      DATA_DIR/snapshot/INDEX-TERM.snap, such as 0000000000012345-7.snap. The index has 16 digits, so the newest
 *            file is the last one by name. A file gets its name when it is complete and synced. Before that, its name
 *            ends with .tmp. A damaged one is *set aside*: .damaged is added to its name, so that an older snapshot
 *            can take its place. It stays until one is as new, because its name says what the node once had.
 *
 * All numbers are little-endian. The file begins with a head:
 *
 *                 0  u32  magic: the bytes "SNAP"
 *                 4  u32  version: 1
 *                 8  16   the cluster's uuid
 *                24  u64  index of the last entry that the snapshot holds
 *                32  u64  term of that entry
 *                40  i64  the cluster's time of that entry, in microseconds since 1970
 *                48  i64  how far the wall clock was ahead of the cluster's time, in microseconds
 *                56  i64  when the snapshot was begun, by the wall clock, in microseconds since 1970
 *                64  u32  length of the CONFIG entry, plus that of the recent terms
 *                68  u32  how many recent terms follow that entry: at most 64. Versions before 1.5 skip them
 *                72       the newest CONFIG entry up to that entry, as it was logged (base/cargo/entry.h).
 *                         It was committed
 *                    24   for each recent term: the term, and the index and time of its first entry
 *                    u64  XXH3-64 of all bytes before it
 *
 * Portions follow, as the state machine has written them (mailraft/machine.h):
 *
 *                 0  u32  length of the portion in bytes
 *                 4  u32  1: it is the last one, and ends the file; otherwise 0
 *                 8       the portion
 *                    u64  XXH3-64 of the previous portion's checksum (8 bytes; 0 for the first portion), and of this
 *                         portion from its length on. So a missing or misplaced portion is noticed
 *
 * Errors:    STORAGE_ERROR or FULL_ERROR for the disk. DAMAGED_ERROR for a file that is not as it was written. The
 *            messages name the file.
 * Threads:   one at a time may use a writer or a reader. */
#ifndef STORAGE_SNAPSHOT_H
#define STORAGE_SNAPSHOT_H

#include "base/buffer.h"
#include "base/disk.h"
#include "base/letter.h"
#include "storage/segment.h"

/* A snapshot that is being written has this name, followed by .tmp. A node removes such a file when it starts. */
#define SNAPSHOT_WRITING "writing"

/* Both write a path to `path`, which has room for DISK_PATH_MAX bytes, and return it. */
const char *snapshot_folder(const char *data_dir, char *path);
const char *snapshot_path(const char *data_dir, raft_index index, raft_term term, char *path);

/* Reads index and term from the name of a file (without the folder). Returns false if no snapshot has such a name. */
bool snapshot_name_read(const char *name, raft_index *index, raft_term *term);

/* Opens the newest snapshot, and reads its head into *snapshot, which the caller frees (snapshot_fini). Its index is 0
 * if there is none. */
bool snapshot_find(const char *data_dir, struct snapshot *snapshot, struct mailraft_error *err);

/* Does the same, but also checks the whole file. If it fails because the file is damaged or has an unreadable block,
 * *damaged is the last entry that the file's name claims. Otherwise *damaged is zeros. */
bool snapshot_find_whole(const char *data_dir, struct snapshot *snapshot, struct entry_id *damaged,
                         struct mailraft_error *err);

/* Sets a damaged snapshot aside. The caller syncs the folder. */
bool snapshot_set_aside(const char *data_dir, struct entry_id id, struct mailraft_error *err);

/* Finds the last entry of the newest snapshot that was set aside; zeros: there is none. */
bool snapshot_find_set_aside(const char *data_dir, struct entry_id *newest, struct mailraft_error *err);

/* Syncs a complete file, which has the name `temporary`, gives it its final name, and retires all older snapshots.
 * Fails if a newer snapshot exists, because that one may hold acknowledged entries that are gone from the log. */
bool snapshot_publish(const char *data_dir, const char *temporary, raft_index index, raft_term term,
                      struct mailraft_error *err);

/* ---- Writing ---- */

/* Returns the present size of the snapshot that this node is writing; 0: there is none. */
uint64_t snapshot_written_bytes(const char *data_dir);

/* A stream that takes a snapshot in place of a file. */
struct snapshot_sink {
    bool (*write)(void *context, const void *bytes, size_t size, struct mailraft_error *err);
    void *context;
};

struct snapshot_writer {
    struct snapshot_sink sink; /* zeros: there is none */
    struct disk_file *file;    /* NULL: the writer is closed, or has a sink */
    uint64_t size;             /* of what was written */
    uint64_t synced;           /* how much of it is durable */
    uint64_t checksum;         /* the last one */
    bool rests;                /* the caller may set this at any time, to sync a fast disk after each 256 KiB */
    int64_t fastest_sync_us;
    struct mailraft_buffer buffer;
};

/* Makes a file with this head. After a failure, the writer is closed. */
bool snapshot_writer_open(struct snapshot_writer *writer, const char *path, const struct snapshot *snapshot,
                          struct mailraft_error *err);
bool snapshot_writer_open_sink(struct snapshot_writer *writer, struct snapshot_sink sink,
                               const struct snapshot *snapshot, struct mailraft_error *err);
/* Adds a portion. Syncs after each mebibyte, because the scribe syncs the log at the same time, and might otherwise
 * have to wait until the disk has stored the whole snapshot. */
bool snapshot_writer_add(struct snapshot_writer *writer, const struct mailraft_buffer *portion, bool last,
                         struct mailraft_error *err);
void snapshot_writer_close(struct snapshot_writer *writer); /* harmless if it is closed, or all zeros */

/* ---- Reading ---- */

/* Advice for the operator if the damaged file is in the node's own data folder. */
#define SNAPSHOT_ADVICE "; " DATA_DIR_ADVICE

/* A snapshot outside of a data folder: a file, or a stream such as a pipe. */
struct snapshot_source {
    const char *path; /* of a stream: its name in messages */
    /* Reads the stream's next bytes. *got is less than size only at its end. NULL: the source is a file. */
    bool (*read)(void *context, void *bytes, size_t size, size_t *got, struct mailraft_error *err);
    void *context;
};

struct snapshot_reader {
    char path[DISK_PATH_MAX];
    const char *advice;
    struct disk_file *file;               /* NULL: the reader is closed, or has a stream */
    const struct snapshot_source *stream; /* borrowed; NULL: none */
    uint64_t size, offset;                /* of the file, or 0 for a stream; of the next portion */
    uint64_t checksum;                    /* the last one */
    bool is_newer;                        /* opening failed because a newer mailraft wrote the file */
    struct mailraft_buffer buffer;
};

/* Reads the recent terms from the first bytes of a file. Returns false if those hold no whole and intact head. */
bool snapshot_peek_terms(const struct mailraft_buffer *first_part, struct recent_terms *terms);

/* Reads the head of a file into *snapshot, which the caller frees (snapshot_fini). Takes over `file`, and uses `path`
 * only in messages. If `file` is NULL, opens `path` instead. After a failure, the reader is closed. `advice` is
 * appended to messages about damage, and is SNAPSHOT_ADVICE or "". */
bool snapshot_reader_open(struct snapshot_reader *reader, struct disk_file *file, const char *path, const char *advice,
                          struct snapshot *snapshot, struct mailraft_error *err);

/* Does the same for a source, which the reader borrows. */
bool snapshot_reader_open_source(struct snapshot_reader *reader, const struct snapshot_source *source,
                                 struct snapshot *snapshot, struct mailraft_error *err);

/* Reads the next portion. Its bytes are valid until the next call. */
bool snapshot_reader_next(struct snapshot_reader *reader, const uint8_t **bytes, size_t *size, bool *last,
                          struct mailraft_error *err);
bool snapshot_reader_check(struct snapshot_reader *reader, struct mailraft_error *err); /* reads all portions */
void snapshot_reader_leave(struct snapshot_reader *reader, struct snapshot *snapshot);  /* hands over the open file */
void snapshot_reader_close(struct snapshot_reader *reader); /* harmless if it is closed, or all zeros */

#endif
