/* slow_disk.c - a library that the benchmark preloads into servers. It adds 1 ms to each fsync() and fdatasync().
 * If the variable SYNC_TALLY names a file, each sync appends one byte to it, so its size is the number of syncs.
 *
 * If VOLUME_MB_S is set, all files of a server and of its child processes share that many megabytes per second, as on a
 * cloud volume. A direct write takes its time at once. Other files take the time for their growth when they are synced,
 * because the servers only append to those. Reads are free. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define DELAY_NS  1000000
#define SECOND_NS 1000000000
#define FILES_MAX 1000003 /* a prime so large that two files hardly ever share a place */

static int64_t megabytes_per_second; /* 0: there is no limit */
static _Atomic int64_t *free_ns;     /* when the volume has served all requests so far; shared with child processes */

/* The size of each file at its last sync, by its inode. */
static struct file {
    ino_t inode;
    off_t size;
} files[FILES_MAX];

__attribute__((constructor)) static void open_volume(void)
{
    const char *limit = getenv("VOLUME_MB_S");
    megabytes_per_second = limit != NULL ? strtol(limit, NULL, 10) : 0;
    free_ns = mmap(NULL, sizeof *free_ns, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (free_ns == MAP_FAILED)
        abort();
}

/* Waits for as long as the volume needs to store these bytes. They queue behind all earlier ones, as the kernel passes
 * a whole write or sync to the device at once. */
static void transfer(int64_t bytes)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t before_ns = *free_ns, due_ns = 0;
    do
        due_ns = MAX(before_ns, now.tv_sec * SECOND_NS + now.tv_nsec) + bytes * 1000 / megabytes_per_second;
    while (!atomic_compare_exchange_weak(free_ns, &before_ns, due_ns));
    const struct timespec due = {due_ns / SECOND_NS, due_ns % SECOND_NS};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL) == EINTR)
        ;
}

static int is_direct(int fd)
{
    return (fcntl(fd, F_GETFL) & O_DIRECT) != 0;
}

/* A file without a name is being shortened (base/trash.h), which writes nothing. */
static void transfer_growth(int fd)
{
    struct stat status;
    if (megabytes_per_second == 0 || fstat(fd, &status) != 0 || !S_ISREG(status.st_mode) || status.st_nlink == 0)
        return;
    struct file *file = &files[status.st_ino % FILES_MAX];
    off_t before = file->inode == status.st_ino && file->size <= status.st_size ? file->size : 0;
    *file = (struct file){status.st_ino, status.st_size};
    if (!is_direct(fd))
        transfer(status.st_size - before);
}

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
    transfer_growth(fd);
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

/* Redis writes its rewritten file back with this call. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    transfer_growth(fd);
    return (int)syscall(SYS_sync_file_range, fd, offset, count, flags);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    if (megabytes_per_second != 0 && is_direct(fd))
        transfer((int64_t)n);
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}
