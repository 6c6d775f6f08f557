/* monitor.h - MONITOR: shows the commands of this node's clients, in the order in which this node takes them.
 *
 * A command's step must not touch another session's queue (queue.h). So the lines of a round are gathered, and leave at
 * its end. They are messages, like those for subscribers: a monitor that reads too slowly is disconnected.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_MONITOR_H
#define REDIS_MONITOR_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

static inline bool monitor_is_on(const struct sessions *sessions)
{
    return !TAILQ_EMPTY(&sessions->monitors);
}

/* Adds the line of a command, unless it is one for administrators. Call it only if monitor_is_on(). */
void monitor_show(const struct session *session, const struct command *command, const struct text *words, size_t count);

void monitor_send(struct sessions *sessions); /* at the end of a round */
void monitor_end(struct session *session);    /* harmless if the session is no monitor */

#endif
