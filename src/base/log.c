#include "base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"

#define RING_BYTES   (1024 * 1024)
#define CLOSE_MAX_US 200000 /* how long a process that ends waits until its last lines are written */
#define RETRY_US     100000 /* the pause after a write that failed */

struct log {
    int fd;
    bool owns_fd;
    int32_t node_id;
    enum log_format format;
    struct thread writer; /* writes the ring to fd */

    atomic_int level;      /* enum log_level */
    atomic_bool has_state; /* log_set_state() was called */

    /* The mutex guards the fields below. Lines are also formatted under it, so that their times rise. */
    struct mutex mutex;
    struct wake wake; /* wakes the writer when there is something to do, and log_close() when the writer has ended */
    uint64_t term;
    const char *role;
    char *ring;         /* RING_BYTES; pages that no line has reached yet take no memory */
    size_t start;       /* where the oldest unwritten byte is */
    atomic_size_t used; /* how many unwritten bytes follow from there; log_drain() reads this without the mutex */
    uint64_t dropped;   /* lines that were dropped, and that no line has told of yet */
    bool closing;       /* set by log_close(): the writer ends when the ring is empty */
    bool abandoned;     /* set by log_close() if it gives up: the writer frees the log, if its write ever returns */
    bool ended;         /* set by the writer when it stops writing: the log is closed, or its reader is gone */
};

/* ---- The ring ---- */

static void put_bytes(struct log *log, const char *bytes, size_t size)
{
    size_t at = (log->start + log->used) % RING_BYTES;
    size_t before_end = RING_BYTES - at < size ? RING_BYTES - at : size;
    memcpy(log->ring + at, bytes, before_end);
    memcpy(log->ring, bytes + before_end, size - before_end);
    log->used += size;
}

/* Formats a line and puts it into the ring. Returns false if the ring is too full. The caller holds the mutex. */
static bool put_line(struct log *log, enum log_level level, const char *format, va_list arguments)
{
    char line[LINE_MAX_BYTES + 1];
    struct line_head head = {clock_wall_us(), log->node_id, log->term, log->role, level, log->format};
    size_t size = line_format(line, &head, format, arguments);
    if (RING_BYTES - log->used < size)
        return false;
    put_bytes(log, line, size);
    return true;
}

void log_put(struct log *log, enum log_level level, const char *format, ...)
{
    if (!log_enabled(log, level))
        return;
    va_list arguments;
    va_start(arguments, format);
    mutex_lock(&log->mutex);
    if (!log->ended) {
        /* After a dropped line, all further lines are dropped, too, until the writer has told how many there were.
         * Otherwise a short line could follow, and nobody would see where the gap is. */
        if (log->dropped > 0 || !put_line(log, level, format, arguments))
            log->dropped++;
        wake_one(&log->wake);
    }
    mutex_unlock(&log->mutex);
    va_end(arguments);
}

/* ---- Level and state ---- */

bool log_enabled(const struct log *log, enum log_level level)
{
    return level <= log_level(log);
}

enum log_level log_level(const struct log *log)
{
    return (enum log_level)atomic_load_explicit(&log->level, memory_order_relaxed);
}

void log_set_level(struct log *log, enum log_level level)
{
    atomic_store_explicit(&log->level, (int)level, memory_order_relaxed);
}

void log_set_state(struct log *log, uint64_t term, const char *role)
{
    mutex_lock(&log->mutex);
    log->term = term;
    log->role = role;
    mutex_unlock(&log->mutex);
    log->has_state = true;
}

bool log_has_state(const struct log *log)
{
    return log->has_state;
}

/* ---- The writer's thread ---- */

/* Writes some of the bytes, and waits as long as the reader is busy. Returns how many bytes were written, 0 if an error
 * may pass (a full disk), or -1 if the reader is gone. */
static ssize_t write_bytes(int fd, const char *bytes, size_t size)
{
    for (;;) {
        ssize_t written = write(fd, bytes, size);
        if (written >= 0)
            return written;
        if (errno == EPIPE || errno == EBADF)
            return -1;
        if (errno == EAGAIN) /* another process has made the descriptor non-blocking */
            poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        else if (errno != EINTR)
            return 0;
    }
}

/* Does the same as put_line(), for a warning about the log itself. */
__attribute__((format(printf, 2, 3))) static bool put_warning(struct log *log, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    bool put = put_line(log, LOG_WARN, format, arguments);
    va_end(arguments);
    return put;
}

/* Pauses after a write that failed. The caller holds the mutex; other threads get it during the pause, and can log. */
static void pause_writing(struct log *log)
{
    int64_t until_us = clock_now_us() + RETRY_US;
    while (!log->abandoned && wake_wait_until(&log->wake, &log->mutex, until_us))
        continue;
}

/* Writes as much of the ring as one write takes. The caller holds the mutex. It is released during the write, which is
 * safe: only this thread removes bytes from the ring, and nobody changes them before. */
static void write_some(struct log *log)
{
    size_t start = log->start;
    size_t size = log->used < RING_BYTES - start ? log->used : RING_BYTES - start;
    mutex_unlock(&log->mutex);
    ssize_t written = write_bytes(log->fd, log->ring + start, size);
    mutex_lock(&log->mutex);
    if (written == 0) {
        pause_writing(log);
        return;
    }
    if (written < 0) {
        log->ended = true;
        log->used = 0;
        return;
    }
    log->used -= (size_t)written;
    /* An empty ring begins anew, so that most of its pages are never touched. */
    log->start = log->used == 0 ? 0 : (start + (size_t)written) % RING_BYTES;
    if (log->dropped > 0 && put_warning(log, "Dropped %" PRIu64 " lines", log->dropped))
        log->dropped = 0;
}

static void free_log(struct log *log)
{
    if (log->owns_fd)
        close(log->fd);
    wake_fini(&log->wake);
    mutex_fini(&log->mutex);
    memory_free(log->ring);
    memory_free(log);
}

static void writer_main(void *context)
{
    struct log *log = context;
    mutex_lock(&log->mutex);
    while (!log->ended && !log->abandoned) {
        if (log->used > 0)
            write_some(log);
        else if (log->closing)
            break;
        else
            wake_wait_until(&log->wake, &log->mutex, CLOCK_NEVER);
    }
    log->ended = true;
    bool abandoned = log->abandoned;
    wake_one(&log->wake);
    mutex_unlock(&log->mutex);
    if (abandoned)
        free_log(log);
}

/* ---- Opening and closing ---- */

struct log *log_open(int fd, int32_t node_id, enum log_level level, struct mailraft_error *err)
{
    struct log *log = memory_new(sizeof *log);
    log->fd = fd;
    log->node_id = node_id;
    atomic_init(&log->level, (int)level);
    log->role = "FOLLOWER";
    log->ring = memory_new(RING_BYTES);
    mutex_init(&log->mutex);
    wake_init(&log->wake);
    if (thread_start(&log->writer, "log", writer_main, log, err))
        return log;
    free_log(log);
    return NULL;
}

void log_set_format(struct log *log, enum log_format format)
{
    log->format = format;
}

void log_adopt_fd(struct log *log)
{
    log->owns_fd = true;
}

void log_close(struct log *log)
{
    int64_t deadline_us = clock_now_us() + CLOSE_MAX_US;
    struct thread writer = log->writer; /* a copy, because an abandoned writer may free the log at any moment */
    mutex_lock(&log->mutex);
    log->closing = true;
    wake_one(&log->wake);
    bool waiting = true;
    while (!log->ended && waiting)
        waiting = wake_wait_until(&log->wake, &log->mutex, deadline_us);
    bool ended = log->ended;
    log->abandoned = !ended;
    mutex_unlock(&log->mutex);
    if (!ended) { /* the writer is stuck in a write, or pauses after one */
        thread_abandon(&writer);
        return;
    }
    thread_join(&writer);
    free_log(log);
}

/* Sleeps and looks again, because any thread may hold the mutex, even the aborting one. */
void log_drain(struct log *log)
{
    const struct timespec pause = {.tv_nsec = 1000000};
    int64_t deadline_us = clock_now_us() + CLOSE_MAX_US;
    while (log->used > 0 && clock_now_us() < deadline_us)
        nanosleep(&pause, NULL);
}

struct line_head log_peek_head(const struct log *log)
{
    return (struct line_head){clock_wall_us(), log->node_id, log->term, log->role, LOG_ERROR, log->format};
}
