/* sweeper.h - the leader's errand that ends the leases of silent nodes (store/waiting/leases.h).
 *
 * The sweeper asks the store at least twice a second which lease is over, and logs its end.
 *
 * Terms:     an end is sent once, and only in the term of its check. A node may have renewed with another leader since.
 * Threads:   the clients' thread. */
#ifndef REDIS_SWEEPER_H
#define REDIS_SWEEPER_H

#include "redis/queue/session_state.h"

void sweeper_init(struct sessions *sessions);
void sweeper_fini(struct sessions *sessions);

#endif
