#include "config/placeholder.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "config/config_keys.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))

/* The classes are spelled out, because a program with the library may have set any locale. */
#define LOWER      "abcdefghijklmnopqrstuvwxyz"
#define UPPER      "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS     "0123456789"
#define JOINTS     "_-.: "
#define NAME       LOWER UPPER DIGITS JOINTS
#define EXPRESSION NAME "/|?=${}"
#define PADDING    " \t\v\f\r\n\"'\x1a\xef\xbb\xbf\xc2\xa0" /* with a byte order mark, and a no-break space */

#define NAME_DIGITS_MAX 2 /* as in K8S_SECRET_2; random text has more */
#define YEAR_DIGITS     4

struct marks {
    const char *open, *close;
};

/* Chance rarely makes these marks, so they may enclose any expression. */
static const struct marks TEMPLATES[] = {{"${", "}"}, {"$(", ")"},  {"{{", "}}"}, {"{%", "%}"}, {"<%", "%>"},
                                         {"#{", "}"}, {"%(", ")s"}, {"%{", "}"},  {"((", "))"}, {"[[", "]]"}};

/* These marks count only around a name. */
static const struct marks VARIABLES[] = {{"$", ""},  {"%", "%"}, {"<", ">"}, {"<<", ">>"}, {"{", "}"},
                                         {"[", "]"}, {"@", "@"}, {"`", "`"}, {"__", "__"}, {"@@", "@@"}};

static const char *const COMMENTS[] = {"#", "//", ";", "--", "/*", "<!--"};

/* A stock phrase has one or more STOCK words, and otherwise only FILLERS. */
static const char *const STOCK[] = {"change",  "replace", "secret",  "password",  "passwd",   "pass", "placeholder",
                                    "example", "sample",  "default", "dummy",     "foobared", "todo", "tbd",
                                    "fixme",   "token",   "key",     "undefined", "redacted", "null", "none",
                                    "here",    "value",   "test",    "xxx",       "admin"};
static const char *const FILLERS[] = {
    "a",    "be",     "cluster", "d",          "dev",   "enter",  "goes", "in",      "insert", "is",
    "it",   "long",   "me",      "mailraft",   "my",    "not",    "now",  "phrase",  "please", "prod",
    "put",  "random", "real",    "production", "redis", "secure", "set",  "shared",  "string", "strong",
    "some", "super",  "the",     "this",       "to",    "top",    "very", "require", "with",   "your"};

/* ---- Names ---- */

/* Returns how many of the first `length` bytes of a text are in a set. */
static size_t count_of(const char *text, size_t length, const char *set)
{
    size_t count = 0;
    for (size_t i = 0; i < length; i++)
        count += strchr(set, text[i]) != NULL;
    return count;
}

static bool has_word(const char *text, size_t length, const char *word)
{
    const char *found = strcasestr(text, word);
    return found != NULL && found + strlen(word) <= text + length;
}

/* Returns whether a person may have written these bytes as a name. Mixed case needs a further sign of that. */
static bool is_name(const char *text, size_t length)
{
    size_t lower = count_of(text, length, LOWER), upper = count_of(text, length, UPPER);
    if (strspn(text, NAME) < length || lower + upper == 0 || count_of(text, length, DIGITS) > NAME_DIGITS_MAX)
        return false;
    return lower == 0 || upper == 0 || count_of(text, length, " ") > 0 || has_word(text, length, "secret") ||
           has_word(text, length, "pass") || has_word(text, length, "token");
}

/* ---- Variables and comments ---- */

static bool is_empty_or_name(const char *text, size_t length)
{
    return count_of(text, length, JOINTS) == length || is_name(text, length);
}

/* Accepts names before and after the marks, as in "raft-${STAGE}-secret". */
static bool is_template(const char *text, const struct marks *marks)
{
    const char *open = strstr(text, marks->open);
    if (open == NULL || !is_empty_or_name(text, (size_t)(open - text)))
        return false;
    const char *inner = open + strlen(marks->open);
    for (const char *close = inner; (close = strstr(close, marks->close)) != NULL; close++) {
        const char *rest = close + strlen(marks->close);
        size_t length = (size_t)(close - inner);
        bool is_whole = open == text && *rest == '\0';
        if (is_whole ? strspn(inner, EXPRESSION) >= length || count_of(inner, length, " ") > 0
                     : is_name(inner, length) && (is_empty_or_name(rest, strlen(rest)) || is_template(rest, marks)))
            return true;
    }
    return false;
}

static bool is_variable(const char *text, const struct marks *marks)
{
    size_t length = strlen(text), open = strlen(marks->open), close = strlen(marks->close);
    return length > open + close && strncmp(text, marks->open, open) == 0 &&
           strcmp(text + length - close, marks->close) == 0 && is_name(text + open, length - open - close);
}

static bool is_comment(const char *text, const char *mark)
{
    if (strncmp(text, mark, strlen(mark)) != 0)
        return false;
    text += strspn(text, mark);
    return text[0] == ' ' || text[0] == '\t' || is_name(text, strlen(text));
}

/* ---- Stock phrases ---- */

/* Returns the length of a word if the text begins with it, or 0. */
static size_t word_length(const char *text, const char *word)
{
    return strncasecmp(text, word, strlen(word)) == 0 ? strlen(word) : 0;
}

/* Returns whether a text is no more than what people append to a word: a year, or 12345..., and perhaps a "!". */
static bool is_ending(const char *text)
{
    size_t digits = strspn(text, DIGITS);
    bool is_usual = digits <= YEAR_DIGITS || strncmp(text, "12345678901234567890", digits) == 0 ||
                    strncmp(text, DIGITS DIGITS, digits) == 0;
    return is_usual && text[digits + strspn(text + digits, "!.")] == '\0';
}

/* Tries all ways to split a text into words, in one pass. */
static bool is_stock_phrase(const char *text)
{
    enum { ONLY_FILLERS = 1, WITH_STOCK = 2 };
    unsigned char splits[CONFIG_SECRET_MAX + 1] = {ONLY_FILLERS}; /* [i]: the ways to split the first i bytes */
    for (size_t at = 0;; at++) {
        if ((splits[at] & WITH_STOCK) != 0 && is_ending(text + at))
            return true;
        if (text[at] == '\0')
            return false;
        if (splits[at] == 0)
            continue;
        if (strchr(JOINTS ",!", text[at]) != NULL)
            splits[at + 1] |= splits[at];
        for (size_t i = 0; i < COUNT(FILLERS); i++)
            splits[at + word_length(text + at, FILLERS[i])] |= splits[at];
        for (size_t i = 0; i < COUNT(STOCK); i++)
            if (word_length(text + at, STOCK[i]) > 0)
                splits[at + strlen(STOCK[i])] |= WITH_STOCK;
    }
}

/* Returns whether a text begins with a request such as "CHANGE_ME", whatever words follow. */
static bool asks_for_change(const char *text)
{
    size_t verb = word_length(text, "change") + word_length(text, "replace");
    const char *rest = text + verb + strspn(text + verb, JOINTS);
    size_t object = word_length(rest, "me") + word_length(rest, "this") + word_length(rest, "with");
    return verb > 0 && object > 0 && strspn(rest + object, LOWER) == 0;
}

bool placeholder_matches(const char *value)
{
    char text[CONFIG_SECRET_MAX + 1] = "";
    value += strspn(value, PADDING);
    size_t length = strlen(value);
    assert(length < sizeof text);
    while (length > 0 && strchr(PADDING, value[length - 1]) != NULL)
        length--;
    strncat(text, value, length);

    bool is_repeated = strspn(text, (char[]){text[0], '\0'}) == length; /* or empty */
    bool matches = is_repeated || is_stock_phrase(text) || asks_for_change(text);
    for (size_t i = 0; i < COUNT(TEMPLATES); i++)
        matches = matches || is_template(text, &TEMPLATES[i]);
    for (size_t i = 0; i < COUNT(VARIABLES); i++)
        matches = matches || is_variable(text, &VARIABLES[i]);
    for (size_t i = 0; i < COUNT(COMMENTS); i++)
        matches = matches || is_comment(text, COMMENTS[i]);
    return matches;
}
