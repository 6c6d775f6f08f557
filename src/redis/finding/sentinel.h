/* sentinel.h - the parts of Sentinel that other commands need. sentinel.c explains the roles.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SENTINEL_H
#define REDIS_SENTINEL_H

#include "redis/queue/session_state.h"

/* Adds the lines of the section "Sentinel". Without a leader, the master is down and has no address. */
void sentinel_put_info(const struct session *session, struct mailraft_buffer *text);

/* Returns false, with an error in session_reply(), if there is no master with this name. */
bool sentinel_check_master(struct session *session, struct text name);

/* Returns whether anonymous_sentinel allows a request without a login: it discovers the nodes, subscribes to Sentinel's
 * events, or is one that libraries send on each connection. The client remains a stranger (net/clients.h). */
bool sentinel_is_public(const struct session *session, const struct command *command, const struct text *words,
                        size_t count);

#endif
