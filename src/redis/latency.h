/* latency.h - records how long commands take, from their arrival at this node to their answer.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LATENCY_H
#define REDIS_LATENCY_H

#include "redis/commands.h"
#include "redis/session_state.h"

/* Begins to time the command that the session has just carried out. Records it at once if it has no exchange. */
void latency_begin(struct session *session);

/* Records the command of an exchange that is about to be answered. */
void latency_end(const struct exchange *exchange);

/* Returns the place of a command on the board. It has no name yet if the command was never given. */
struct command_times *latency_times_of(struct board *board, const struct command *command);

#endif
