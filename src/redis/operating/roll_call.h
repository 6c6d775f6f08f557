/* roll_call.h - CLIENT LIST with the clients of all members, for the setting list_all_clients.
 *
 * The command asks every other member for its lines, over the messages that carry diaries (raft/report/evidence.h).
 * That needs neither a leader nor the log. The answer leaves out the clients of a member that is not connected, runs an
 * older version, or does not answer within a second.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ROLL_CALL_H
#define REDIS_ROLL_CALL_H

#include "redis/queue/session_state.h"

void roll_call_begin(struct session *session); /* carries out CLIENT LIST */

/* Takes a LETTER_MESSAGE: another member's question, or its answer. Ignores a diary that no roll call has asked for. */
void roll_call_take(struct sessions *sessions, const struct letter *letter);

#endif
