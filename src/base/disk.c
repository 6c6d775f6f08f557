#include "base/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/trash.h"

/* Only the node's own user may read what the node stores. */
#define FILE_MODE   0600
#define FOLDER_MODE 0700

struct disk_file {
    int fd;
    char path[]; /* as given to disk_open(), for error messages */
};

/* ---- Errors ---- */

static const struct mailraft_error_class *error_class(void)
{
    return errno == ENOSPC || errno == EDQUOT ? &FULL_ERROR : &STORAGE_ERROR;
}

/* Raises "Couldn't VERB PATH: " and the text of errno. */
static bool fail(struct mailraft_error *err, const char *verb, const char *path)
{
    return error_raise_os(err, error_class(), "Couldn't %s %s", verb, path);
}

/* Returns whether a failed call is worth repeating. *retries: how often the trash was asked to give way for it. */
static bool may_repeat(int *retries)
{
    return errno == EINTR || ((*retries)++ == 0 && trash_give_way());
}

/* ---- Files ---- */

struct disk_file *disk_open(const char *path, enum disk_open_mode mode, struct mailraft_error *err)
{
    static const int FLAGS[] = {
        [DISK_OPEN] = O_RDWR,
        [DISK_CREATE] = O_RDWR | O_CREAT,
        [DISK_REPLACE] = O_RDWR | O_CREAT | O_TRUNC,
        [DISK_READ] = O_RDONLY | O_NONBLOCK, /* otherwise opening a named pipe would wait for its writer */
    };
    int fd, retries = 0;
    do
        fd = open(path, O_CLOEXEC | FLAGS[mode], FILE_MODE);
    while (fd < 0 && may_repeat(&retries));
    if (fd < 0) {
        fail(err, "open", path);
        return NULL;
    }
    struct disk_file *file = memory_new(sizeof *file + strlen(path) + 1);
    file->fd = fd;
    strcpy(file->path, path);
    return file;
}

void disk_close(struct disk_file *file)
{
    if (file == NULL)
        return;
    close(file->fd); /* errors do not matter, because everything that must be durable has been synced */
    memory_free(file);
}

bool disk_read(struct disk_file *file, uint64_t offset, void *bytes, size_t size, size_t *got,
               struct mailraft_error *err)
{
    uint8_t *at = bytes;
    *got = 0;
    while (*got < size) {
        ssize_t result = pread(file->fd, at + *got, size - *got, (off_t)(offset + *got));
        if (result == 0)
            break;
        if (result < 0 && errno != EINTR)
            return fail(err, "read", file->path);
        if (result > 0)
            *got += (size_t)result;
    }
    return true;
}

/* Turns direct I/O on or off. Returns whether the setting has changed. */
static bool set_direct(const struct disk_file *file, bool is_direct)
{
    int cause = errno, flags = fcntl(file->fd, F_GETFL), wanted = is_direct ? flags | O_DIRECT : flags & ~O_DIRECT;
    bool has_changed = flags >= 0 && wanted != flags && fcntl(file->fd, F_SETFL, wanted) == 0;
    errno = cause;
    return has_changed;
}

void disk_write_directly(struct disk_file *file)
{
    set_direct(file, true);
}

void disk_evict(struct disk_file *file, uint64_t offset, uint64_t size)
{
    posix_fadvise(file->fd, (off_t)offset, (off_t)size, POSIX_FADV_DONTNEED);
}

/* The kernel refuses a direct write with EINVAL if the disk has larger sectors, or if an incomplete write has ended
 * within a sector. From then on, the file is written through the cache. */
bool disk_write(struct disk_file *file, uint64_t offset, const void *bytes, size_t size, struct mailraft_error *err)
{
    const uint8_t *at = bytes;
    size_t written = 0;
    int retries = 0;
    while (written < size) {
        ssize_t result = pwrite(file->fd, at + written, size - written, (off_t)(offset + written));
        if (result < 0 && errno == EINVAL && set_direct(file, false))
            continue;
        if (result < 0 && !may_repeat(&retries))
            return fail(err, "write", file->path);
        if (result > 0)
            written += (size_t)result;
    }
    return true;
}

/* A failed sync is never repeated, not even after EINTR. The kernel may have dropped the data, and then the second sync
 * would succeed without writing it. */
bool disk_sync(struct disk_file *file, struct mailraft_error *err)
{
    return fdatasync(file->fd) == 0 || fail(err, "sync", file->path);
}

/* Asks for the size alone. After a query of the file's times, newer kernels record a finer time with the next write,
 * and so change the inode each time. */
bool disk_size(struct disk_file *file, uint64_t *size, struct mailraft_error *err)
{
    struct statx status;
    if (statx(file->fd, "", AT_EMPTY_PATH, STATX_SIZE, &status) != 0)
        return fail(err, "get the size of", file->path);
    *size = status.stx_size;
    return true;
}

bool disk_truncate(struct disk_file *file, uint64_t size, struct mailraft_error *err)
{
    int result;
    do
        result = ftruncate(file->fd, (off_t)size);
    while (result != 0 && errno == EINTR);
    return result == 0 || fail(err, "truncate", file->path);
}

/* With FALLOC_FL_KEEP_SIZE, a log file would look truncated. */
bool disk_reserve(struct disk_file *file, uint64_t offset, uint64_t size)
{
    return fallocate(file->fd, 0, (off_t)offset, (off_t)size) == 0;
}

bool disk_lock(struct disk_file *file, struct mailraft_error *err)
{
    if (flock(file->fd, LOCK_EX | LOCK_NB) == 0)
        return true;
    if (errno == EWOULDBLOCK)
        return error_raise(err, &LOCKED_ERROR, "Couldn't lock %s: another process holds it", file->path);
    return fail(err, "lock", file->path);
}

/* ---- Names ---- */

bool disk_exists(const char *path, bool *exists, struct mailraft_error *err)
{
    struct stat status;
    *exists = lstat(path, &status) == 0;
    if (*exists || errno == ENOENT || errno == ENOTDIR)
        return true;
    return fail(err, "look for", path);
}

bool disk_rename(const char *from, const char *to, struct mailraft_error *err)
{
    int replaced = trash_open(to);
    bool is_renamed = rename(from, to) == 0;
    trash_put(replaced, to);
    return is_renamed || error_raise_os(err, error_class(), "Couldn't rename %s to %s", from, to);
}

bool disk_unlink(const char *path, struct mailraft_error *err)
{
    int fd = trash_open(path);
    bool is_removed = unlink(path) == 0;
    trash_put(fd, path);
    return is_removed || fail(err, "remove", path);
}

/* ---- Folders ---- */

bool disk_sync_folder(const char *path, struct mailraft_error *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return fail(err, "open", path);
    bool synced = fsync(fd) == 0 || fail(err, "sync", path);
    close(fd);
    return synced;
}

uint64_t disk_space(const char *path)
{
    struct statvfs space;
    if (statvfs(path, &space) != 0 || space.f_blocks == 0) /* a tmpfs without a limit has 0 blocks */
        return UINT64_MAX;
    return (uint64_t)space.f_bavail * space.f_frsize + trash_bytes(path); /* f_bfree would count root's reserve */
}

static bool is_folder(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

/* Makes a folder in one that exists. */
static bool make_one_folder(const char *path, struct mailraft_error *err)
{
    if (mkdir(path, FOLDER_MODE) == 0)
        return true;
    if (errno == EEXIST && is_folder(path))
        return true;
    return fail(err, "make the folder", path);
}

/* Syncs the folder that contains a path. The path is shorter than DISK_PATH_MAX and does not end with a slash. */
static bool sync_parent(const char *path, struct mailraft_error *err)
{
    char parent[DISK_PATH_MAX];
    strcpy(parent, path);
    char *slash = strrchr(parent, '/');
    if (slash == NULL)
        return disk_sync_folder(".", err);
    slash[slash == parent] = '\0'; /* "/x" becomes "/", and "/x/y" becomes "/x" */
    return disk_sync_folder(parent, err);
}

bool disk_make_folder(const char *path, struct mailraft_error *err)
{
    char parent[DISK_PATH_MAX];
    if (path[0] == '\0' || strlen(path) >= sizeof parent) {
        errno = path[0] == '\0' ? ENOENT : ENAMETOOLONG;
        return fail(err, "make the folder", path);
    }
    strcpy(parent, path);
    for (char *slash = strchr(parent + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (!is_folder(parent))
            if (!make_one_folder(parent, err) || !sync_parent(parent, err))
                return false;
        *slash = '/';
    }
    return make_one_folder(path, err);
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

static void add_name(struct disk_names *names, const char *name)
{
    char *copy = memory_new(strlen(name) + 1);
    strcpy(copy, name);
    names->names = memory_resize(names->names, (names->count + 1) * sizeof *names->names);
    names->names[names->count++] = copy;
}

bool disk_list(const char *path, struct disk_names *names, struct mailraft_error *err)
{
    *names = (struct disk_names){NULL, 0};
    DIR *folder = opendir(path);
    if (folder == NULL)
        return fail(err, "open", path);
    struct dirent *entry;
    for (errno = 0; (entry = readdir(folder)) != NULL; errno = 0) /* NULL with errno 0 is the end */
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, DISK_LOST_AND_FOUND) != 0)
            add_name(names, entry->d_name);
    int failure = errno;
    closedir(folder);
    if (failure != 0) {
        disk_names_free(names);
        errno = failure;
        return fail(err, "list", path);
    }
    if (names->count > 0)
        qsort(names->names, names->count, sizeof *names->names, compare_names);
    return true;
}

void disk_names_free(struct disk_names *names)
{
    for (size_t i = 0; i < names->count; i++)
        memory_free(names->names[i]);
    memory_free(names->names);
    *names = (struct disk_names){NULL, 0};
}
