/* directive_table.h - all directives of Redis 7.0 to 8.12 and of Valkey up to 9.2, and how a lone node treats each.
 *
 * A setting whose row has a name of Redis is a directive, too (config_keys.h). The table here has such a name only if
 * lone.c needs more than to copy its value. conf/manual/redis-server.md describes all of them for users.
 * Threads:   any. */
#ifndef REDIS_DIRECTIVE_TABLE_H
#define REDIS_DIRECTIVE_TABLE_H

#include <stddef.h>

enum treatment {
    DIRECTIVE_COPIED,     /* its value is that of a setting */
    DIRECTIVE_TRANSLATED, /* lone.c has code of its own for it */
    DIRECTIVE_LONE,       /* likewise, and a cluster cannot have it */
    DIRECTIVE_HARMLESS,   /* it tunes something that mailraft lacks or does by itself, and is ignored */
    DIRECTIVE_WARNED,     /* any value but the usual one is ignored with a warning, because a user may miss it */
    DIRECTIVE_LIMIT,      /* likewise, but only a value above the usual one gets the warning */
    DIRECTIVE_REFUSED     /* any value but the usual one ends the start */
};

enum value_form {
    VALUE_TEXT,   /* one word */
    VALUE_WORDS,  /* any number of words */
    VALUE_SECRET, /* one word, which no message shows */
    VALUE_YES_NO,
    VALUE_NUMBER,
    VALUE_NUMBERS /* any count of them */
};

struct directive {
    const char *names; /* with spaces between them. They are synonyms, unless they are harmless and have no `shown` */
    enum treatment treatment;
    enum value_form form;
    const char *usual;  /* the value if none is given, with | between its lines; NULL: there is none */
    const char *reason; /* why it is warned of or refused, and what to do */

    /* Only for an ignored directive of Redis 7.4 that CONFIG knows through this table (ignored_settings.h). */
    const char *shown; /* Redis 7.4's default; NULL: it is no such directive */
    bool is_flag;      /* CONFIG SET takes only yes and no, although a start takes any word */
};

struct given_directive {
    struct given_directive *next;
    const struct directive *directive;
    char place[360]; /* such as "redis.conf:12: port", or "--port" */
    char value[];    /* several words have spaces between them */
};

extern const struct directive DIRECTIVES[];
extern const size_t DIRECTIVE_COUNT;

bool directive_names_have(const char *names, const char *name, size_t size); /* in any case; names: may be NULL */
const struct directive *directive_in_table(const char *name, size_t size);   /* NULL: there is none */

bool directive_is_usual(const struct directive *directive, const char *value);
bool directive_needs_warning(const struct directive *directive, const char *value); /* that it is ignored */

#endif
