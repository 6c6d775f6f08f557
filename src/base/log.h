/* log.h - the state log: one line per event, written to stdout. The simulator replaces this header's functions, but
 * writes lines of the same format (line.h).
 *
 *     2026-11-23T06:31:12.345678Z node=1 term=2 role=CANDIDATE Candidate! cause="..."
 *
 * Threads:   any thread may log. Lines go into a buffer of 1 MiB, the ring, and a thread of the log writes them from
 *            there. So a thread that logs never waits for stdout. If the ring is full, lines are dropped, and a later
 *            line tells how many.
 * Order:     lines appear in the order in which they were logged.
 * Errors:    if a write fails, the log tries again every 100 ms, because a full disk may have room later. If the reader
 *            of stdout is gone (EPIPE), the log is silent from then on.
 * Ownership: close the log after all threads that use it have been joined. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include <stdint.h>

#include "base/error.h"
#include "base/line.h"

struct log;

/* Opens a log that writes to fd, which stays the caller's. node_id appears in every line. SERVER_ERROR if the log's
 * thread cannot be started. */
struct log *log_open(int fd, int32_t node_id, enum log_level level, struct mailraft_error *err);

void log_set_format(struct log *log, enum log_format format); /* before the first line */

/* Makes the descriptor the log's own. It is closed after the last write, which may be later than log_close(). */
void log_adopt_fd(struct log *log);

/* Writes what is left in the ring and frees the log. Gives up after 200 ms if nobody reads the lines, or if they cannot
 * be written. */
void log_close(struct log *log);

/* Waits until the ring is empty, but at most 200 ms. For a process that is about to abort: the function takes no lock
 * and allocates nothing, so a signal handler may call it. */
void log_drain(struct log *log);

/* Returns the head that a line would get now, for a signal handler. Without the lock, the role may be out of date. */
struct line_head log_peek_head(const struct log *log);

/* Sets the term and the role for all lines from now on. Only the server's thread calls this. The log keeps the pointer
 * to the role's name. */
void log_set_state(struct log *log, uint64_t term, const char *role);
bool log_has_state(const struct log *log); /* whether that has happened; any thread may ask */

/* Returns whether lines of this level are written. Ask before you prepare the text for an expensive line. */
bool log_enabled(const struct log *log, enum log_level level);

enum log_level log_level(const struct log *log);
void log_set_level(struct log *log, enum log_level level); /* any thread may call this at any time */

/* Logs a line. format and arguments: the event, as for printf. */
void log_put(struct log *log, enum log_level level, const char *format, ...) __attribute__((format(printf, 3, 4)));

#define log_error(log, ...) log_put(log, LOG_ERROR, __VA_ARGS__)
#define log_warn(log, ...)  log_put(log, LOG_WARN, __VA_ARGS__)
#define log_info(log, ...)  log_put(log, LOG_INFO, __VA_ARGS__)
#define log_debug(log, ...) log_put(log, LOG_DEBUG, __VA_ARGS__)
#define log_trace(log, ...) log_put(log, LOG_TRACE, __VA_ARGS__)

#endif
