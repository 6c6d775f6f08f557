#include "resp/reply.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "resp/number.h"

#define HEADER_BYTES_MAX 24 /* a type, a sign, 19 digits, CR and LF */

static void put_string(struct mailraft_buffer *out, const char *text)
{
    mailraft_buffer_put(out, text, strlen(text));
}

/* Puts a line of a type and a number. Integers and all heads are such lines. */
static void put_header(struct mailraft_buffer *out, char type, int64_t number)
{
    char line[HEADER_BYTES_MAX];
    char *from = line + sizeof line;
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    *--from = '\n';
    *--from = '\r';
    do {
        *--from = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0)
        *--from = '-';
    *--from = type;
    mailraft_buffer_put(out, from, (size_t)(line + sizeof line - from));
}

void reply_put_simple(struct mailraft_buffer *out, const char *text)
{
    assert(strpbrk(text, "\r\n") == NULL);
    put_string(out, "+");
    put_string(out, text);
    put_string(out, "\r\n");
}

/* Puts an error's text as Redis does: drops line ends at both ends of it, and turns the others into spaces. */
static void put_one_line(struct mailraft_buffer *out, char *text)
{
    text += strspn(text, "\r\n");
    for (char *end = text + strlen(text); end > text && strchr("\r\n", end[-1]) != NULL;)
        *--end = '\0';
    for (char *found = text; (found = strpbrk(found, "\r\n")) != NULL;)
        *found = ' ';
    put_string(out, text);
}

void reply_put_error(struct mailraft_buffer *out, const char *format, ...)
{
    char fitting[256];
    char *text = fitting;
    va_list values, again;
    va_start(values, format);
    va_copy(again, values);
    int size = vsnprintf(fitting, sizeof fitting, format, values);
    assert(size >= 0);
    if ((size_t)size >= sizeof fitting) {
        text = memory_new((size_t)size + 1);
        vsnprintf(text, (size_t)size + 1, format, again);
    }
    va_end(again);
    va_end(values);
    put_string(out, "-");
    put_one_line(out, text);
    put_string(out, "\r\n");
    if (text != fitting)
        memory_free(text);
}

void reply_put_integer(struct mailraft_buffer *out, int64_t number)
{
    put_header(out, ':', number);
}

void reply_begin_bulk(struct mailraft_buffer *out, size_t size)
{
    assert(size <= INT64_MAX);
    buffer_reserve(out, HEADER_BYTES_MAX + size + 2); /* a large buffer that grows in steps gets only fresh pages */
    put_header(out, '$', (int64_t)size);
}

void reply_end_bulk(struct mailraft_buffer *out)
{
    put_string(out, "\r\n");
}

void reply_put_bulk(struct mailraft_buffer *out, const void *bytes, size_t size)
{
    reply_begin_bulk(out, size);
    mailraft_buffer_put(out, bytes, size);
    reply_end_bulk(out);
}

void reply_put_text(struct mailraft_buffer *out, const char *text)
{
    reply_put_bulk(out, text, strlen(text));
}

void reply_put_pair(struct mailraft_buffer *out, const char *name, const char *value)
{
    reply_put_text(out, name);
    reply_put_text(out, value);
}

void reply_put_null(struct mailraft_buffer *out, bool resp3)
{
    put_string(out, resp3 ? "_\r\n" : "$-1\r\n");
}

void reply_put_null_array(struct mailraft_buffer *out, bool resp3)
{
    put_string(out, resp3 ? "_\r\n" : "*-1\r\n");
}

void reply_put_array(struct mailraft_buffer *out, size_t count)
{
    assert(count <= INT64_MAX);
    put_header(out, '*', (int64_t)count);
}

void reply_insert_array(struct mailraft_buffer *out, size_t at, size_t count)
{
    uint8_t head[HEADER_BYTES_MAX];
    size_t end = out->size;
    reply_put_array(out, count);
    size_t size = out->size - end;
    memcpy(head, out->bytes + end, size);
    memmove(out->bytes + at + size, out->bytes + at, end - at);
    memcpy(out->bytes + at, head, size);
}

void reply_put_map(struct mailraft_buffer *out, size_t count, bool resp3)
{
    assert(count <= INT64_MAX / 2);
    put_header(out, resp3 ? '%' : '*', (int64_t)(resp3 ? count : 2 * count));
}

void reply_put_set(struct mailraft_buffer *out, size_t count, bool resp3)
{
    assert(count <= INT64_MAX);
    put_header(out, resp3 ? '~' : '*', (int64_t)count);
}

void reply_put_verbatim(struct mailraft_buffer *out, const void *bytes, size_t size, bool resp3)
{
    static const char FORMAT[] = "txt:"; /* part of the string, and of its size */
    if (!resp3) {
        reply_put_bulk(out, bytes, size);
        return;
    }
    assert(size <= INT64_MAX - strlen(FORMAT));
    put_header(out, '=', (int64_t)(size + strlen(FORMAT)));
    put_string(out, FORMAT);
    mailraft_buffer_put(out, bytes, size);
    put_string(out, "\r\n");
}

void reply_put_bool(struct mailraft_buffer *out, bool value, bool resp3)
{
    if (resp3)
        put_string(out, value ? "#t\r\n" : "#f\r\n");
    else
        reply_put_integer(out, value);
}

/* Returns the number behind the type of a line, or -1 if there is none. */
static int64_t number_in(struct text line)
{
    int64_t number;
    return line.size > 2 && number_read((struct text){line.bytes + 1, line.size - 2}, &number) ? number : -1;
}

struct text reply_take(struct text *rest)
{
    struct text all = *rest;
    for (uint64_t due = 1; due > 0 && rest->size > 0; due--) {
        struct text line = text_take_until(rest, '\n');
        int64_t number = number_in(line);
        if (number < 0)
            continue;
        size_t count = (uint64_t)number < rest->size ? (size_t)number : rest->size;
        if (line.bytes[0] == '$' || line.bytes[0] == '=') {
            size_t size = count + 2 < rest->size ? count + 2 : rest->size;
            *rest = (struct text){rest->bytes + size, rest->size - size};
        } else if (line.bytes[0] == '*' || line.bytes[0] == '~' || line.bytes[0] == '%') {
            due += line.bytes[0] == '%' ? 2 * count : count;
        }
    }
    return (struct text){all.bytes, all.size - rest->size};
}
