/* ignored_settings.h - the directives of Redis 7.4 that mailraft ignores (directive_table.h). CONFIG can read and set
 * them, because applications tune their Redis when they start. A value stays on its node, until that restarts.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_IGNORED_SETTINGS_H
#define REDIS_IGNORED_SETTINGS_H

#include "redis/configuring/directive_table.h"
#include "redis/queue/session_state.h"

void ignored_settings_init(struct sessions *sessions);
void ignored_settings_fini(struct sessions *sessions);

const struct directive *ignored_settings_find(struct text name); /* NULL: it is none of them */

/* Puts the names that match one of the patterns, each with its value. Returns how many there are. */
size_t ignored_settings_put(const struct sessions *sessions, const struct text *patterns, size_t count,
                            struct mailraft_buffer *out);

/* Returns why CONFIG SET rejects a value, or NULL. */
const char *ignored_settings_check(const struct directive *directive, struct text value);
void ignored_settings_set(struct sessions *sessions, const struct directive *directive, struct text value);

#endif
