/* check_sessions.h - checks the queues of a node's sessions between two rounds of its clients' thread. */
#ifndef SIM_CHECK_SESSIONS_H
#define SIM_CHECK_SESSIONS_H

#include "redis/queue/session_state.h"

/* Counts all bytes anew, and checks that each held request has a reason. Returns how many items it has looked at. */
size_t check_sessions(const struct sessions *sessions);

void check_sessions_print(const struct sessions *sessions); /* the held requests and their reasons, on stderr */

#endif
