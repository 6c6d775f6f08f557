/* line.h - the format of a line in the state log (log.h).
 *
 *     TIME node=N term=T role=ROLE EVENT key=value ... [level=LEVEL]
 *
 * TIME is UTC with microseconds. Only lines that are not at level info end with their level. In the JSON format, a line
 * is one object, whose message is the event with its escapes:
 *
 *     {"time":"TIME","level":"LEVEL","node":N,"term":T,"role":"ROLE","message":"EVENT key=value ..."}
 *
 * Escapes:   an event may contain text from outside, so some bytes are written as \xNN: those that are not UTF-8, and
 *            those of control characters, of Unicode's line ends, and of characters that change the text's direction.
 *            Between two quotes of the format, as in name="%s", quotes and backslashes are written in that way, too.
 *            So a caller passes any text as it is. */
#ifndef BASE_LINE_H
#define BASE_LINE_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define LINE_MAX_BYTES 2048 /* with the newline, without the final zero; the event of a longer line is cut */

enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG, LOG_TRACE };

extern const char *const LOG_LEVEL_NAMES[5];                       /* "error", "warn", "info", "debug", "trace" */
bool log_level_from_name(const char *name, enum log_level *level); /* false: there is no such level */

enum log_format { LOG_TEXT, LOG_JSON };

struct line_head {
    int64_t wall_us; /* microseconds since 1970 */
    int32_t node_id;
    uint64_t term;
    const char *role;
    enum log_level level;
    enum log_format format;
};

/* Writes a line with a newline and a final zero, and returns its length without the zero. line has LINE_MAX_BYTES + 1
 * bytes. format and arguments: the event, as for vprintf. */
size_t line_format(char *line, const struct line_head *head, const char *format, va_list arguments);

/* Does the same for an event that has its escapes already. Calls only functions that a signal handler may call. */
size_t line_frame(char *line, const struct line_head *head, const char *event, size_t size);

/* Escapes a value as line_format() does between quotes, for a caller that puts the quotes into an argument. Returns
 * `out`, which has `size` bytes. A value that does not fit is cut. */
const char *line_escape(const char *value, char *out, size_t size);

/* Works like line_escape(), but leaves quotes and backslashes as they are. */
const char *line_escape_controls(const char *value, char *out, size_t size);

/* These two are for messages on a terminal, with those escapes. So a text from a file or a server can neither steer the
 * terminal nor forge a further line. The first returns memory for free(), and the second adds the newline. */
char *line_make(const char *format, va_list arguments) __attribute__((format(printf, 1, 0)));
void line_print(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
