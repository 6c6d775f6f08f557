/* slow_disk.c - a library that the benchmark preloads into servers. It adds 1 ms to each fsync() and fdatasync(). */
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define DELAY_NS 1000000

static int sync_slowly(long call, int fd)
{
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
