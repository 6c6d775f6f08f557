/* throttle.h - lets the writes of this node's clients wait while the leader's evictions lag behind them.
 *
 * No write needs this to succeed. But if writes ran ahead, the backstop would evict keys without regard to their use
 * (store/eviction/eviction.h). So a request that may grow the data is held while this node's data and such requests in
 * flight exceed the limit by some *slack*. The later requests of its connection wait behind it, and all others go on.
 *
 * Patience:  if the data stay too large, the limit was lowered, nothing can be evicted, or this node is behind. Writes
 *            then go on, with only the slack in flight.
 * Fairness:  once a request waits, the sessions take turns.
 * Threads:   the clients' thread. */
#ifndef REDIS_THROTTLE_H
#define REDIS_THROTTLE_H

#include "redis/queue/session_state.h"

/* Returns whether an exchange may be sent now. If so, it counts as in flight until throttle_land(). */
bool throttle_admit(struct exchange *exchange);
void throttle_land(struct exchange *exchange);

void throttle_go_on(struct sessions *sessions); /* sends what has room now; at the end of a round */
int64_t throttle_due_us(const struct sessions *sessions);

#endif
