/* dump_file.h - replaces the file that `dbfilename` names, or the copy among the append-only files (blocker.h), without
 * losing a file that the node has not written.
 *
 * Order:     1. The new file becomes durable under a temporary name, and its fingerprint in a slot (dump_record.h).
 *            2. If the present file is the user's, it gets a second name, which becomes durable.
 *            3. The new file is renamed, and then recorded.
 * Rights:    a new file gets the owner, group, mode and ACL of the last dump. A job may move that away, also while the
 *            node is stopped. So the file `dump.rights` in the data folder keeps them: the first three as u32,
 *            little-endian, the size of the ACL likewise, and the ACL as Linux gives it. A torn file is ignored.
 * Errors:    STORAGE_ERROR. The present file then stays as it is.
 * Threads:   one at a time. */
#ifndef MAILRAFTD_DUMP_FILE_H
#define MAILRAFTD_DUMP_FILE_H

#include "base/log.h"
#include "mailraftd/lone/dump_record.h"

#define DUMP_RIGHTS_MAX 4112

struct dump_file {
    const char *dir, *name, *data_dir; /* borrowed */
    char path[DISK_PATH_MAX];
    struct fingerprint found;        /* of the dump at the node's start */
    uint8_t rights[DUMP_RIGHTS_MAX]; /* as in their file; zeros: none are known */
    bool has_saved_rights;
    bool may_chown; /* false: a seccomp filter would kill the process for it */

    /* The file that is being written. */
    const char *copy; /* its path, borrowed; NULL: it is the dump */
    char temporary[DISK_PATH_MAX];
    int fd; /* -1: none is being written */
};

/* Call this before the data are loaded, because it may fork. Borrows the texts. */
void dump_file_init(struct dump_file *file, const char *dir, const char *name, const char *data_dir);

/* Refuses a dump that is no regular file directly in `dir`. */
bool dump_file_check(const struct dump_file *file, struct mailraft_error *err);

/* Notes the rights of the present dump, unless another program has put it there since the start. */
void dump_file_note_rights(struct dump_file *file);

void dump_file_choose(struct dump_file *file, const char *copy); /* what the next four calls work on; NULL: the dump */
bool dump_file_begin(struct dump_file *file, struct mailraft_error *err);
bool dump_file_append(struct dump_file *file, const void *bytes, size_t size, struct mailraft_error *err);
bool dump_file_publish(struct dump_file *file, uint64_t index, struct log *log, struct mailraft_error *err);
void dump_file_end(struct dump_file *file); /* removes a new file that was not published, also that of a crash */

/* Gives a file the second name PATH.kept-N, and writes that. Where a link is impossible, the file is renamed. */
bool dump_file_keep(const char *path, char kept[DISK_PATH_MAX], struct mailraft_error *err);

int64_t dump_file_modified_us(const char *path); /* by the wall clock; 0: there is no such file */

#endif
