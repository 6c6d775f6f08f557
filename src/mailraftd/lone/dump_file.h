/* dump_file.h - replaces the file that `dbfilename` names, without losing a file that the node has not written.
 *
 * Record:    the file `dump` in the data folder describes the dump that the node wrote last. Its first line is that
 *            dump's fingerprint: the inode, the size, the second of its last change, and its last 8 bytes, which are
 *            the checksum of RDB. The dump's path follows, then a zero byte, and the dump's last log index as a u64.
 *            Any other dump is the user's, even a copy of the node's own. An imported dump is recorded with the
 *            inode 0, so it stays the user's. If it has no checksum, a hash of the file takes its place.
 * Order:     1. The new dump becomes durable as DATA_DIR.dump.tmp, and its record as `dump.new`.
 *            2. If the present dump is the user's, it gets a second name, which becomes durable.
 *            3. The new dump is renamed, and then its record.
 *            Both records count, so the node recognizes its dump after a crash at any point. A torn record costs only
 *            a needless second name.
 * Rights:    a new dump gets the owner, group, mode and ACL of the last one. A job may move that away, also while the
 *            node is stopped. So the file `dump.rights` in the data folder keeps them: the first three as u32,
 *            little-endian, the size of the ACL likewise, and the ACL as Linux gives it. A torn file is ignored.
 * Errors:    STORAGE_ERROR. The present dump then stays as it is.
 * Threads:   one at a time. */
#ifndef MAILRAFTD_DUMP_FILE_H
#define MAILRAFTD_DUMP_FILE_H

#include "base/disk.h"
#include "base/log.h"

#define DUMP_FINGERPRINT_MAX 96
#define DUMP_RIGHTS_MAX      4112

struct dump_file {
    const char *dir, *name, *data_dir; /* borrowed */
    char path[DISK_PATH_MAX];
    char found[DUMP_FINGERPRINT_MAX]; /* the fingerprint of the dump at the node's start; empty: there was none */
    uint8_t rights[DUMP_RIGHTS_MAX];  /* as in their file; zeros: none are known */
    bool has_saved_rights;
    bool may_chown; /* false: a seccomp filter would kill the process for it */
    int fd;         /* of the new dump; -1: none is being written */
};

/* Call this before the data are loaded, because it may fork. Borrows the texts. */
void dump_file_init(struct dump_file *file, const char *dir, const char *name, const char *data_dir);

/* Refuses a dump that is no regular file directly in `dir`, or that another program has written since the start. */
bool dump_file_check(const struct dump_file *file, struct mailraft_error *err);

void dump_file_note_rights(struct dump_file *file); /* of the present dump, unless dump_file_check() refuses it */

bool dump_file_begin(struct dump_file *file, struct mailraft_error *err);
bool dump_file_append(struct dump_file *file, const void *bytes, size_t size, struct mailraft_error *err);
bool dump_file_publish(struct dump_file *file, uint64_t index, struct log *log, struct mailraft_error *err);
void dump_file_end(struct dump_file *file); /* removes a new dump that was not published, also that of a crash */

int64_t dump_file_modified_us(const char *path);               /* by the wall clock; 0: there is no such file */
bool dump_file_is_own(const char *path, const char *data_dir); /* whether the folder's record describes it */
bool dump_file_is_from_mailraft(const char *path);             /* whether any node has written it, by its head */

uint64_t dump_file_index(const struct dump_file *file); /* of the last entry in the node's own dump; 0: not known */

bool dump_file_record_import(const char *path, const char *data_dir, struct mailraft_error *err);

/* Returns whether a dump has another size or checksum than the recorded one. False if either is missing. */
bool dump_file_was_replaced(const char *path, const char *data_dir);

/* Returns whether the recorded dump has disappeared, but only once for each dump. */
bool dump_file_note_loss(const char *path, const char *data_dir);

/* Writes the path that a folder's record names. Returns false if there is no record. */
bool dump_file_recorded_path(const char *data_dir, char path[DISK_PATH_MAX]);

#endif
