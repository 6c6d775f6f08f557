#include "mailraftd/lone/blocker.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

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

/* The kernel denies a read lease on a file that is open for writing. SIGURG is ignored if a writer comes meanwhile. */
bool blocker_finds_writer(const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool has_writer = fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_RDLCK) != 0 && errno == EAGAIN;
    if (fd >= 0)
        close(fd);
    return has_writer;
}

/* The blocker is complete before it gets its name, so that a crash leaves no file that looks like the user's. */
bool blocker_place(const char *path, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX], temporary[DISK_PATH_MAX + sizeof ".tmp"],
        original[sizeof folder + sizeof BLOCKER_ORIGINAL];
    if (blocker_is_at(path))
        return true;
    snprintf(folder, sizeof folder, "%s", path);
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    snprintf(original, sizeof original, "%s" BLOCKER_ORIGINAL, path);
    const char *parent = dirname(folder);
    if (mkdir(parent, 0755) != 0 && errno != EEXIST)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't create %s", parent);
    struct disk_file *file = disk_open(temporary, DISK_REPLACE, err);
    bool good = file != NULL && disk_write(file, 0, TEXT, strlen(TEXT), err) && disk_sync(file, err);
    disk_close(file);
    chmod(temporary, 0644); /* Redis may run as another user */
    errno = EEXIST;
    if (good && access(path, F_OK) == 0 && (blocker_hides_original(path) || rename(path, original) != 0))
        good = error_raise_os(err, &STORAGE_ERROR, "Couldn't rename %s to %s", path, original);
    if (good && rename(temporary, path) != 0)
        good = error_raise_os(err, &STORAGE_ERROR, "Couldn't create %s", path);
    unlink(temporary);
    return good && disk_sync_folder(parent, err);
}
