/* idle.h - closes connections that have been idle for longer than the setting `timeout`.
 *
 * Idle:      no byte has come or gone, and the client waits for no answer. As in Redis, subscribers and monitors stay.
 *            So do our own tools after their login, because they may compute for long between two commands.
 * Time:      is counted in sweeps, one per second. So a pause of this process makes no client look idle.
 * Threads:   the clients' thread. */
#ifndef REDIS_IDLE_H
#define REDIS_IDLE_H

#include "redis/queue/session_state.h"

int64_t idle_due_us(const struct sessions *sessions); /* of the next sweep; CLOCK_NEVER: there is no timeout */
void idle_sweep(struct sessions *sessions, int64_t now_us);

/* Sets the timeout; 0: none. Idle time before this call counts, too. */
void idle_set_timeout(struct sessions *sessions, int64_t seconds);

#endif
