/* dump_record.h - tells the RDB files of a standalone node from those that somebody else has put in their place.
 *
 * A *fingerprint* is a line with a file's inode, size, time of modification in seconds, and last 8 bytes, which are the
 * checksum of RDB. Only the size and the checksum identify a file, so copying the directory changes nothing.
 *
 * Record:    the file `dump` in the data directory has the fingerprint of the node's dump, then the dump's path, a zero
 *            byte, and two u64: the dump's last log index, and the inode of the identity file, which shows whether the
 *            directory was copied. A dump with the inode 0 belongs to the user, usually because it was imported. If it
 *            has no checksum, a hash of the file takes its place. The size 0 means that there was no dump yet.
 * Slots:     the file `dump.new` has further fingerprints, each padded with zeros to 96 bytes (enum dump_slot). The
 *            node fills a slot before the file can appear, so it recognizes that file after a crash at any point.
 * SYNC:      redis-cli --rdb may replace the dump with a file that the node has sent. The node adopts such a file if it
 *            appears while the same process runs. After that, the same file is a backup that somebody has restored.
 * Errors:    STORAGE_ERROR.
 * Threads:   one at a time, but another one may call dump_record_note_sent(). */
#ifndef MAILRAFTD_DUMP_RECORD_H
#define MAILRAFTD_DUMP_RECORD_H

#include "base/disk.h"

struct fingerprint {
    uint64_t inode, size, time, checksum; /* all zeros: there is no regular file */
};

enum dump_slot {
    SLOT_NEW_DUMP,
    SLOT_NEW_COPY, /* the copy among the append-only files (blocker.h) */
    SLOT_COPY,
    SLOT_SENT, /* the first of those for SYNC. Their time is that of the transfer's end, in microseconds */
    SLOT_COUNT = SLOT_SENT + 16
};

enum dump_origin {
    DUMP_OWN,     /* the node has written it, or will adopt it */
    DUMP_FOREIGN, /* the user has replaced the recorded dump with it */
    DUMP_OTHER    /* it is missing, imported or incomplete, or there is no record to compare it with */
};

struct fingerprint fingerprint_of(const char *path);
bool fingerprints_match(struct fingerprint one, struct fingerprint other); /* false if there is no file */
bool dump_is_from_mailraft(const char *path);                              /* any node, by the file's head */

/* ---- Before the node starts ---- */

enum dump_origin dump_record_origin(const char *dump, const char *data_dir);
bool dump_record_is_copy_foreign(const char *copy, const char *data_dir);

/* These return whether the file may have been restored although it is not foreign. A chown looks the same. */
bool dump_record_was_put_back(const char *dump, const char *data_dir);
bool dump_record_was_copy_put_back(const char *copy, const char *data_dir);

/* Writes the path that the record names. Returns false if there is none. */
bool dump_record_path(const char *data_dir, char path[DISK_PATH_MAX]);

/* ---- While the data directory is locked ---- */

/* Creates or updates the record at a start, and forgets what an earlier process has sent. Ignores failures. */
void dump_record_open(const char *dump, const char *copy, const char *data_dir);

/* Records the dump as the node's own if a slot has its fingerprint. Ignores failures. */
void dump_record_adopt(const char *dump, const char *data_dir);

void dump_record_disown(const char *dump, const char *data_dir); /* records it as the user's; ignores failures */
void dump_record_close(const char *dump, const char *data_dir);  /* adopts, and forgets what this process has sent */

bool dump_record_write(const char *dump, struct fingerprint fingerprint, uint64_t index, const char *data_dir,
                       struct mailraft_error *err);
bool dump_record_fill(enum dump_slot slot, struct fingerprint fingerprint, const char *data_dir,
                      struct mailraft_error *err);
void dump_record_note_sent(const char *data_dir, uint64_t size, uint64_t checksum); /* ignores failures */

bool dump_record_is_own(const char *dump, const char *data_dir);
uint64_t dump_record_index(const char *dump, const char *data_dir); /* of the last entry in the dump; 0: not known */

/* Returns whether the recorded dump has disappeared, but only once for each dump. */
bool dump_record_note_loss(const char *dump, const char *data_dir);

#endif
