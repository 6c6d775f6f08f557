/* client_commands.h - the parts of CLIENT that other commands and the queue need.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_CLIENT_COMMANDS_H
#define REDIS_CLIENT_COMMANDS_H

#include "redis/queue/session_state.h"

void client_describe(const struct session *session, struct mailraft_buffer *out); /* its line of CLIENT LIST */

/* Sets the client's name. Returns false, with an error in session_reply(), if it is not allowed. For CLIENT SETNAME and
 * HELLO. */
bool client_set_name(struct session *session, struct text name);

#endif
