/* slow_disk.c - a library that the benchmark preloads into servers. It adds 1 ms to each fsync() and fdatasync().
 * If the variable SYNC_TALLY names a file, each sync appends one byte to it, so its size is the number of syncs. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define DELAY_NS 1000000

static void count_sync(void)
{
    const char *path = getenv("SYNC_TALLY");
    if (path == NULL)
        return;
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, ".", 1) != 1)
        abort(); /* a count that is too low would look like a good result */
    close(fd);
}

static int sync_slowly(long call, int fd)
{
    count_sync();
    struct timespec rest = {.tv_nsec = DELAY_NS};
    while (nanosleep(&rest, &rest) != 0 && errno == EINTR)
        ;
    return (int)syscall(call, fd);
}

int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    return sync_slowly(SYS_fdatasync, fildes);
}
