#include "resp/resp.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "resp/number.h"

#define ARGUMENT_BYTES_MIN 6 /* "$0\r\n\r\n" */
#define RESTRICTED_COUNT   10
#define RESTRICTED_BULK    16384
#define ERROR_BYTES_MAX    96
#define ROOM_LEAST         8    /* arguments */
#define ROOM_KEPT          1024 /* a longer list of arguments is freed before the next request */

/* An argument. The caller's bytes may move until the request is complete, so its position is kept until then. */
union argument {
    struct span {
        size_t at, size;
    } span;
    struct text text;
};

static_assert(sizeof(union argument) == sizeof(struct text), "resp_arguments() returns the list as one of texts");

struct resp_reader {
    size_t request_bytes_max;
    bool restricted;
    size_t seen;       /* bytes that were given to the last call of resp_read() */
    bool is_delivered; /* the last request is complete: the next call begins another one */

    /* The request that is being read. Positions are counted from its first byte. */
    size_t at;        /* of the header line, or the bulk, that is read next */
    size_t scanned;   /* the line at `at` does not end before this position */
    bool has_count;   /* the array's header has been read */
    size_t expected;  /* how many arguments this header announces */
    bool has_size;    /* the header of the bulk at `at` has been read */
    size_t bulk_size; /* the size that this header announces, or what is left of it if the bulk is skipped */
    bool is_too_large;
    size_t count, room;
    union argument *arguments;
    uint8_t *words; /* of an inline command, without their quotes; NULL: none */
    char error[ERROR_BYTES_MAX];
};

struct resp_reader *resp_reader_new(size_t request_bytes_max)
{
    struct resp_reader *reader = memory_new(sizeof *reader);
    reader->request_bytes_max = request_bytes_max;
    return reader;
}

void resp_reader_free(struct resp_reader *reader)
{
    if (reader == NULL)
        return;
    memory_free(reader->arguments);
    memory_free(reader->words);
    memory_free(reader);
}

void resp_limit(struct resp_reader *reader, size_t request_bytes_max)
{
    reader->request_bytes_max = request_bytes_max;
}

void resp_restrict(struct resp_reader *reader, bool restricted)
{
    reader->restricted = restricted;
}

/* ---- Parts of a request: each function below returns RESP_WHOLE if its part is complete ---- */

__attribute__((format(printf, 2, 3))) static enum resp_state fail(struct resp_reader *reader, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    vsnprintf(reader->error, sizeof reader->error, format, values);
    va_end(values);
    return RESP_ERROR;
}

static union argument *add_argument(struct resp_reader *reader)
{
    if (reader->count == reader->room) {
        reader->room = reader->room > 0 ? 2 * reader->room : ROOM_LEAST;
        reader->arguments = memory_resize(reader->arguments, reader->room * sizeof *reader->arguments);
    }
    return &reader->arguments[reader->count++];
}

/* Returns how many bytes the request will have at least, as far as its headers are known. */
static size_t bytes_needed(const struct resp_reader *reader)
{
    size_t without_header = reader->expected - reader->count - (reader->has_size ? 1 : 0);
    return reader->at + (reader->has_size ? reader->bulk_size + 2 : 0) + without_header * ARGUMENT_BYTES_MIN;
}

static void check_size(struct resp_reader *reader, size_t needed)
{
    if (needed > reader->request_bytes_max)
        reader->is_too_large = true;
}

/* Finds the byte that ends the line at reader->at. Whether a line is too long depends on the line alone, not on the
 * pieces in which it came. */
static enum resp_state find_line_end(struct resp_reader *reader, const uint8_t *bytes, size_t size, char last,
                                     const char *too_long, size_t *end)
{
    size_t limit = reader->at + RESP_LINE_MAX + 1;
    size_t from = reader->scanned > reader->at ? reader->scanned : reader->at;
    size_t to = size < limit ? size : limit;
    const uint8_t *found = from < to ? memchr(bytes + from, last, to - from) : NULL;
    if (found != NULL) {
        *end = (size_t)(found - bytes);
        return RESP_WHOLE;
    }
    reader->scanned = to;
    return size >= limit ? fail(reader, "Protocol error: %s; the limit is %d bytes", too_long, RESP_LINE_MAX)
                         : RESP_MORE;
}

/* ---- Arrays of bulks ---- */

/* Finds the CR that ends the header line at reader->at. One more byte has come behind it. */
static enum resp_state find_header_end(struct resp_reader *reader, const uint8_t *bytes, size_t size,
                                       const char *too_long, size_t *end)
{
    enum resp_state state = find_line_end(reader, bytes, size, '\r', too_long, end);
    if (state == RESP_WHOLE && *end + 2 > size) {
        reader->scanned = *end;
        return RESP_MORE;
    }
    return state;
}

/* Reads the number behind the type of a header that ends at `end`. Returns false if it is none, or no LF follows. */
static bool read_header(const struct resp_reader *reader, const uint8_t *bytes, size_t end, int64_t *number)
{
    struct text digits = {bytes + reader->at + 1, end - reader->at - 1};
    return bytes[end + 1] == '\n' && number_read(digits, number);
}

static enum resp_state read_count(struct resp_reader *reader, const uint8_t *bytes, size_t size)
{
    size_t end;
    int64_t count;
    enum resp_state state = find_header_end(reader, bytes, size, "too big mbulk count string", &end);
    if (state != RESP_WHOLE)
        return state;
    if (!read_header(reader, bytes, end, &count))
        return fail(reader, "Protocol error: invalid multibulk length");
    if (count > RESP_ARGUMENTS_MAX)
        return fail(reader, "Protocol error: invalid multibulk length; the limit is %d arguments", RESP_ARGUMENTS_MAX);
    if (reader->restricted && count > RESTRICTED_COUNT)
        return fail(reader, "Protocol error: unauthenticated multibulk length");
    reader->has_count = true;
    reader->expected = count > 0 ? (size_t)count : 0;
    reader->at = end + 2;
    check_size(reader, bytes_needed(reader));
    return RESP_WHOLE;
}

static enum resp_state read_bulk_size(struct resp_reader *reader, const uint8_t *bytes, size_t size)
{
    size_t end;
    int64_t bulk_size;
    enum resp_state state = find_header_end(reader, bytes, size, "too big bulk count string", &end);
    if (state != RESP_WHOLE)
        return state;
    uint8_t type = bytes[reader->at];
    if (type != '$') /* the error must stay one line of text */
        return fail(reader, "Protocol error: expected '$', got '%c'",
                    type == '\r' || type == '\n' || type == '\0' ? ' ' : type);
    if (!read_header(reader, bytes, end, &bulk_size) || bulk_size < 0)
        return fail(reader, "Protocol error: invalid bulk length");
    if (bulk_size > RESP_BULK_MAX)
        return fail(reader, "Protocol error: invalid bulk length; the limit is %u bytes", RESP_BULK_MAX);
    if (reader->restricted && bulk_size > RESTRICTED_BULK)
        return fail(reader, "Protocol error: unauthenticated bulk length");
    reader->has_size = true;
    reader->bulk_size = (size_t)bulk_size;
    reader->at = end + 2;
    check_size(reader, bytes_needed(reader));
    return RESP_WHOLE;
}

/* Skips what has come of a bulk, if its request is too large. */
static void skip(struct resp_reader *reader, size_t come)
{
    if (!reader->is_too_large)
        return;
    size_t skipped = come < reader->bulk_size ? come : reader->bulk_size;
    reader->at += skipped;
    reader->bulk_size -= skipped;
}

static enum resp_state read_bulk(struct resp_reader *reader, const uint8_t *bytes, size_t size)
{
    enum resp_state state = reader->has_size ? RESP_WHOLE : read_bulk_size(reader, bytes, size);
    if (state != RESP_WHOLE)
        return state;
    skip(reader, size - reader->at);
    if (size - reader->at < reader->bulk_size + 2)
        return RESP_MORE;
    const uint8_t *behind = bytes + reader->at + reader->bulk_size;
    if (behind[0] != '\r' || behind[1] != '\n')
        return fail(reader, "Protocol error: expected CRLF behind a bulk");
    if (reader->is_too_large)
        reader->count++;
    else
        add_argument(reader)->span = (struct span){.at = reader->at, .size = reader->bulk_size};
    reader->has_size = false;
    reader->at += reader->bulk_size + 2;
    return RESP_WHOLE;
}

static enum resp_state read_array(struct resp_reader *reader, const uint8_t *bytes, size_t size)
{
    enum resp_state state = reader->has_count ? RESP_WHOLE : read_count(reader, bytes, size);
    while (state == RESP_WHOLE && reader->count < reader->expected)
        state = read_bulk(reader, bytes, size);
    for (size_t i = 0; state == RESP_WHOLE && !reader->is_too_large && i < reader->count; i++) {
        struct span span = reader->arguments[i].span;
        reader->arguments[i].text = (struct text){.bytes = bytes + span.at, .size = span.size};
    }
    return state;
}

/* ---- Inline commands: words separated by spaces, with the quotes and escapes of Redis (sdssplitargs) ---- */

#define END (-1) /* of the line */

struct line {
    const uint8_t *bytes; /* zero bytes are like all others. Redis ignores what is behind one */
    size_t size;
    size_t at;    /* the next byte */
    uint8_t *put; /* where the next byte of a word goes. Words are never longer than the line */
};

static int peek(const struct line *line, size_t ahead)
{
    return ahead < line->size - line->at ? line->bytes[line->at + ahead] : END;
}

/* \v and \f may separate words, but do not end one. */
static bool is_space(int byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

static bool ends_word(int byte)
{
    return byte == END || byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static int hex_digit(int byte)
{
    int lower = byte | 0x20;
    if (byte >= '0' && byte <= '9')
        return byte - '0';
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : END;
}

/* Takes an escape, such as \n or \x0a, and returns its meaning. At least one byte follows the backslash. */
static int take_escape(struct line *line)
{
    static const char LETTERS[] = "nrtba";
    static const char MEANINGS[] = "\n\r\t\b\a";
    int letter = peek(line, 1);
    int high = hex_digit(peek(line, 2));
    int low = hex_digit(peek(line, 3));
    if (letter == 'x' && high != END && low != END) {
        line->at += 4;
        return high * 16 + low;
    }
    line->at += 2;
    const char *found = letter > 0 ? strchr(LETTERS, letter) : NULL;
    return found != NULL ? MEANINGS[found - LETTERS] : letter;
}

static int take_quoted_byte(struct line *line, int quote)
{
    int byte = peek(line, 0);
    int next = peek(line, 1);
    if (byte == '\\' && quote == '"' && next != END)
        return take_escape(line);
    if (byte == '\\' && next == '\'') /* the only escape within single quotes */
        line->at++;
    return line->bytes[line->at++];
}

/* Takes what follows an opening quote. Returns false unless a closing one ends the word. */
static bool take_quoted(struct line *line, int quote)
{
    for (int byte; (byte = peek(line, 0)) != END && byte != quote;)
        *line->put++ = (uint8_t)take_quoted_byte(line, quote);
    if (peek(line, 0) == END)
        return false;
    line->at++;
    return peek(line, 0) == END || is_space(peek(line, 0));
}

static bool take_word(struct line *line)
{
    for (int byte; !ends_word(byte = peek(line, 0));) {
        line->at++;
        if (byte == '"' || byte == '\'')
            return take_quoted(line, byte);
        *line->put++ = (uint8_t)byte;
    }
    return true;
}

static enum resp_state split(struct resp_reader *reader, struct line *line)
{
    for (;;) {
        while (is_space(peek(line, 0)))
            line->at++;
        if (peek(line, 0) == END)
            return RESP_WHOLE;
        const uint8_t *word = line->put;
        if (!take_word(line))
            return fail(reader, "Protocol error: unbalanced quotes in request");
        add_argument(reader)->text = (struct text){.bytes = word, .size = (size_t)(line->put - word)};
    }
}

static enum resp_state read_inline(struct resp_reader *reader, const uint8_t *bytes, size_t size)
{
    size_t end;
    enum resp_state state = find_line_end(reader, bytes, size, '\n', "too big inline request", &end);
    if (state != RESP_WHOLE)
        return state;
    check_size(reader, end + 1);
    struct line line = {.bytes = bytes, .size = end}; /* a CR before the LF counts as a space */
    reader->words = line.put = memory_new(line.size);
    reader->at = end + 1;
    return split(reader, &line);
}

/* ---- Requests ---- */

void resp_forget(struct resp_reader *reader)
{
    if (!reader->is_delivered)
        return;
    if (reader->room > ROOM_KEPT) {
        memory_free(reader->arguments);
        reader->arguments = NULL;
        reader->room = 0;
    }
    memory_free(reader->words);
    reader->words = NULL;
    reader->at = reader->scanned = reader->count = reader->expected = 0;
    reader->has_count = reader->has_size = reader->is_too_large = reader->is_delivered = false;
}

/* Forgets what was skipped of a request that is too large. Returns its size. */
static size_t forget_skipped(struct resp_reader *reader)
{
    size_t skipped = reader->is_too_large ? reader->at : 0;
    reader->at -= skipped;
    reader->seen -= skipped;
    reader->scanned = reader->scanned > skipped ? reader->scanned - skipped : 0;
    return skipped;
}

enum resp_state resp_read(struct resp_reader *reader, const uint8_t *bytes, size_t size, size_t *used)
{
    *used = 0;
    if (reader->error[0] != '\0')
        return RESP_ERROR;
    resp_forget(reader);
    assert(reader->at <= size);
    reader->seen = size;
    if (size == 0)
        return RESP_MORE;
    bool is_array = reader->has_count || bytes[0] == '*';
    enum resp_state state = is_array ? read_array(reader, bytes, size) : read_inline(reader, bytes, size);
    reader->is_delivered = state == RESP_WHOLE;
    *used = reader->is_delivered ? reader->at : forget_skipped(reader);
    return reader->is_delivered && reader->is_too_large ? RESP_TOO_LARGE : state;
}

const struct text *resp_arguments(const struct resp_reader *reader, size_t *count)
{
    *count = reader->is_delivered ? reader->count : 0;
    return reader->arguments != NULL ? &reader->arguments->text : NULL;
}

const char *resp_error(const struct resp_reader *reader)
{
    return reader->error;
}

size_t resp_wanted(const struct resp_reader *reader)
{
    size_t needed = bytes_needed(reader);
    size_t max = 2 * reader->seen;
    if (reader->is_delivered)
        return 1;
    if (needed <= reader->seen || reader->is_too_large)
        return reader->seen + 1;
    return needed < max ? needed : max;
}

size_t resp_peek(const uint8_t *bytes, size_t size, struct text *words, size_t *count)
{
    union argument arguments[RESTRICTED_COUNT];
    struct resp_reader reader = {
        .request_bytes_max = SIZE_MAX, .restricted = true, .room = RESTRICTED_COUNT, .arguments = arguments};
    size_t found = 0, used = 0;
    while (found < *count && used < size && bytes[used] == '*' && read_array(&reader, bytes, size) == RESP_WHOLE &&
           reader.count > 1) {
        words[found++] = arguments[1].text;
        used = reader.at;
        reader.has_count = false;
        reader.count = 0;
    }
    *count = found;
    return used;
}
