/* notice.h - the lines that a node writes to standard error, because its state log is not open, or may go to a file.
 *
 * A line is "PROGRAM: message", or has the JSON format of line.h, with the term 0 and the role FOLLOWER.
 * Threads:   the program calls notice_use_json() before it starts a thread. Any thread may call the others. */
#ifndef BASE_NOTICE_H
#define BASE_NOTICE_H

#include "base/line.h"

#define NOTICE_MAX_BYTES (2 * LINE_MAX_BYTES) /* with the newline, without the final zero */

void notice_use_json(int32_t node_id);

/* Returns the head that a line would get now. A signal handler may call this. */
struct line_head notice_head(enum log_level level);

/* Writes a line with a newline and a final zero, and returns its length. line has NOTICE_MAX_BYTES + 1 bytes. */
size_t notice_format(char *line, enum log_level level, const char *format, va_list arguments)
    __attribute__((format(printf, 3, 0)));

void notice_put(enum log_level level, const char *format, ...) __attribute__((format(printf, 2, 3))); /* no malloc() */

void notice_mute(bool is_muted); /* drops the warnings of the calling thread */

/* Says that memory has run out, and exits with status 1. Runs no exit handler, because those may need memory. */
[[noreturn]] void notice_out_of_memory(void);
void notice_prepare_with(void (*prepare)(void)); /* is called before that line, to restore a terminal; NULL: nothing */

#define notice_warn(...) notice_put(LOG_WARN, __VA_ARGS__)
#define notice_info(...) notice_put(LOG_INFO, __VA_ARGS__)

#endif
