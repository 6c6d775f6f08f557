#include "mailraftd/lone/dump_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/line.h"
#include "base/trash.h"
#include "mailraftd/lone/daemon.h"

/* These are appended to the path of the data folder. */
#define RIGHTS    "/dump.rights"
#define TEMPORARY ".dump.tmp"

#define ACL_NAME "system.posix_acl_access"

enum { OWNER_AT = 0, GROUP_AT = 4, MODE_AT = 8, ACL_SIZE_AT = 12, ACL_AT = 16 }; /* in the file of the rights */

static char *join(char path[DISK_PATH_MAX], const char *beginning, const char *end)
{
    if (snprintf(path, DISK_PATH_MAX, "%s%s", beginning, end) >= DISK_PATH_MAX)
        path[0] = '\0'; /* no file has such a path */
    return path;
}

int64_t dump_file_modified_us(const char *path)
{
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return 0;
    return status.st_mtime > 0 ? (int64_t)status.st_mtime * 1000000 + status.st_mtim.tv_nsec / 1000 : 1;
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
    file->found = fingerprint_of(join(file->path, name[0] == '/' ? "" : join(folder, dir, "/"), name));
}

bool dump_file_check(const struct dump_file *file, struct mailraft_error *err)
{
    struct stat status;
    bool exists = lstat(file->path, &status) == 0;
    if (!exists && errno != ENOENT)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't look at %s", file->path);
    return (strchr(file->name, '/') == NULL && (!exists || S_ISREG(status.st_mode))) ||
           error_raise(err, &STORAGE_ERROR, "%s is not a regular file directly in dir", file->path);
}

/* ---- Writing ---- */

/* The directory of the copy may be on another file system. Redis begins the names of its temporary files likewise. */
void dump_file_choose(struct dump_file *file, const char *copy)
{
    file->copy = copy;
    if (copy == NULL) {
        join(file->temporary, file->data_dir, TEMPORARY);
        return;
    }
    const char *slash = strrchr(copy, '/'), *name = slash != NULL ? slash + 1 : copy;
    snprintf(file->temporary, sizeof file->temporary, "%.*stemp-%s", (int)(name - copy), copy, name);
}

void dump_file_end(struct dump_file *file)
{
    if (file->fd >= 0)
        close(file->fd);
    file->fd = -1;
    unlink(file->temporary);
}

bool dump_file_begin(struct dump_file *file, struct mailraft_error *err)
{
    if (file->copy == NULL && !dump_file_check(file, err))
        return false;
    unlink(file->temporary); /* a restored archive may contain it */
    file->fd = open(file->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return file->fd >= 0 || error_raise_os(err, &STORAGE_ERROR, "Couldn't make %s", file->temporary);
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
           error_raise_os(err, &STORAGE_ERROR, "Couldn't write %s", file->temporary);
}

static size_t size_of(const uint8_t *rights)
{
    return ACL_AT + (size_t)bytes_get_u32(rights + ACL_SIZE_AT);
}

static void load_rights(struct dump_file *file, const char *path)
{
    struct mailraft_error ignored;
    size_t size = 0;
    struct disk_file *saved = disk_open(path, DISK_READ, &ignored);
    bool is_read = saved != NULL && disk_read(saved, 0, file->rights, DUMP_RIGHTS_MAX, &size, &ignored);
    disk_close(saved);
    if (!is_read || size != size_of(file->rights))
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
    bool is_known =
        fingerprints_match(fingerprint_of(file->path), file->found) || dump_record_is_own(file->path, file->data_dir);
    if (!is_known || lstat(file->path, &status) != 0 || !dump_file_check(file, &ignored))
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

/* Some file systems have no links, and Linux allows none to another user's file. */
bool dump_file_keep(const char *path, char kept[DISK_PATH_MAX], struct mailraft_error *err)
{
    char suffix[32];
    for (unsigned number = 1;; number++) {
        snprintf(suffix, sizeof suffix, ".kept-%u", number);
        if (link(path, join(kept, path, suffix)) == 0 ||
            (errno != EEXIST && renameat2(AT_FDCWD, path, AT_FDCWD, kept, RENAME_NOREPLACE) == 0))
            return true;
        if (errno != EEXIST)
            return error_raise_os(err, &STORAGE_ERROR, "Couldn't give %s a second name", path);
    }
}

/* Takes steps 2 and 3, except for the record. */
static bool replace(const struct dump_file *file, const char *path, bool is_own, struct log *log,
                    struct mailraft_error *err)
{
    char copied[DISK_PATH_MAX], kept[DISK_PATH_MAX], shown[LINE_MAX_BYTES / 2];
    const char *folder = dirname(join(copied, path, ""));
    if (access(path, F_OK) != 0 ? errno != ENOENT : !is_own) {
        if (!dump_file_keep(path, kept, err) || !disk_sync_folder(folder, err))
            return false;
        log_warn(log, "Kept a dump that this node has not written path=\"%s\"", line_escape(kept, shown, sizeof shown));
    }
    /* disk_rename() would put the old file into the trash, which truncates it even if a backup job has mounted it. */
    if (rename(file->temporary, path) != 0)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't rename %s to %s", file->temporary, path);
    return disk_sync_folder(folder, err);
}

static bool publish_dump(struct dump_file *file, uint64_t index, struct log *log, struct mailraft_error *err)
{
    struct fingerprint written = fingerprint_of(file->temporary);
    if (!dump_record_fill(SLOT_NEW_DUMP, written, file->data_dir, err) || !dump_file_check(file, err) ||
        !replace(file, file->path, dump_record_is_own(file->path, file->data_dir), log, err))
        return false;
    file->found = (struct fingerprint){0};
    return dump_record_write(file->path, written, index, file->data_dir, err) &&
           dump_record_fill(SLOT_NEW_DUMP, (struct fingerprint){0}, file->data_dir, err);
}

/* The present copy is recorded first, because after a crash its fingerprint may be only in the slot of the new one. */
static bool publish_copy(const struct dump_file *file, struct log *log, struct mailraft_error *err)
{
    struct fingerprint written = fingerprint_of(file->temporary);
    bool is_own = !dump_record_is_copy_foreign(file->copy, file->data_dir);
    return (!is_own || dump_record_fill(SLOT_COPY, fingerprint_of(file->copy), file->data_dir, err)) &&
           dump_record_fill(SLOT_NEW_COPY, written, file->data_dir, err) &&
           replace(file, file->copy, is_own, log, err) && dump_record_fill(SLOT_COPY, written, file->data_dir, err);
}

bool dump_file_publish(struct dump_file *file, uint64_t index, struct log *log, struct mailraft_error *err)
{
    dump_record_adopt(file->path, file->data_dir);
    return copy_rights(file, log, err) &&
           (file->copy != NULL ? publish_copy(file, log, err) : publish_dump(file, index, log, err));
}
