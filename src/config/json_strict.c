#include "config/json_strict.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"

#define END (-1) /* in the place of a byte, behind the last one */

struct json_scan {
    const char *text;
    size_t size;
    size_t at; /* the next byte */
    int depth; /* arrays and objects that are open */
    struct mailraft_error *err;
};

static int byte_at(const struct json_scan *scan, size_t at)
{
    return at < scan->size ? (unsigned char)scan->text[at] : END;
}

static int peek(const struct json_scan *scan)
{
    return byte_at(scan, scan->at);
}

/* ---- Errors ---- */

/* Raises an error at a byte. Its column counts characters: the later bytes of a UTF-8 character do not count. */
static bool wrong(const struct json_scan *scan, size_t at, const char *what)
{
    size_t line = 1, column = 1;
    for (size_t i = 0; i < at; i++)
        if (scan->text[i] == '\n') {
            line++;
            column = 1;
        } else if ((scan->text[i] & 0xc0) != 0x80) {
            column++;
        }
    return error_raise(scan->err, &CONFIG_ERROR, "line %zu, column %zu: %s", line, column, what);
}

static bool is_digit(int byte)
{
    return byte >= '0' && byte <= '9';
}

static bool is_space(int byte)
{
    return byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r';
}

/* Returns the last byte before the next one that is no space, or END. */
static int byte_before(const struct json_scan *scan)
{
    size_t at = scan->at;
    while (at > 0 && is_space(byte_at(scan, at - 1)))
        at--;
    return at > 0 ? byte_at(scan, at - 1) : END;
}

/* Returns the usual mistake that explains why the next character is wrong, or NULL. */
static const char *likely_cause(const struct json_scan *scan)
{
    int byte = peek(scan), next = byte_at(scan, scan->at + 1), before = byte_before(scan);
    if (byte == END)
        return NULL;
    if (byte == '#' || (byte == '/' && (next == '/' || next == '*')))
        return "JSON does not allow comments";
    if ((before == ',' && (byte == '}' || byte == ']')) || (byte == ',' && (before == ',' || scan->depth == 0)))
        return "there is an extra comma";
    if (is_digit(before) && byte != 0 && strchr("kmgKMG", byte) != NULL)
        return "a size with a unit needs double quotes, as in \"64mb\"";
    if (byte == '\'')
        return "JSON strings need double quotes";
    return byte < ' ' || byte > '~' ? "the file must be UTF-8, and only ASCII is allowed outside strings" : NULL;
}

static bool wrong_expected(const struct json_scan *scan, const char *expected)
{
    char what[200];
    int byte = peek(scan);
    if (byte == END)
        snprintf(what, sizeof what, "the file ends where %s should be", expected);
    else if (byte > ' ' && byte < 0x7f)
        snprintf(what, sizeof what, "%c where %s should be", byte, expected);
    else
        snprintf(what, sizeof what, "byte 0x%02x where %s should be", (unsigned)byte, expected);
    const char *cause = likely_cause(scan);
    if (cause != NULL)
        snprintf(what + strlen(what), sizeof what - strlen(what), "; %s", cause);
    return wrong(scan, scan->at, what);
}

/* ---- Strings ---- */

/* Returns the value of four hexadecimal digits, or -1. */
static int32_t hex4_at(const struct json_scan *scan, size_t at)
{
    static const char DIGITS[] = "0123456789abcdef0123456789ABCDEF";
    int32_t value = 0;
    for (size_t i = 0; i < 4; i++) {
        int byte = byte_at(scan, at + i);
        const char *digit = byte > 0 ? strchr(DIGITS, byte) : NULL;
        if (digit == NULL)
            return -1;
        value = value * 16 + (int32_t)((digit - DIGITS) % 16);
    }
    return value;
}

/* Returns the character that an escape stands for, and its length; -1: none. at: the backslash. */
static int32_t escape_at(const struct json_scan *scan, size_t at, size_t *length)
{
    static const char LETTERS[] = "\"\\/bfnrt", MEANINGS[] = "\"\\/\b\f\n\r\t";
    int letter = byte_at(scan, at + 1);
    *length = 2;
    if (letter != 'u') {
        const char *found = letter > 0 ? strchr(LETTERS, letter) : NULL;
        return found != NULL ? MEANINGS[found - LETTERS] : -1;
    }
    int32_t high = hex4_at(scan, at + 2);
    *length = 6;
    if (high < 0xd800 || high > 0xdfff)
        return high;
    /* A character above 0xffff is a pair of escapes, a high surrogate and a low one. */
    if (high > 0xdbff || byte_at(scan, at + 6) != '\\' || byte_at(scan, at + 7) != 'u')
        return -1;
    int32_t low = hex4_at(scan, at + 8);
    *length = 12;
    return low < 0xdc00 || low > 0xdfff ? -1 : 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
}

/* Returns the next character of a string, escaped or not, and its length in the file; -1: none. */
static int32_t character_at(const struct json_scan *scan, size_t at, size_t *length)
{
    if (byte_at(scan, at) == '\\')
        return escape_at(scan, at, length);
    return bytes_get_utf8((const uint8_t *)scan->text + at, scan->size - at, length);
}

static bool scan_string(struct json_scan *scan)
{
    for (scan->at++; peek(scan) != '"';) {
        int byte = peek(scan);
        if (byte == END)
            return wrong(scan, scan->at, "the file ends in the middle of a string");
        if (byte == '\n' || byte == '\r')
            return wrong(scan, scan->at, "the line ends in the middle of a string; the closing quote is missing");
        if (byte < ' ')
            return wrong(scan, scan->at, "a control character in a string; write it as \\n, \\t or \\uNNNN");
        size_t length;
        int32_t character = character_at(scan, scan->at, &length);
        if (character < 0)
            return wrong(scan, scan->at, byte == '\\' ? "this escape sequence is invalid" : "this is not valid UTF-8");
        if (character == 0)
            return wrong(scan, scan->at, "a string must not contain \\u0000");
        scan->at += length;
    }
    scan->at++;
    return true;
}

/* Returns whether two strings that have been scanned are the same text, however it is escaped. Takes where they begin,
 * behind their quotes. */
static bool same_text(const struct json_scan *scan, size_t one, size_t other)
{
    while (scan->text[one] != '"' && scan->text[other] != '"') {
        size_t one_length, other_length;
        if (character_at(scan, one, &one_length) != character_at(scan, other, &other_length))
            return false;
        one += one_length;
        other += other_length;
    }
    return scan->text[one] == scan->text[other];
}

/* ---- Numbers and words ---- */

static bool scan_digits(struct json_scan *scan)
{
    if (!is_digit(peek(scan)))
        return wrong_expected(scan, "a digit");
    while (is_digit(peek(scan)))
        scan->at++;
    return true;
}

static bool scan_number(struct json_scan *scan)
{
    scan->at += peek(scan) == '-';
    size_t from = scan->at;
    if (!scan_digits(scan))
        return false;
    if (scan->text[from] == '0' && scan->at - from > 1)
        return wrong(scan, from, "a number must not begin with 0");
    if (scan->at - from > JSON_DIGITS_MAX)
        return wrong(scan, from, "this number is too large");
    if (peek(scan) == '.') {
        scan->at++;
        if (!scan_digits(scan))
            return false;
    }
    if (peek(scan) != 'e' && peek(scan) != 'E')
        return true;
    scan->at++;
    scan->at += peek(scan) == '+' || peek(scan) == '-';
    return scan_digits(scan);
}

static bool scan_word(struct json_scan *scan)
{
    static const char *const WORDS[] = {"true", "false", "null"};
    for (size_t i = 0; i < 3; i++) {
        size_t length = strlen(WORDS[i]);
        if (scan->size - scan->at >= length && memcmp(scan->text + scan->at, WORDS[i], length) == 0) {
            scan->at += length;
            return true;
        }
    }
    return wrong_expected(scan, "a value");
}

/* ---- Arrays and objects ---- */

static void skip_space(struct json_scan *scan)
{
    while (is_space(peek(scan)))
        scan->at++;
}

/* Scans a key and its colon. keys: where the object's earlier ones are. */
static bool scan_key(struct json_scan *scan, size_t keys[JSON_KEYS_MAX], size_t *count)
{
    skip_space(scan);
    if (peek(scan) != '"')
        return wrong_expected(scan, "a key in double quotes");
    if (*count == JSON_KEYS_MAX)
        return wrong(scan, scan->at, "too many keys in one object");
    size_t key = scan->at + 1;
    if (!scan_string(scan))
        return false;
    for (size_t i = 0; i < *count; i++)
        if (same_text(scan, keys[i], key))
            return wrong(scan, key - 1, "this key appears twice in its object");
    keys[(*count)++] = key;
    skip_space(scan);
    if (peek(scan) != ':')
        return wrong_expected(scan, "a colon");
    scan->at++;
    return true;
}

static bool scan_value(struct json_scan *scan);

static bool scan_array_or_object(struct json_scan *scan)
{
    size_t keys[JSON_KEYS_MAX], count = 0;
    bool is_object = peek(scan) == '{';
    int closing = is_object ? '}' : ']';
    if (scan->depth == JSON_DEPTH_MAX)
        return wrong(scan, scan->at, "arrays and objects are nested too deeply");
    scan->depth++;
    scan->at++;
    skip_space(scan);
    if (peek(scan) != closing)
        for (;;) {
            if ((is_object && !scan_key(scan, keys, &count)) || !scan_value(scan))
                return false;
            if (peek(scan) == closing)
                break;
            if (peek(scan) != ',')
                return wrong_expected(scan, is_object ? "a comma or }" : "a comma or ]");
            scan->at++;
        }
    scan->at++;
    scan->depth--;
    return true;
}

/* Scans a value and the space around it. */
static bool scan_value(struct json_scan *scan)
{
    skip_space(scan);
    int byte = peek(scan);
    bool good = byte == '{' || byte == '['      ? scan_array_or_object(scan)
                : byte == '"'                   ? scan_string(scan)
                : byte == '-' || is_digit(byte) ? scan_number(scan)
                                                : scan_word(scan);
    skip_space(scan);
    return good;
}

bool json_strict_check(const char *text, size_t size, struct mailraft_error *err)
{
    struct json_scan scan = {.text = text, .size = size, .err = err};
    return scan_value(&scan) && (scan.at == size || wrong_expected(&scan, "the end of the file"));
}
