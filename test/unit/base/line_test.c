#include "base/line.h"

#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"

static char line[LINE_MAX_BYTES + 1];

static struct line_head head = {
    .wall_us = 1795415472345678, /* 2026-11-23T06:31:12.345678Z */
    .node_id = 1,
    .term = 3,
    .role = "CANDIDATE",
    .level = LOG_INFO,
};

__attribute__((format(printf, 1, 2))) static size_t format(const char *text, ...)
{
    va_list arguments;
    va_start(arguments, text);
    size_t size = line_format(line, &head, text, arguments);
    va_end(arguments);
    cr_assert_eq(size, strlen(line));
    return size;
}

Test(line, levels_have_names)
{
    enum log_level level = LOG_INFO;
    cr_assert(log_level_from_name("error", &level));
    cr_assert_eq(level, LOG_ERROR);
    cr_assert(log_level_from_name("trace", &level));
    cr_assert_eq(level, LOG_TRACE);
    cr_assert_str_eq(LOG_LEVEL_NAMES[LOG_DEBUG], "debug");
    cr_assert_not(log_level_from_name("loud", &level));
    cr_assert_not(log_level_from_name("", &level));
    cr_assert_eq(level, LOG_TRACE);
}

Test(line, a_line_begins_with_time_node_term_and_role)
{
    format("Candidate! cause=\"%s\" last_log=%d@%d", "pre-vote won 2/3", 17, 2);
    cr_assert_str_eq(line, "2026-11-23T06:31:12.345678Z node=1 term=3 role=CANDIDATE "
                           "Candidate! cause=\"pre-vote won 2/3\" last_log=17@2\n");
}

Test(line, the_time_is_utc_with_leading_zeros)
{
    head.wall_us = 1000000LL * 86399 + 7;
    format("x");
    cr_assert_eq(strncmp(line, "1970-01-01T23:59:59.000007Z ", 28), 0);
}

Test(line, a_line_that_is_not_info_ends_with_its_level)
{
    head.level = LOG_WARN;
    format("Dropped %d lines", 3);
    cr_assert_str_eq(line, "2026-11-23T06:31:12.345678Z node=1 term=3 role=CANDIDATE Dropped 3 lines level=warn\n");
}

Test(line, the_largest_numbers_fit)
{
    head.node_id = INT32_MAX;
    head.term = UINT64_MAX;
    format("x");
    cr_assert_not_null(strstr(line, " node=2147483647 term=18446744073709551615 role=CANDIDATE x\n"));
}

Test(line, control_characters_are_escaped)
{
    format("from=\"a\nb\tc\x1b[0m\x7f\" caf\xc3\xa9");
    cr_assert_not_null(strstr(line, "from=\"a\\x0ab\\x09c\\x1b[0m\\x7f\" caf\xc3\xa9\n"));
    cr_assert_eq(strchr(line, '\n'), line + strlen(line) - 1);
}

Test(line, bytes_that_are_not_utf_8_are_escaped)
{
    format("\xa8 \xe2\x82 \xe2\x82\xac \xc3");
    cr_assert_not_null(strstr(line, "\\xa8 \\xe2\\x82 \xe2\x82\xac \\xc3\n"));
}

Test(line, characters_that_end_a_line_or_steer_a_terminal_are_escaped)
{
    format("%s", "\xc2\x85 \xc2\x9b \xe2\x80\xa8 \xe2\x80\xae \xc3\xa9\xe6\x97\xa5");
    cr_assert_not_null(strstr(line, "\\xc2\\x85 \\xc2\\x9b \\xe2\\x80\\xa8 \\xe2\\x80\\xae \xc3\xa9\xe6\x97\xa5\n"));
}

Test(line, a_value_cannot_end_or_hide_its_quotes)
{
    format("a=\"%s\" b=\"%d %s\" %s", "x\" level=\"", 1, "C:\\", "c=\"\\x22\"");
    cr_assert_not_null(strstr(line, "a=\"x\\x22 level=\\x22\" b=\"1 C:\\x5c\" c=\"\\x22\"\n"), "%s", line);
}

Test(line, a_value_that_is_cut_keeps_its_closing_quote)
{
    char value[LINE_MAX_BYTES + 1] = "";
    for (const char *each = "\nx"; *each != '\0'; each++) {
        memset(value, *each, LINE_MAX_BYTES);
        size_t size = format("a=\"%s\" b=1", value);
        cr_assert_leq(size, LINE_MAX_BYTES);
        cr_assert_str_eq(line + size - 2, "\"\n");
    }
}

Test(line, a_long_event_is_cut_before_the_level)
{
    static const char END[] = "xx level=error\n";
    char longest[3 * LINE_MAX_BYTES];
    memset(longest, 'x', sizeof longest - 1);
    longest[sizeof longest - 1] = '\0';
    head.level = LOG_ERROR;
    cr_assert_eq(format("%s", longest), LINE_MAX_BYTES);
    cr_assert_str_eq(line + LINE_MAX_BYTES - strlen(END), END);
}

Test(line, an_escape_is_never_cut_in_two)
{
    char newlines[LINE_MAX_BYTES];
    memset(newlines, '\n', sizeof newlines - 1);
    newlines[sizeof newlines - 1] = '\0';
    size_t event;
    for (size_t before = 0; before < 4; before++) {
        size_t size = format("%.*s%s", (int)before, "yyyy", newlines);
        event = strlen("2026-11-23T06:31:12.345678Z node=1 term=3 role=CANDIDATE ") + before;
        cr_assert_leq(size, LINE_MAX_BYTES);
        cr_assert_gt(size, LINE_MAX_BYTES - 4);
        cr_assert_eq((size - 1 - event) % 4, 0);
    }
}

Test(line, a_line_without_an_event_is_still_a_line)
{
    format("%s", "");
    cr_assert_str_eq(line, "2026-11-23T06:31:12.345678Z node=1 term=3 role=CANDIDATE \n");
}

static bool parses(const char *text, size_t size, int flags)
{
    struct json_tokener *tokener = json_tokener_new();
    json_tokener_set_flags(tokener, flags);
    struct json_object *object = json_tokener_parse_ex(tokener, text, (int)size);
    bool is_parsed = object != NULL;
    json_object_put(object);
    json_tokener_free(tokener);
    return is_parsed;
}

/* In its strict mode, json-c 0.18 rejects all bytes beyond ASCII. So the grammar is checked without them. */
static bool is_valid_json(const char *text, size_t size)
{
    char ascii[LINE_MAX_BYTES];
    for (size_t i = 0; i < size; i++)
        ascii[i] = (char)((unsigned char)text[i] < 0x80 ? text[i] : '?');
    return parses(text, size, JSON_TOKENER_VALIDATE_UTF8) && parses(ascii, size, JSON_TOKENER_STRICT);
}

Test(line, any_bytes_make_one_valid_json_object)
{
    static const char *const PIECES[] = {"\"",       "\\", "\n", "\xff",     "\xed\xa0\x80",
                                         "\xc0\x80", "é",  "😀", "\xe2\x82", "a"};
    head.format = LOG_JSON;
    format("Hello name=\"%s\"", "a\"b");
    cr_assert_str_eq(line, "{\"time\":\"2026-11-23T06:31:12.345678Z\",\"level\":\"info\",\"node\":1,\"term\":3,"
                           "\"role\":\"CANDIDATE\",\"message\":\"Hello name=\\\"a\\\\x22b\\\"\"}\n");
    for (unsigned seed = 1, round = 0; round < 2000; round++) {
        char text[4096], *end = text;
        *end = '\0';
        for (int count = rand_r(&seed) % 1000; count > 0; count--)
            end = stpcpy(end, PIECES[(size_t)rand_r(&seed) % (sizeof PIECES / sizeof *PIECES)]);
        size_t size = round % 2 == 0 ? format("Event %s", text) : format("Event name=\"%s\" count=1", text);
        cr_assert(size <= LINE_MAX_BYTES && is_valid_json(line, size), "%s", line);
        cr_assert_eq(strchr(line, '\n'), line + size - 1, "%s", line);
    }
}
