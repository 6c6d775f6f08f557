#include "mailraftd/lone/work_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define POLL_MS 10

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status, (void)kind;
    return walk->level > 0 ? remove(path) : 0;
}

bool work_dir_empty(const char *path, struct mailraft_error *err)
{
    return nftw(path, remove_entry, 8, FTW_DEPTH | FTW_PHYS) == 0 ||
           error_raise_os(err, &LOCKED_ERROR, "Couldn't empty %s", path);
}

/* Returns whether a locked folder still has its path. The lock's last holder may have renamed or removed it. */
static bool is_still_at(int fd, const char *path)
{
    struct stat locked, named;
    return fstat(fd, &locked) == 0 && stat(path, &named) == 0 && locked.st_ino == named.st_ino;
}

bool work_dir_lock(const char *path, struct mailraft_error *err)
{
    while (disk_make_folder(path, err)) {
        int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0 || flock(fd, LOCK_EX) != 0)
            return error_raise_os(err, &LOCKED_ERROR, "Couldn't lock %s", path);
        if (is_still_at(fd, path))
            return true;
        close(fd);
    }
    return false;
}

bool work_dir_lock_new(char *path, struct mailraft_error *err)
{
    static const char RANDOM_PART[] = "XXXXXX";
    for (;;) { /* another process may remove the directory before it is locked */
        memcpy(path + strlen(path) - strlen(RANDOM_PART), RANDOM_PART, sizeof RANDOM_PART);
        if (mkdtemp(path) == NULL)
            return error_raise_os(err, &LOCKED_ERROR, "Couldn't create %s", path);
        int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0 && errno == ENOENT)
            continue;
        if (fd < 0 || flock(fd, LOCK_EX) != 0)
            return error_raise_os(err, &LOCKED_ERROR, "Couldn't lock %s", path);
        if (is_still_at(fd, path))
            return true;
        close(fd);
    }
}

/* Waits a little, because a process that ends may close its socket before it gives up its lock. */
static bool lock_soon(int fd, int wait_ms)
{
    for (int waited_ms = 0; flock(fd, LOCK_EX | LOCK_NB) != 0; waited_ms += POLL_MS) {
        if (waited_ms >= wait_ms)
            return false;
        poll(NULL, 0, POLL_MS);
    }
    return true;
}

void work_dir_remove_if_unused(const char *path, int wait_ms)
{
    struct mailraft_error ignored;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (lock_soon(fd, wait_ms) && is_still_at(fd, path) && work_dir_empty(path, &ignored))
        rmdir(path);
    close(fd);
}
