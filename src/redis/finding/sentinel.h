/* sentinel.h - what INFO says at the address where this node is only a Sentinel. sentinel.c explains the roles.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SENTINEL_H
#define REDIS_SENTINEL_H

#include "redis/queue/session_state.h"

/* Adds the lines of the section "Sentinel". Without a leader, the master is down and has no address. */
void sentinel_put_info(const struct session *session, struct mailraft_buffer *text);

#endif
