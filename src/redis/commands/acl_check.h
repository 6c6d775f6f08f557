/* acl_check.h - decides whether a user may give a request. The table of commands says which keys the request names, and
 * what it does to them (key_specs.h).
 *
 * Threads:   any. */
#ifndef REDIS_ACL_CHECK_H
#define REDIS_ACL_CHECK_H

#include "redis/commands/acl_names.h"

/* The numbers are a wire format. If several selectors refuse a request, the reason that comes last here is reported,
 * but a database only if there is no other reason. */
enum acl_reason {
    ACL_ALLOWED,
    ACL_DENIED_COMMAND,
    ACL_DENIED_KEY,
    ACL_DENIED_CHANNEL,
    ACL_DENIED_LOGIN,
    ACL_DENIED_DATABASE,
    ACL_REASON_COUNT
};

struct acl_verdict {
    enum acl_reason reason;
    struct text object; /* the name of the command, the key, the channel or the database; borrowed */
};

static inline bool acl_user_may_do_all(const struct acl_user *user)
{
    const struct acl_selector *first = &user->selectors[0];
    return first->has_all_commands && first->commands.count == 0 && first->has_all_keys && first->has_all_channels &&
           !first->has_database_rule;
}

/* database: in which the request runs. words: the whole request. Their count must fit the command's arity. */
struct acl_verdict acl_check(const struct acl_user *user, unsigned database, const struct command *command,
                             const struct text *words, size_t count);

/* Returns the databases whose commands a request such as MONITOR may show: those of the selectors that allow it. */
acl_databases acl_databases_shown(const struct acl_user *user, const struct text *words, size_t count);

/* Returns the databases whose keyspace events a subscription may get: those of the selectors that allow its channel. */
acl_databases acl_databases_heard(const struct acl_user *user, struct text channel, bool is_pattern);

bool acl_allows_channel(const struct acl_user *user, struct text channel, bool is_pattern);
bool acl_allows_database(const struct acl_user *user, unsigned database);                 /* in any selector */
bool acl_allows_reading(const struct acl_user *user, unsigned database, struct text key); /* with whatever command */

/* Appends why a request is refused, in Redis's words. names_object: even if it is a key or a channel. */
void acl_explain(const struct acl_user *user, struct acl_verdict verdict, bool names_object,
                 struct mailraft_buffer *out);

/* Puts the error for a verdict. beginning: its code, and what else comes before the explanation. */
void acl_put_error(const struct acl_user *user, struct acl_verdict verdict, const char *beginning,
                   struct mailraft_buffer *reply);

/* Takes the note about a command that was denied to a script from the beginning of an answer (struct script_rights).
 * Returns false if there is none. */
bool acl_take_note(struct text *answer, struct acl_verdict *verdict);

extern const struct script_rights ACL_SCRIPT_RIGHTS;

#endif
