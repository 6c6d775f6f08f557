#include "tool/init/staging.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define DEPTH_MAX 3 /* the temporary folder, a subfolder, a file */

char *path_join(char path[DISK_PATH_MAX], const char *folder, const char *name)
{
    int length = snprintf(path, DISK_PATH_MAX, "%s/%s", folder, name);
    assert(length < DISK_PATH_MAX); /* see STAGING_FOLDER_MAX */
    return path;
}

static bool is_folder(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

/* The temporary folder is inside a folder that exists, because that may be a file system of its own. */
bool staging_open(struct staging *staging, const char *folder, struct mailraft_error *err)
{
    static const int SIGNALS[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
    sigset_t signals;
    sigemptyset(&signals);
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++)
        sigaddset(&signals, SIGNALS[i]);
    pthread_sigmask(SIG_BLOCK, &signals, &staging->blocked);
    signal(SIGXFSZ, SIG_IGN); /* the write fails instead */
    staging->folder = folder;
    snprintf(staging->path, sizeof staging->path, "%s%s.part-XXXXXX", folder, is_folder(folder) ? "/" : "");
    if (mkdtemp(staging->path) != NULL)
        return true;
    error_raise_os(err, &STORAGE_ERROR, "Couldn't write to %s", folder);
    pthread_sigmask(SIG_SETMASK, &staging->blocked, NULL);
    return false;
}

static bool sync_folder(const char *path, struct mailraft_error *err)
{
    return disk_sync_folder(path, err) || err->os_errno == EINVAL; /* some file systems cannot sync folders */
}

bool staging_put(struct staging *staging, const char *subfolder, const char *name, const struct mailraft_buffer *bytes,
                 mode_t mode, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (mkdir(path_join(folder, staging->path, subfolder), 0700) != 0 && errno != EEXIST)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't create the directory %s", folder);
    struct disk_file *file = disk_open(path_join(path, folder, name), DISK_REPLACE, err);
    bool good = file != NULL &&
                (chmod(path, mode) == 0 || error_raise_os(err, &STORAGE_ERROR, "Couldn't set the mode of %s", path)) &&
                disk_write(file, 0, bytes->bytes, bytes->size, err) && disk_sync(file, err);
    disk_close(file);
    return good && sync_folder(folder, err);
}

/* Renames a file, or a folder as a whole. */
static bool move_whole(const char *from, const char *to, bool replaces, struct mailraft_error *err)
{
    struct stat old;
    bool exists = stat(to, &old) == 0;
    if (exists && !replaces)
        return error_raise(err, &STORAGE_ERROR, "%s already exists", to);
    if (exists && (chown(from, old.st_uid, old.st_gid) != 0 || chmod(from, old.st_mode & ACCESSPERMS) != 0))
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't preserve the owner and mode of %s", to);
    char parent[DISK_PATH_MAX];
    return disk_rename(from, to, err) && sync_folder(dirname(strcpy(parent, to)), err);
}

/* Calls itself for the contents of a folder that exists on both sides, at most DEPTH_MAX deep. */
static bool move(const char *from, const char *to, bool replaces, struct mailraft_error *err) // NOLINT
{
    if (!is_folder(from) || !is_folder(to))
        return move_whole(from, to, replaces, err);
    struct disk_names names;
    if (!disk_list(from, &names, err))
        return false;
    bool good = true;
    for (size_t i = 0; good && i < names.count; i++) {
        char inner_from[DISK_PATH_MAX], inner_to[DISK_PATH_MAX];
        good =
            move(path_join(inner_from, from, names.names[i]), path_join(inner_to, to, names.names[i]), replaces, err);
    }
    disk_names_free(&names);
    return good;
}

bool staging_publish(struct staging *staging, bool replaces, struct mailraft_error *err)
{
    return sync_folder(staging->path, err) && move(staging->path, staging->folder, replaces, err);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

void staging_close(struct staging *staging)
{
    nftw(staging->path, remove_entry, DEPTH_MAX, FTW_DEPTH | FTW_PHYS);
    pthread_sigmask(SIG_SETMASK, &staging->blocked, NULL);
}
