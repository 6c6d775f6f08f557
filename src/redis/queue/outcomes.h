/* outcomes.h - decides what becomes of a request that needs the leader: when its reply comes, when none comes in time,
 * and when the node ends. The request is answered, sent again, or given up with an error. The certainty that sessions.h
 * promises is kept here.
 *
 * Trust:     a reply may come from another member, so it is checked against its request.
 * Threads:   the clients' thread. */
#ifndef REDIS_OUTCOMES_H
#define REDIS_OUTCOMES_H

#include "redis/queue/session_state.h"

#define OUTCOMES_UNLOGGABLE                                                                                            \
    "ERR the script's answer is too large for the log, so the script was undone. The leader can run it for its own "   \
    "clients"

void outcomes_take_reply(struct sessions *sessions, struct letter *letter); /* LETTER_REPLY */
void outcomes_time_out(struct exchange *exchange, int64_t now_us);          /* client_timeout_us have passed */

/* Takes back a request that has not left, so that its exchange is certainly not executed. */
void outcomes_recall(struct sessions *sessions, const struct letter *letter);

/* Answers every request of a session by what is known of it, and closes the connection. reason: for the errors. */
void outcomes_end(struct session *session, const char *reason);

#endif
