/* directives.h - all directives of Redis 7.0 to 8.12 and of Valkey up to 9.2, and what a lone node does about each.
 *
 * A setting whose row has a name of Redis is a directive, too (config_keys.h). The table here has such a name only if
 * lone.c needs more than to copy its value. conf/manual/redis-server.md describes all of them for users.
 * Threads:   one at a time. */
#ifndef MAILRAFTD_DIRECTIVES_H
#define MAILRAFTD_DIRECTIVES_H

#include "config/config_keys.h"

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
    const char *names; /* with spaces between them. They are synonyms, unless they are harmless */
    enum treatment treatment;
    enum value_form form;
    const char *usual;  /* the value if none is given, with | between its lines; NULL: there is none */
    const char *reason; /* why it is warned of or refused, and what to do */
};

/* Returns the directive with this name, in any case, or NULL. */
const struct directive *directive_find(const char *name);

/* Returns the setting that has the directive's name. Its key is NULL if there is none. */
struct config_row directive_setting(const struct directive *directive);

#endif
