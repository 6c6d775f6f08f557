#include "mailraftd/lone/directives.h"

#include <string.h>

#include "mailraftd/config.h"

static enum value_form form_of(const struct config_key *key)
{
    if (key->kind == KEY_FLAG)
        return VALUE_YES_NO;
    if (key->kind == KEY_TEXT && key->restart >= RESTART_IF_CHANGED) /* cache-databases and redeliver-pops */
        return VALUE_WORDS;
    return (key->kind == KEY_WHOLE || key->kind == KEY_MILLISECONDS) && !key->is_lenient ? VALUE_NUMBER : VALUE_TEXT;
}

const struct directive *directive_find(const char *name)
{
    static struct directive copied[CONFIG_ROWS_MAX]; /* by row, so that each has one address */
    const struct directive *listed = directive_in_table(name, strlen(name));
    if (listed != NULL)
        return listed;
    struct directive *directive = copied;
    CONFIG_FOR_EACH (row, CONFIG_KEYS) {
        *directive = (struct directive){.names = row->key->redis, DIRECTIVE_COPIED, form_of(row->key)};
        if (directive_names_have(row->key->redis, name, strlen(name)) ||
            directive_names_have(row->key->valkey, name, strlen(name)))
            return directive;
        directive++;
    }
    return NULL;
}

struct config_row directive_setting(const struct directive *directive)
{
    CONFIG_FOR_EACH (row, CONFIG_KEYS)
        if (directive_names_have(row->key->redis, directive->names, strcspn(directive->names, " ")))
            return *row;
    return (struct config_row){.key = NULL};
}
