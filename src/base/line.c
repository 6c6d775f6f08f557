#include "base/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/date.h"

#define ESCAPE_BYTES 4 /* \xNN. No character of UTF-8 is longer */

const char *const LOG_LEVEL_NAMES[5] = {"error", "warn", "info", "debug", "trace"};

bool log_level_from_name(const char *name, enum log_level *level)
{
    for (int i = LOG_ERROR; i <= LOG_TRACE; i++) {
        if (strcmp(name, LOG_LEVEL_NAMES[i]) != 0)
            continue;
        *level = (enum log_level)i;
        return true;
    }
    return false;
}

/* Writes "2026-11-23T06:31:12.345678Z node=1 term=2 role=CANDIDATE ", and returns its length. */
static size_t put_head(char *line, size_t size, const struct line_head *head)
{
    char date[DATE_TEXT_MAX];
    return (size_t)snprintf(line, size, "%s node=%" PRId32 " term=%" PRIu64 " role=%s ",
                            date_format(head->wall_us, DATE_MICROSECONDS, date), head->node_id, head->term, head->role);
}

/* Returns whether a character is written as it is. The others end a line, steer a terminal, or change the direction of
 * the text behind them. character: negative if the bytes are not UTF-8. */
static bool is_printable(int32_t character)
{
    return character >= ' ' && !(character >= 0x7f && character <= 0x9f) &&
           !(character >= 0x2028 && character <= 0x202e) && !(character >= 0x2066 && character <= 0x2069);
}

/* Writes the text with escapes into at most `room` bytes, and returns how many it has used. A character or an escape is
 * written whole or not at all. is_value: the text stands between quotes. */
static size_t put_escaped(char *out, size_t room, const char *text, size_t size, bool is_value)
{
    size_t used = 0;
    for (const uint8_t *at = (const uint8_t *)text, *end = at + size; at < end;) {
        size_t length = 1;
        int32_t character = *at > 0x7f ? bytes_get_utf8(at, (size_t)(end - at), &length) : *at;
        bool escaped = !is_printable(character) || (is_value && (character == '"' || character == '\\'));
        if (used + (escaped ? ESCAPE_BYTES : length) > room)
            break;
        if (escaped)
            used += (size_t)sprintf(out + used, "\\x%02x", *at++);
        else
            while (length-- > 0)
                out[used++] = (char)*at++;
    }
    return used;
}

const char *line_escape(const char *value, char *out, size_t size)
{
    out[put_escaped(out, size - 1, value, strlen(value), true)] = '\0';
    return out;
}

const char *line_escape_controls(const char *value, char *out, size_t size)
{
    out[put_escaped(out, size - 1, value, strlen(value), false)] = '\0';
    return out;
}

char *line_make(const char *format, va_list arguments)
{
    char *text, *line = NULL;
    int size = vasprintf(&text, format, arguments);
    if (size < 0 || (line = malloc(ESCAPE_BYTES * (size_t)size + 1)) == NULL)
        abort();
    line[put_escaped(line, SIZE_MAX, text, (size_t)size, false)] = '\0';
    free(text);
    return line;
}

void line_print(FILE *out, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *line = line_make(format, arguments);
    va_end(arguments);
    fprintf(out, "%s\n", line);
    free(line);
}

/* Formats an event into LINE_MAX_BYTES, with a zero byte for each quote of the format itself. Returns its length. The
 * event is formatted a second time, with apostrophes for these quotes. Quotes of the arguments are the same in both. */
static size_t format_event(char *event, const char *format, va_list arguments)
{
    char other_format[LINE_MAX_BYTES], other[LINE_MAX_BYTES];
    va_list again;
    va_copy(again, arguments);
    vsnprintf(event, LINE_MAX_BYTES, format, again);
    va_end(again);
    size_t size = strlen(event);
    if (strchr(format, '"') == NULL || strlen(format) >= sizeof other_format)
        return size;
    strcpy(other_format, format);
    for (char *quote = other_format; (quote = strchr(quote, '"')) != NULL;)
        *quote = '\'';
    vsnprintf(other, sizeof other, other_format, arguments);
    for (size_t i = 0; i < size; i++)
        if (event[i] == '"' && other[i] == '\'')
            event[i] = '\0';
    return size;
}

/* Appends an event from format_event(), but nothing behind position end, and returns the new length. */
static size_t put_event(char *line, size_t used, size_t end, const char *event, size_t size)
{
    for (const char *at = event;;) {
        used += put_escaped(line + used, end - used, at, strlen(at), false);
        at += strlen(at);
        if (at == event + size || used + 2 * ESCAPE_BYTES > end) /* the text before may have been cut */
            return used;
        line[used++] = '"';
        at++;
        used += put_escaped(line + used, end - used - 1, at, strlen(at), true);
        line[used++] = '"';
        at += strlen(at);
        if (at == event + size || used + ESCAPE_BYTES > end) /* likewise */
            return used;
        at++;
    }
}

size_t line_format(char *line, const struct line_head *head, const char *format, va_list arguments)
{
    char event[LINE_MAX_BYTES];
    size_t size = format_event(event, format, arguments);
    char end[32] = "\n";
    if (head->level != LOG_INFO)
        snprintf(end, sizeof end, " level=%s\n", LOG_LEVEL_NAMES[head->level]);
    size_t used = put_head(line, LINE_MAX_BYTES, head);
    used = put_event(line, used, LINE_MAX_BYTES - strlen(end), event, size);
    strcpy(line + used, end);
    return used + strlen(end);
}
