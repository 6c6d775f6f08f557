#include "config/placeholder.h"

#include <string.h>
#include <strings.h>

/* The classes are spelled out, because a program with the library may have set any locale. */
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define AROUND   "abcdefghijklmnopqrstuvwxyz_-\"' "
#define NAME     CAPITALS AROUND ".:/|"

static const char *const MARKS[][2] = {{"${", "}"}, {"$(", ")"}, {"{{", "}}"}, {"<", ">"}, {"%", "%"}};
static const char *const STOCK_WORDS[] = {"password", "secret", "foobared", "todo", "null"};
static const char *const STOCK_BEGINNINGS[] = {"changeme", "change_me", "replace_me", "replace_with", "# "};

/* Also accepts plain words around the variable, as in "raft-${STAGE}-secret". */
static bool has_variable(const char *value, const char *open, const char *close)
{
    if (open[1] != '\0')
        value += strspn(value, AROUND);
    if (strncmp(value, open, strlen(open)) != 0)
        return false;
    const char *name = value + strlen(open), *end = name + strspn(name, NAME);
    return strncmp(end, close, strlen(close)) == 0 && end[strlen(close) + strspn(end + strlen(close), AROUND)] == '\0';
}

bool placeholder_matches(const char *value)
{
    bool matches = value[0] == '$' && value[1 + strspn(value + 1, CAPITALS)] == '\0';
    for (size_t i = 0; i < sizeof MARKS / sizeof *MARKS; i++)
        matches |= has_variable(value, MARKS[i][0], MARKS[i][1]);
    for (size_t i = 0; i < sizeof STOCK_WORDS / sizeof *STOCK_WORDS; i++)
        matches |= strcasecmp(value, STOCK_WORDS[i]) == 0;
    for (size_t i = 0; i < sizeof STOCK_BEGINNINGS / sizeof *STOCK_BEGINNINGS; i++)
        matches |= strncasecmp(value, STOCK_BEGINNINGS[i], strlen(STOCK_BEGINNINGS[i])) == 0;
    return matches;
}
