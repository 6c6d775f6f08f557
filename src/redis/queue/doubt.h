/* doubt.h - decides how a client learns of an outage: by a closed connection, by waiting, or by an error.
 *
 * Clients expect a Redis server to be slow or to go away, and many treat an error reply as a bug. But after a closed
 * connection, many send their commands again. So a connection closes in place of -CLUSTERDOWN, -MASTERDOWN and
 * -UNCERTAIN only if that repeats no write.
 *
 * Doubt:     a session is *in doubt* if it has a write that has run or may run, other than a pop that the store gives
 *            back. It stays so until it has neither an exchange nor unread input, because redis-py resends a whole
 *            pipeline. All its requests then wait for up to doubt_timeout_us, and get their errors only after that.
 * Errors:    our tools, the operator port, the Sentinel port, RAFT and logins get their errors at the usual time.
 *            An abandoned session gets its errors, too, because its client does not send anything again (abandoned.h).
 * Threads:   the clients' thread. */
#ifndef REDIS_DOUBT_H
#define REDIS_DOUBT_H

#include "redis/queue/session_state.h"

/* Call this before new input is read. */
static inline void doubt_note_input(struct session *session)
{
    if (session->queue.exchange_count == 0 && !session->doubt.has_input && session->transaction == NULL)
        session->doubt = (struct doubt_state){.until_us = 0};
}

/* Returns whether a session whose time is over may go on waiting. */
bool doubt_lasts(struct session *session, int64_t now_us);

/* Returns whether the connection must close in place of an answer. first: its exchange, or NULL if it has none. */
bool doubt_closes(struct session *session, const struct exchange *first, const struct command *command,
                  struct text answer);

#endif
