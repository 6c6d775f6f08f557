/* saving.h - the state of SAVE and BGSAVE, and the mail and the end of a client that fetches a snapshot.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_SAVING_H
#define REDIS_SAVING_H

#include "redis/queue/session_state.h"

/* The last save, as LASTSAVE and INFO show it: a lone node's dump, or else the newest snapshot. */
struct last_save {
    bool is_under_way, has_failed;
    int64_t saved_us;  /* by the wall clock */
    raft_index index;  /* the last entry that it holds */
    uint64_t portions; /* grows while the next one advances */
};

struct last_save saving_last(const struct sessions *sessions);

/* Only at a lone node. Returns the number of the request. index: an entry that the dump must hold. */
uint64_t saving_ask_dumper(struct sessions *sessions, raft_index index);

void saving_take_part(struct sessions *sessions, const struct letter *letter); /* a LETTER_FETCHED */
void saving_end(struct session *session); /* tells the keeper that this client has left, if it has fetched */

#endif
