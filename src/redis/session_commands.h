/* session_commands.h - what the inquiry has to know of AUTH and HELLO before they run.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SESSION_COMMANDS_H
#define REDIS_SESSION_COMMANDS_H

#include "redis/commands/commands.h"

/* The login that AUTH or HELLO asks for. */
struct credentials {
    struct text name;   /* empty: the command names several users */
    bool would_succeed; /* by the users that this node knows */
};

/* Returns false if the command is no login. */
bool credentials_of(const struct session *session, const struct command *command, const struct text *words,
                    size_t count, struct credentials *credentials);

#endif
