#include "base/line.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"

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

/* ---- Escapes ---- */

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

/* ---- The frame. A signal handler can call neither printf() nor gmtime() ---- */

static char *put_number(char *out, const char *before, uint64_t number, int digits_min)
{
    char digits[24] = "", *at = digits + sizeof digits - 1;
    for (int i = 0; i < digits_min || number > 0; i++, number /= 10)
        *--at = (char)('0' + number % 10);
    return stpcpy(stpcpy(out, before), at);
}

/* Writes a time such as 2026-11-23T06:31:12.345678Z. */
static char *put_time(char *out, uint64_t wall_us)
{
    uint64_t seconds = wall_us / 1000000, day = seconds / 86400, year = 1970, month = 0;
    for (uint64_t days;; day -= days, year += month == 11, month = (month + 1) % 12) {
        bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        days = (uint64_t[]){31, is_leap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}[month];
        if (day < days)
            break;
    }
    out = put_number(out, "", year, 4);
    out = put_number(out, "-", month + 1, 2);
    out = put_number(out, "-", day + 1, 2);
    out = put_number(out, "T", seconds / 3600 % 24, 2);
    out = put_number(out, ":", seconds / 60 % 60, 2);
    out = put_number(out, ":", seconds % 60, 2);
    return stpcpy(put_number(out, ".", wall_us % 1000000, 6), "Z");
}

static char *put_text_head(char *out, const struct line_head *head)
{
    out = put_time(out, (uint64_t)head->wall_us);
    out = put_number(out, " node=", (uint64_t)head->node_id, 1);
    out = put_number(out, " term=", head->term, 1);
    return stpcpy(stpcpy(stpcpy(out, " role="), head->role), " ");
}

static char *put_json_head(char *out, const struct line_head *head)
{
    out = put_time(stpcpy(out, "{\"time\":\""), (uint64_t)head->wall_us);
    out = stpcpy(stpcpy(out, "\",\"level\":\""), LOG_LEVEL_NAMES[head->level]);
    out = put_number(out, "\",\"node\":", (uint64_t)head->node_id, 1);
    out = put_number(out, ",\"term\":", head->term, 1);
    return stpcpy(stpcpy(stpcpy(out, ",\"role\":\""), head->role), "\",\"message\":\"");
}

/* Writes the end of a line with a final zero, and returns where that is. */
static char *put_tail(char *out, const struct line_head *head)
{
    if (head->format == LOG_JSON)
        out = stpcpy(out, "\"}");
    else if (head->level != LOG_INFO)
        out = stpcpy(stpcpy(out, " level="), LOG_LEVEL_NAMES[head->level]);
    return stpcpy(out, "\n");
}

/* An escaped event is UTF-8 without control characters, so JSON needs only its quotes and backslashes marked. */
size_t line_frame(char *line, const struct line_head *head, const char *event, size_t size)
{
    char tail[32], *out = head->format == LOG_JSON ? put_json_head(line, head) : put_text_head(line, head);
    const char *end = line + LINE_MAX_BYTES - (put_tail(tail, head) - tail);
    for (size_t at = 0, length; at < size; at += length) {
        bool is_marked = head->format == LOG_JSON && (event[at] == '"' || event[at] == '\\');
        for (length = 1; at + length < size && (event[at + length] & 0xc0) == 0x80;)
            length++;
        if (out + is_marked + length > end)
            break;
        out = mempcpy(is_marked ? stpcpy(out, "\\") : out, event + at, length);
    }
    return (size_t)(stpcpy(out, tail) - line);
}

/* ---- Events ---- */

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

/* Escapes an event from format_event(), but writes nothing behind position end. Returns the length. */
static size_t put_event(char *line, size_t end, const char *event, size_t size)
{
    size_t used = 0;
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
    char event[LINE_MAX_BYTES], escaped[LINE_MAX_BYTES + 1];
    size_t size = format_event(event, format, arguments), room = LINE_MAX_BYTES - line_frame(line, head, "", 0);
    return line_frame(line, head, escaped, put_event(escaped, room, event, size));
}
