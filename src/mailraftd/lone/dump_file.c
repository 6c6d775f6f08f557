#include "mailraftd/lone/dump_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/line.h"
#include "base/trash.h"
#include "mailraftd/lone/daemon.h"
#include "rdb/rdb_writer.h"

/* These are appended to the path of the data folder. */
#define RECORD     "/dump"
#define NEW_RECORD "/dump.new"
#define LOSS       "/dump.gone" /* an empty file: the node has warned that the recorded dump is gone */
#define RIGHTS     "/dump.rights"
#define TEMPORARY  ".dump.tmp"

#define RECORD_MAX (DUMP_FINGERPRINT_MAX + DISK_PATH_MAX + sizeof(uint64_t))

#define ACL_NAME "system.posix_acl_access"

enum { OWNER_AT = 0, GROUP_AT = 4, MODE_AT = 8, ACL_SIZE_AT = 12, ACL_AT = 16 }; /* in the file of the rights */

static char *join(char path[DISK_PATH_MAX], const char *beginning, const char *end)
{
    if (snprintf(path, DISK_PATH_MAX, "%s%s", beginning, end) >= DISK_PATH_MAX)
        path[0] = '\0'; /* no file has such a path */
    return path;
}

/* ---- Whose a dump is ---- */

/* Reads what it can. After an error, or at the end of the file, the rest of the buffer is unchanged. */
static void read_at(const char *path, uint64_t offset, void *bytes, size_t size)
{
    struct mailraft_error ignored;
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    if (file != NULL)
        disk_read(file, offset, bytes, size, &size, &ignored);
    disk_close(file);
}

/* Writes a file's fingerprint as a line, or an empty text if it is no regular file. Returns it. */
static char *fingerprint_of(const char *path, char text[DUMP_FINGERPRINT_MAX])
{
    struct stat status;
    uint8_t checksum[8] = {0};
    text[0] = '\0';
    if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return text;
    if ((uint64_t)status.st_size >= sizeof checksum)
        read_at(path, (uint64_t)status.st_size - sizeof checksum, checksum, sizeof checksum);
    snprintf(text, DUMP_FINGERPRINT_MAX, "%ju %jd %jd %016" PRIx64 "\n", (uintmax_t)status.st_ino,
             (intmax_t)status.st_size, (intmax_t)status.st_mtime, bytes_get_u64(checksum));
    return text;
}

static bool is_recorded(const char *fingerprint, const char *data_dir, const char *record)
{
    char path[DISK_PATH_MAX], line[DUMP_FINGERPRINT_MAX] = "";
    read_at(join(path, data_dir, record), 0, line, strlen(fingerprint));
    return line[0] != '\0' && strcmp(line, fingerprint) == 0;
}

bool dump_file_is_own(const char *path, const char *data_dir)
{
    char fingerprint[DUMP_FINGERPRINT_MAX];
    fingerprint_of(path, fingerprint);
    return is_recorded(fingerprint, data_dir, RECORD) || is_recorded(fingerprint, data_dir, NEW_RECORD);
}

bool dump_file_recorded_path(const char *data_dir, char path[DISK_PATH_MAX])
{
    char text[RECORD_MAX] = "";
    read_at(join(path, data_dir, RECORD), 0, text, sizeof text - 1);
    const char *line_end = strchr(text, '\n');
    return join(path, line_end != NULL ? line_end + 1 : "", "")[0] != '\0';
}

int64_t dump_file_modified_us(const char *path)
{
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return 0;
    return status.st_mtime > 0 ? (int64_t)status.st_mtime * 1000000 + status.st_mtim.tv_nsec / 1000 : 1;
}

bool dump_file_is_from_mailraft(const char *path)
{
    char field[sizeof RDB_ORIGIN] = "";
    if (dump_file_modified_us(path) != 0)
        read_at(path, strlen("REDIS0010"), field, strlen(RDB_ORIGIN));
    return strcmp(field, RDB_ORIGIN) == 0;
}

/* ---- Whether a dump is the recorded one ---- */

/* text: has RECORD_MAX bytes, and begins with the fingerprint. */
static bool write_record(char *text, const char *dump, uint64_t index, const char *data_dir, const char *name,
                         struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    size_t size = strlen(strcat(text, dump)) + 1;
    bytes_put_u64((uint8_t *)text + size, index);
    unlink(join(path, data_dir, LOSS));
    struct disk_file *record = disk_open(join(path, data_dir, name), DISK_REPLACE, err);
    bool good = record != NULL && disk_write(record, 0, text, size + sizeof index, err) && disk_sync(record, err);
    disk_close(record);
    return good && disk_sync_folder(data_dir, err);
}

uint64_t dump_file_index(const struct dump_file *file)
{
    char path[DISK_PATH_MAX], fingerprint[DUMP_FINGERPRINT_MAX], text[RECORD_MAX + 1] = "";
    read_at(join(path, file->data_dir, RECORD), 0, text, RECORD_MAX - sizeof(uint64_t));
    return is_recorded(fingerprint_of(file->path, fingerprint), file->data_dir, RECORD)
               ? bytes_get_u64((const uint8_t *)text + strlen(text) + 1)
               : 0;
}

struct contents {
    uint64_t size, modified_s, checksum;
};

/* Reads a fingerprint. The size is 0 if there is none. */
static struct contents contents_in(char *text)
{
    struct contents contents;
    strtoull(text, &text, 10); /* the inode */
    contents.size = strtoull(text, &text, 10);
    contents.modified_s = strtoull(text, &text, 10);
    contents.checksum = strtoull(text, &text, 16);
    return contents;
}

static uint64_t hash_file(const char *path, uint64_t size)
{
    static uint8_t part[1024 * 1024];
    for (uint64_t offset = 0; offset < size; offset += sizeof part - sizeof(uint64_t)) {
        read_at(path, offset, part + sizeof(uint64_t), sizeof part - sizeof(uint64_t));
        bytes_put_u64(part, bytes_checksum(part, sizeof part)); /* each part is hashed with the hash of the last */
    }
    uint64_t hash = bytes_get_u64(part);
    memset(part, 0, sizeof part);
    return hash;
}

bool dump_file_record_import(const char *path, const char *data_dir, struct mailraft_error *err)
{
    char text[RECORD_MAX];
    struct contents dump = contents_in(fingerprint_of(path, text));
    snprintf(text, DUMP_FINGERPRINT_MAX, "0 %" PRIu64 " %" PRIu64 " %016" PRIx64 "\n", dump.size, dump.modified_s,
             dump.checksum != 0 ? dump.checksum : hash_file(path, dump.size));
    return dump.size == 0 || write_record(text, path, 0, data_dir, RECORD, err);
}

/* Redis writes the checksum 0 with `rdbchecksum no`. Such a dump is read, until the node has replaced it. */
bool dump_file_was_replaced(const char *path, const char *data_dir)
{
    char text[DUMP_FINGERPRINT_MAX], record[DISK_PATH_MAX];
    struct contents dump = contents_in(fingerprint_of(path, text));
    bool has_record = false;
    for (const char *const *name = (const char *[]){RECORD, NEW_RECORD, NULL}; *name != NULL; name++) {
        memset(text, 0, sizeof text);
        read_at(join(record, data_dir, *name), 0, text, sizeof text - 1);
        struct contents last = contents_in(text);
        has_record |= last.size != 0 && strcmp(*name, RECORD) == 0;
        if (last.size == dump.size &&
            (dump.checksum != 0 ? dump.checksum : hash_file(path, dump.size)) == last.checksum)
            return false;
    }
    return has_record && dump.size != 0;
}

bool dump_file_note_loss(const char *path, const char *data_dir)
{
    char recorded[DISK_PATH_MAX], mark[DISK_PATH_MAX];
    if (access(path, F_OK) == 0 || !dump_file_recorded_path(data_dir, recorded) ||
        strcmp(basename(recorded), basename(path)) != 0 || access(join(mark, data_dir, LOSS), F_OK) == 0)
        return false;
    struct mailraft_error ignored;
    disk_close(disk_open(mark, DISK_REPLACE, &ignored));
    return true;
}

/* Returns whether this process survives a call of fchown(). The seccomp filter of Debian's redis-server.service kills
 * the caller. A process cannot read its own filter, so a child tries the call. */
static bool survives_fchown(void)
{
    if (prctl(PR_GET_SECCOMP) == 0)
        return true;
    signal(SIGCHLD, SIG_DFL); /* our own parent may have ignored it, and then the exit status would be lost */
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0); /* its death must leave no core file */
        _exit(fchown(-1, (uid_t)-1, (gid_t)-1) == -1 ? 0 : 1);
    }
    return child > 0 && daemon_await(child) == 0;
}

void dump_file_init(struct dump_file *file, const char *dir, const char *name, const char *data_dir)
{
    char folder[DISK_PATH_MAX];
    *file =
        (struct dump_file){.dir = dir, .name = name, .data_dir = data_dir, .may_chown = survives_fchown(), .fd = -1};
    fingerprint_of(join(file->path, name[0] == '/' ? "" : join(folder, dir, "/"), name), file->found);
}

bool dump_file_check(const struct dump_file *file, struct mailraft_error *err)
{
    struct stat status;
    char fingerprint[DUMP_FINGERPRINT_MAX];
    bool exists = lstat(file->path, &status) == 0;
    if (!exists && errno != ENOENT)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't look at %s", file->path);
    if (strchr(file->name, '/') != NULL || (exists && !S_ISREG(status.st_mode)))
        return error_raise(err, &STORAGE_ERROR, "%s is not a regular file directly in dir", file->path);
    return !exists || strcmp(fingerprint_of(file->path, fingerprint), file->found) == 0 ||
           dump_file_is_own(file->path, file->data_dir) ||
           error_raise(err, &STORAGE_ERROR, "another program has changed %s. Move it away", file->path);
}

/* ---- Writing ---- */

void dump_file_end(struct dump_file *file)
{
    char temporary[DISK_PATH_MAX];
    if (file->fd >= 0)
        close(file->fd);
    file->fd = -1;
    unlink(join(temporary, file->data_dir, TEMPORARY));
}

bool dump_file_begin(struct dump_file *file, struct mailraft_error *err)
{
    char temporary[DISK_PATH_MAX];
    if (!dump_file_check(file, err))
        return false;
    file->fd = open(join(temporary, file->data_dir, TEMPORARY), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return file->fd >= 0 || error_raise_os(err, &STORAGE_ERROR, "Couldn't make %s", temporary);
}

/* Each part is synced, because one large sync at the end would delay those of the log. */
bool dump_file_append(struct dump_file *file, const void *bytes, size_t size, struct mailraft_error *err)
{
    ssize_t written = 0;
    for (size_t done = 0; done < size && written >= 0; done += (size_t)written) {
        written = TEMP_FAILURE_RETRY(write(file->fd, (const char *)bytes + done, size - done));
        if (written < 0 && trash_give_way())
            written = TEMP_FAILURE_RETRY(write(file->fd, (const char *)bytes + done, size - done));
    }
    return (written >= 0 && fdatasync(file->fd) == 0) ||
           error_raise_os(err, &STORAGE_ERROR, "Couldn't write %s" TEMPORARY, file->data_dir);
}

static size_t size_of(const uint8_t *rights)
{
    return ACL_AT + (size_t)bytes_get_u32(rights + ACL_SIZE_AT);
}

static void load_rights(struct dump_file *file, const char *path)
{
    struct stat status;
    read_at(path, 0, file->rights, DUMP_RIGHTS_MAX);
    if (stat(path, &status) != 0 || (size_t)status.st_size != size_of(file->rights) || status.st_size > DUMP_RIGHTS_MAX)
        memset(file->rights, 0, DUMP_RIGHTS_MAX);
}

void dump_file_note_rights(struct dump_file *file)
{
    char path[DISK_PATH_MAX];
    uint8_t rights[DUMP_RIGHTS_MAX] = {0};
    struct stat status;
    struct mailraft_error ignored;
    join(path, file->data_dir, RIGHTS);
    if (bytes_get_u32(file->rights + MODE_AT) == 0)
        load_rights(file, path);
    ssize_t acl_size = lgetxattr(file->path, ACL_NAME, rights + ACL_AT, sizeof rights - ACL_AT);
    if (lstat(file->path, &status) != 0 || !dump_file_check(file, &ignored))
        return;
    bytes_put_u32(rights + OWNER_AT, status.st_uid);
    bytes_put_u32(rights + GROUP_AT, status.st_gid);
    bytes_put_u32(rights + MODE_AT, status.st_mode);
    bytes_put_u32(rights + ACL_SIZE_AT, acl_size > 0 ? (uint32_t)acl_size : 0);
    if (file->has_saved_rights && memcmp(rights, file->rights, sizeof rights) == 0)
        return;
    memcpy(file->rights, rights, sizeof rights);
    struct disk_file *saved = disk_open(path, DISK_REPLACE, &ignored);
    file->has_saved_rights =
        saved != NULL && disk_write(saved, 0, rights, size_of(rights), &ignored) && disk_sync(saved, &ignored);
    disk_close(saved);
}

/* The new dump may have inherited an ACL from its folder, which the last one did not have. */
static bool copy_acl(const struct dump_file *file)
{
    size_t size = size_of(file->rights) - ACL_AT;
    return size > 0 ? fsetxattr(file->fd, ACL_NAME, file->rights + ACL_AT, size, 0) == 0
                    : fgetxattr(file->fd, ACL_NAME, NULL, 0) <= 0 || fremovexattr(file->fd, ACL_NAME) == 0;
}

/* Tries to give the new dump an owner and a group, and otherwise only the group. Sets errno if that fails, too. */
static bool change_owner(const struct dump_file *file, uid_t owner, gid_t group)
{
    errno = EPERM;
    return file->may_chown && (fchown(file->fd, owner, group) == 0 || fchown(file->fd, (uid_t)-1, group) == 0);
}

/* Only root can keep the owner, and only a member the group. With a mode such as 600 or 644, the group is no loss. With
 * another mode, the last dump stays. If that is gone, a dump that only its owner can read is better than none. */
static bool copy_rights(struct dump_file *file, struct log *log, struct mailraft_error *err)
{
    struct stat status;
    dump_file_note_rights(file);
    mode_t mode = bytes_get_u32(file->rights + MODE_AT);
    gid_t group = bytes_get_u32(file->rights + GROUP_AT);
    if (mode == 0)
        return true;
    bool needs_group = (mode & S_IRWXG) >> 3 != (mode & S_IRWXO);
    bool is_known = fstat(file->fd, &status) == 0; /* some file systems refuse even a change to the same value */
    bool has_group =
        change_owner(file, bytes_get_u32(file->rights + OWNER_AT), group) || (is_known && status.st_gid == group);
    if (!has_group && needs_group && dump_file_modified_us(file->path) == 0) {
        log_warn(log, "Only the owner can read the new dump, because the node cannot give it the last one's group");
        return true;
    }
    bool has_mode = is_known && status.st_mode == mode;
    return ((has_group || !needs_group) && copy_acl(file) && (has_mode || fchmod(file->fd, mode & 0777) == 0) &&
            fsync(file->fd) == 0) ||
           error_raise_os(err, &STORAGE_ERROR, "Couldn't keep the group and mode of %s", file->path);
}

/* Gives a dump of the user a second name. Some file systems have no links, and Linux allows none to another user's
 * file. Then the file is renamed, so there is no dump for a moment. */
static bool keep_users_dump(const struct dump_file *file, struct log *log, struct mailraft_error *err)
{
    char suffix[32], kept[DISK_PATH_MAX], shown[LINE_MAX_BYTES / 2];
    if (access(file->path, F_OK) != 0 ? errno == ENOENT : dump_file_is_own(file->path, file->data_dir))
        return true;
    for (unsigned number = 1;; number++) {
        snprintf(suffix, sizeof suffix, ".kept-%u", number);
        if (link(file->path, join(kept, file->path, suffix)) == 0 ||
            (errno != EEXIST && renameat2(AT_FDCWD, file->path, AT_FDCWD, kept, RENAME_NOREPLACE) == 0))
            break;
        if (errno != EEXIST)
            return error_raise_os(err, &STORAGE_ERROR, "Couldn't give %s a second name", file->path);
    }
    log_warn(log, "Kept a dump that this node has not written path=\"%s\"", line_escape(kept, shown, sizeof shown));
    return disk_sync_folder(file->dir, err);
}

bool dump_file_publish(struct dump_file *file, uint64_t index, struct log *log, struct mailraft_error *err)
{
    char temporary[DISK_PATH_MAX], new_record[DISK_PATH_MAX], record[DISK_PATH_MAX], present[DUMP_FINGERPRINT_MAX];
    join(temporary, file->data_dir, TEMPORARY);
    join(new_record, file->data_dir, NEW_RECORD);
    join(record, file->data_dir, RECORD);
    bool was_interrupted = is_recorded(fingerprint_of(file->path, present), file->data_dir, NEW_RECORD);
    if (was_interrupted && !disk_rename(new_record, record, err)) /* a crash has prevented this rename */
        return false;
    char text[RECORD_MAX];
    if (!copy_rights(file, log, err) ||
        !write_record(fingerprint_of(temporary, text), file->path, index, file->data_dir, NEW_RECORD, err) ||
        !dump_file_check(file, err) || !keep_users_dump(file, log, err))
        return false;
    /* disk_rename() would put the old dump into the trash, which truncates it even if a backup job has mounted it. */
    if (rename(temporary, file->path) != 0)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't rename %s to %s", temporary, file->path);
    file->found[0] = '\0';
    return disk_sync_folder(file->dir, err) && disk_rename(new_record, record, err);
}
