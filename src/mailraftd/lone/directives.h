/* directives.h - finds a directive in the table (redis/configuring/directive_table.h), or among the settings that
 * have a name of Redis.
 *
 * Threads:   one at a time. */
#ifndef MAILRAFTD_DIRECTIVES_H
#define MAILRAFTD_DIRECTIVES_H

#include "config/config_keys.h"
#include "redis/configuring/directive_table.h"

/* Returns the directive with this name, in any case, or NULL. */
const struct directive *directive_find(const char *name);

/* Returns the setting that has the directive's name. Its key is NULL if there is none. */
struct config_row directive_setting(const struct directive *directive);

#endif
