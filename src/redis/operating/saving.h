/* saving.h - the mail and the end of a client that fetches a snapshot.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SAVING_H
#define REDIS_SAVING_H

#include "redis/queue/session_state.h"

void saving_take_part(struct sessions *sessions, const struct letter *letter); /* a LETTER_FETCHED */
void saving_end(struct session *session); /* tells the keeper that this client has left, if it has fetched */

#endif
