#include "mailraftd/lone/blocker.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <linux/magic.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "mailraftd/lone/dump_file.h"

#define SIGNATURE "# mailraft has the data of this directory."

/* Redis parses the manifest even with `appendonly no`, so that must be valid. It names a file that is missing. */
static const char TEXT[] = SIGNATURE "\nfile mailraft-has-the-data.See-Back-to-Redis-in-its-manual seq 1 type b\n";

bool blocker_is_at(const char *path)
{
    char head[sizeof SIGNATURE] = "";
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool is_blocker = fd >= 0 && read(fd, head, strlen(SIGNATURE)) > 0 && strcmp(head, SIGNATURE) == 0;
    if (fd >= 0)
        close(fd);
    return is_blocker;
}

bool blocker_hides_original(const char *path)
{
    char original[DISK_PATH_MAX + sizeof BLOCKER_ORIGINAL];
    snprintf(original, sizeof original, "%s" BLOCKER_ORIGINAL, path);
    return access(original, F_OK) == 0;
}

/* These deny a lease unless their server has delegated the file, even if nobody has it open. */
static bool is_on_nfs_or_smb(int fd)
{
    struct statfs system;
    uint32_t type = fstatfs(fd, &system) == 0 ? (uint32_t)system.f_type : 0;
    return type == NFS_SUPER_MAGIC || type == CIFS_SUPER_MAGIC || type == SMB2_SUPER_MAGIC;
}

/* The kernel denies a read lease on a file that is open for writing. SIGURG is ignored if a writer comes meanwhile. */
bool blocker_finds_writer(const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool has_writer = !is_on_nfs_or_smb(fd) && fcntl(fd, F_SETSIG, SIGURG) == 0 &&
                      fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    if (fd >= 0)
        close(fd);
    return has_writer;
}

/* ---- Renaming the originals ---- */

/* Patterns for what follows the appendfilename. The empty one is for a single file that Redis 7 has moved here. */
#define PARTS    "?(.+([0-9]).@(base.rdb|base.aof|incr.aof))"
#define OUTDATED "@(@(" PARTS "|.manifest)" BLOCKER_ORIGINAL "|" BLOCKER_COPY ")" /* at a second switch */

static bool has_ending(const char *name, const char *append_file, const char *pattern)
{
    return strncmp(name, append_file, strlen(append_file)) == 0 &&
           fnmatch(pattern, name + strlen(append_file), FNM_EXTMATCH) == 0;
}

bool blocker_is_part(const char *name, const char *append_file)
{
    return has_ending(name, append_file, PARTS);
}

static bool rename_to_kept(const char *path, struct mailraft_error *err)
{
    char kept[DISK_PATH_MAX];
    return dump_file_keep(path, kept, err) &&
           (unlink(path) == 0 || errno == ENOENT || error_raise_os(err, &STORAGE_ERROR, "Couldn't rename %s", path));
}

static bool rename_to_original(const char *path, struct mailraft_error *err)
{
    char original[DISK_PATH_MAX + sizeof BLOCKER_ORIGINAL];
    snprintf(original, sizeof original, "%s" BLOCKER_ORIGINAL, path);
    return (!blocker_hides_original(path) || rename_to_kept(original, err)) &&
           (rename(path, original) == 0 ||
            error_raise_os(err, &STORAGE_ERROR, "Couldn't rename %s to %s", path, original));
}

/* Renames the files next to a manifest that have its appendfilename, and an ending that matches the pattern. */
static bool rename_all(const char *manifest, const char *pattern,
                       bool (*rename_one)(const char *path, struct mailraft_error *err), struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX], path[2 * DISK_PATH_MAX];
    struct disk_names names;
    snprintf(folder, sizeof folder, "%s", manifest);
    *strrchr(folder, '.') = '\0';
    char *append_file = strrchr(folder, '/');
    *append_file++ = '\0';
    if (!disk_list(folder, &names, err))
        return false;
    bool good = true;
    for (size_t i = 0; good && i < names.count; i++) {
        snprintf(path, sizeof path, "%s/%s", folder, names.names[i]);
        good = !has_ending(names.names[i], append_file, pattern) || rename_one(path, err);
    }
    disk_names_free(&names);
    return good && disk_sync_folder(folder, err);
}

/* ---- Placing ---- */

/* The blocker is complete before it gets its name, so that a crash leaves no file that looks like the user's. */
static bool place(const char *path, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX], temporary[DISK_PATH_MAX + sizeof ".tmp"];
    if (blocker_is_at(path))
        return true;
    snprintf(folder, sizeof folder, "%s", path);
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    const char *parent = dirname(folder);
    if (mkdir(parent, 0755) != 0 && errno != EEXIST)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't create %s", parent);
    struct disk_file *file = disk_open(temporary, DISK_REPLACE, err);
    bool good = file != NULL && disk_write(file, 0, TEXT, strlen(TEXT), err) && disk_sync(file, err);
    disk_close(file);
    chmod(temporary, 0644); /* Redis may run as another user */
    good = good && (access(path, F_OK) != 0 || rename_to_original(path, err));
    if (good && rename(temporary, path) != 0)
        good = error_raise_os(err, &STORAGE_ERROR, "Couldn't create %s", path);
    unlink(temporary);
    return good && disk_sync_folder(parent, err);
}

/* In this order, the next call can continue after a crash. */
bool blocker_place(const char *manifest, const char *single_file, struct mailraft_error *err)
{
    bool is_switch = access(manifest, F_OK) == 0 && !blocker_is_at(manifest);
    return (!is_switch || rename_all(manifest, OUTDATED, rename_to_kept, err)) && place(manifest, err) &&
           place(single_file, err) && rename_all(manifest, PARTS, rename_to_original, err);
}
