/* gathering.h - the room that queued commands and watched keys share. transaction.h has the rules.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_GATHERING_H
#define REDIS_GATHERING_H

#include "redis/queue/session_state.h"

/* Returns whether `more` bytes are allowed. The commands of a transaction may take as much as a request, and so may the
 * keys that a session watches. */
static inline bool gathering_allows(const struct session *session, size_t gathered, size_t more)
{
    return gathered + more <= session->sessions->settings.request_bytes_max;
}

/* Gives back room that the session has used. */
static inline void gathering_give_back(struct session *session, size_t bytes)
{
    struct sessions *sessions = session->sessions;
    usage_remove_gathered(session, bytes);
    if (sessions->foremost == session)
        sessions->foremost = NULL;
}

#endif
