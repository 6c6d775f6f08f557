/* preload.c - a library that tests preload into mailraftd. It replaces functions of the C library, to make the disk,
 * the name server or the kernel fail.
 *
 * The trouble begins when the file exists that the environment variable PRELOAD_ARMED names. When a call was hit, the
 * library makes a file of the same name with ".hit" at its end. PRELOAD_TROUBLE is one of these words:
 *
 *     hang         a sync never returns
 *     stall        a sync returns only when the file is gone
 *     slow         a sync takes PRELOAD_SLOW_MS longer
 *     fail         a sync fails with EIO
 *     fail_once    the same, but then the file is removed, so that the next sync succeeds
 *     lie          writes and syncs succeed, but nothing reaches the file, as with a cache that then loses power
 *     full         a write fails with ENOSPC
 *     bad_block    a read of one block fails with EIO, until that block is written. The file names the inode and the
 *                  block's offset
 *     hang_space   a question about free space never returns
 *     nfs          each file is on NFS, which denies every lease
 *     hang_names   a name is resolved only when the file is gone
 *     old_names    every name has the address 127.0.0.2
 *     crash        the process crashes when it hashes a key that begins with "fatal", as with a bug in the store. The
 *                  keys fatal-assert, fatal-overflow and fatal-damage choose other ways than a null pointer
 *     no_cleanup   the exit status is 99 if the process has freed nearly all its memory before it exits
 *     short        reads and writes carry fewer bytes than they could, and calls that wait are interrupted */
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <malloc.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#define PARTS_MAX   1024 /* parts of a message; the kernel accepts no more */
#define BLOCK_BYTES 4096

int fdatasync(int fd);
int fsync(int fd);
ssize_t pread(int fd, void *bytes, size_t size, off_t offset);
ssize_t pread64(int fd, void *bytes, size_t size, off_t offset);
ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset);
ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t offset);

static bool hit(const char *trouble)
{
    const char *wanted = getenv("PRELOAD_TROUBLE");
    const char *armed = getenv("PRELOAD_ARMED");
    char path[4096];
    if (wanted == NULL || armed == NULL || strcmp(wanted, trouble) != 0 || access(armed, F_OK) != 0)
        return false;
    snprintf(path, sizeof(path), "%s.hit", armed);
    int fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
    return true;
}

/* ---- Disks ---- */

static void hang(void)
{
    for (;;)
        syscall(SYS_pause); /* a sanitizer delivers no signals during this system call */
}

static void rest(long ms)
{
    const struct timespec span = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    syscall(SYS_nanosleep, &span, NULL);
}

static long slow_ms(void)
{
    const char *text = getenv("PRELOAD_SLOW_MS");
    return text != NULL ? strtol(text, NULL, 10) : 0;
}

static int sync_with(long call, int fd)
{
    if (hit("hang"))
        hang();
    while (hit("stall"))
        rest(5);
    if (hit("slow"))
        rest(slow_ms());
    if (hit("fail") || (hit("fail_once") && unlink(getenv("PRELOAD_ARMED")) == 0)) {
        errno = EIO;
        return -1;
    }
    return (int)syscall(call, fd);
}

int fdatasync(int fd)
{
    return sync_with(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    return sync_with(SYS_fsync, fd);
}

int statvfs(const char *restrict path, struct statvfs *restrict space)
{
    int (*real)(const char *, struct statvfs *);
    if (hit("hang_space"))
        hang();
    *(void **)&real = dlsym(RTLD_NEXT, "statvfs");
    return real(path, space);
}

int fstatfs(int fd, struct statfs *system)
{
    int result = (int)syscall(SYS_fstatfs, fd, system);
    if (result == 0 && hit("nfs"))
        system->f_type = NFS_SUPER_MAGIC;
    return result;
}

int fcntl(int fd, int command, ...)
{
    va_list rest;
    va_start(rest, command);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    if (command == F_SETLEASE && hit("nfs")) {
        errno = EAGAIN;
        return -1;
    }
    return (int)syscall(SYS_fcntl, fd, command, argument);
}

/* Returns the offset of the bad block, if it lies in this part of this file. Otherwise returns -1. */
static off_t find_bad_block(int fd, off_t offset, size_t size)
{
    struct stat status;
    unsigned long long inode;
    long long bad;
    FILE *file = hit("bad_block") ? fopen(getenv("PRELOAD_ARMED"), "re") : NULL;
    if (file == NULL)
        return -1;
    bool is_named = fscanf(file, "%llu %lld", &inode, &bad) == 2 && fstat(fd, &status) == 0 && status.st_ino == inode;
    fclose(file);
    return is_named && offset < bad + BLOCK_BYTES && bad < offset + (off_t)size ? bad : -1;
}

/* ---- Short and interrupted calls ---- */

/* Returns the next random number of this thread. 0: the call shall work as usual. */
static unsigned draw(void)
{
    static thread_local unsigned state = 1;
    if (state == 1 && !hit("short"))
        return 0;
    state = state * 1664525 + 1013904223;
    return state >> 8 | 1u << 24;
}

static bool interrupted(void)
{
    unsigned number = draw();
    if (number == 0 || number % 8 != 1)
        return false;
    errno = EINTR;
    return true;
}

/* Returns how many of the wanted bytes the call shall carry. This is at least one. */
static size_t part_of(size_t size)
{
    unsigned number = draw();
    if (number == 0 || size == 0)
        return size;
    switch (number % 4) {
    case 0:
        return 1;
    case 1:
        return size / 2 + 1 < size ? size / 2 + 1 : size;
    default:
        return size;
    }
}

ssize_t recv(int fd, void *bytes, size_t size, int flags)
{
    return interrupted() ? -1 : (ssize_t)syscall(SYS_recvfrom, fd, bytes, part_of(size), flags, NULL, NULL);
}

/* Copies the parts of a message, and cuts them to this many bytes in total. */
static size_t cut_parts(const struct msghdr *message, struct iovec *parts, size_t bytes)
{
    size_t count = 0;
    for (; count < message->msg_iovlen && count < PARTS_MAX && bytes > 0; count++) {
        parts[count] = message->msg_iov[count];
        if (parts[count].iov_len > bytes)
            parts[count].iov_len = bytes;
        bytes -= parts[count].iov_len;
    }
    return count;
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    struct iovec parts[PARTS_MAX];
    struct msghdr less = *message;
    size_t size = 0;
    if (interrupted())
        return -1;
    for (size_t i = 0; i < message->msg_iovlen; i++)
        size += message->msg_iov[i].iov_len;
    less.msg_iov = parts;
    less.msg_iovlen = cut_parts(message, parts, part_of(size));
    return (ssize_t)syscall(SYS_sendmsg, fd, &less, flags);
}

ssize_t pread(int fd, void *bytes, size_t size, off_t offset)
{
    off_t bad = find_bad_block(fd, offset, size);
    if (bad > offset) {
        size = (size_t)(bad - offset); /* the kernel returns the bytes before a bad block */
    } else if (bad >= 0) {
        errno = EIO;
        return -1;
    }
    return interrupted() ? -1 : (ssize_t)syscall(SYS_pread64, fd, bytes, part_of(size), offset);
}

ssize_t pread64(int fd, void *bytes, size_t size, off_t offset)
{
    return pread(fd, bytes, size, offset);
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    if (hit("lie"))
        return (ssize_t)size;
    if (hit("full")) {
        errno = ENOSPC;
        return -1;
    }
    if (find_bad_block(fd, offset, size) >= 0)
        unlink(getenv("PRELOAD_ARMED"));
    return interrupted() ? -1 : (ssize_t)syscall(SYS_pwrite64, fd, bytes, part_of(size), offset);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t offset)
{
    return pwrite(fd, bytes, size, offset);
}

/* Only writes to standard output are interrupted, because others never are in reality (eventfd). */
ssize_t write(int fd, const void *bytes, size_t size)
{
    if (fd != STDOUT_FILENO)
        return (ssize_t)syscall(SYS_write, fd, bytes, size);
    return interrupted() ? -1 : (ssize_t)syscall(SYS_write, fd, bytes, part_of(size));
}

int accept4(int fd, __SOCKADDR_ARG address, socklen_t *restrict size, int flags)
{
    return interrupted() ? -1 : (int)syscall(SYS_accept4, fd, address.__sockaddr__, size, flags);
}

int ppoll(struct pollfd *fds, nfds_t count, const struct timespec *timeout, const sigset_t *signals)
{
    /* A copy, because the kernel changes it. */
    struct timespec rest = timeout != NULL ? *timeout : (struct timespec){0};
    if (interrupted())
        return -1;
    return (int)syscall(SYS_ppoll, fds, count, timeout != NULL ? &rest : NULL, signals, _NSIG / 8);
}

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout_ms)
{
    return interrupted() ? -1 : (int)syscall(SYS_epoll_pwait, fd, events, count, timeout_ms, NULL, _NSIG / 8);
}

/* ---- Names ---- */

int getaddrinfo(const char *restrict host, const char *restrict port, const struct addrinfo *restrict hints,
                struct addrinfo **restrict found)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    while ((hints->ai_flags & AI_NUMERICHOST) == 0 && hit("hang_names"))
        rest(10);
    if ((hints->ai_flags & AI_NUMERICHOST) == 0 && hit("old_names"))
        host = "127.0.0.2";
    /* In the way of POSIX, because ISO C has no conversion from a data pointer to a function pointer. */
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    return real(host, port, hints, found);
}

/* ---- A bug in the store ---- */

int crypto_shorthash(unsigned char *hash, const unsigned char *key, unsigned long long size, const unsigned char *seed);

static int recurse(const volatile char *caller)
{
    const volatile char frame[500] = {*caller};
    return frame[0] != 0 ? 0 : recurse(frame) + frame[1];
}

/* The unwinder takes the caller's frame from here, and crashes on it. */
__attribute__((noinline)) static void damage_stack(void)
{
    volatile uintptr_t *frame = __builtin_frame_address(0);
    frame[0] = frame[1] = 8;
    frame[2] = (uintptr_t)raise(SIGBUS);
}

int crypto_shorthash(unsigned char *hash, const unsigned char *key, unsigned long long size, const unsigned char *seed)
{
    static int (*real)(unsigned char *, const unsigned char *, unsigned long long, const unsigned char *);
    static int *volatile nowhere;
    if (size >= 5 && memcmp(key, "fatal", 5) == 0 && hit("crash")) {
        assert(memmem(key, size, "assert", 6) == NULL);
        if (memmem(key, size, "damage", 6) != NULL)
            damage_stack();
        *nowhere = memmem(key, size, "overflow", 8) != NULL ? recurse("") : 0;
    }
    if (real == NULL)
        *(void **)&real = dlsym(RTLD_NEXT, "crypto_shorthash");
    return real(hash, key, size, seed);
}

/* ---- The exit ---- */

static size_t allocated_bytes(void)
{
    int (*control)(const char *, void *, size_t *, void *, size_t);
    *(void **)&control = dlsym(RTLD_DEFAULT, "mallctl");
    size_t bytes = mallinfo2().uordblks;
    if (control != NULL && control("epoch", NULL, NULL, &(uint64_t){1}, sizeof(uint64_t)) == 0)
        control("stats.allocated", &bytes, &(size_t){sizeof bytes}, NULL, 0);
    return bytes;
}

__attribute__((destructor)) static void check_cleanup(void)
{
    if (hit("no_cleanup") && allocated_bytes() < 4 * 1024 * 1024)
        _exit(99);
}
