/* raft_commands.h - the mail that RAFT waits for.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_RAFT_COMMANDS_H
#define REDIS_RAFT_COMMANDS_H

#include "redis/queue/session_state.h"

void raft_take_diary(struct sessions *sessions,
                     const struct letter *letter); /* a RESPONSE_DIARY, for RAFT WHY or SURVEY */

#endif
