/* throttle.h - lets the writes of this node's clients wait while the leader's evictions or disks lag behind them.
 *
 * No write needs this to succeed. But if writes ran ahead, the backstop would evict keys without regard to their use
 * (store/eviction/eviction.h). So a request that may grow a pool is held while its pool and the requests in flight for
 * it exceed the pool's limit by some *slack*. The later requests of its connection wait behind it. All others go on,
 * and so do the writes to other pools.
 *
 * Growth:    the same holds for all data together and the growth limit (raft/repair/growth.h).
 * Patience:  if the data stay too large, the limit was lowered, nothing can be evicted, or this node is behind. Writes
 *            then go on, with only the slack in flight.
 * Disks:     all writes are held while the status has `holds_writes` (raft/requests/backpressure.h). With
 *            `writes_may_wait`, reads do not wait for flight_bytes_max, which the writes in flight may have used up.
 * Room:      a session that is held is not read from. Its requests do not count against flight_bytes_max, until they
 *            take as much again. Otherwise a flood would keep the node from reading any other client.
 * Caches:    writes to caches get only a share of flight_bytes_max, and wait for it in a line of their own, before they
 *            are read. So few of them are ahead of any other request, both here and on the way to the log.
 * Fairness:  once a request waits, the sessions take turns.
 * Threads:   the clients' thread. */
#ifndef REDIS_THROTTLE_H
#define REDIS_THROTTLE_H

#include "redis/queue/session_state.h"

/* Returns the settings and the pools as this node has applied them. They are valid until the next call. */
const struct memory_view *throttle_memory(struct sessions *sessions);
uint64_t throttle_capacity(const struct sessions *sessions); /* store/eviction/maxmemory.h */

/* Returns HOLD_NONE if an exchange may be sent now. It then counts as in flight until throttle_land(). */
enum hold throttle_admit(struct exchange *exchange);
void throttle_land(struct exchange *exchange);
enum hold throttle_hold(const struct exchange *exchange); /* whether the last refusal still holds; changes nothing */

static inline size_t throttle_cache_share(const struct sessions *sessions)
{
    return sessions->settings.flight_bytes_max / 8;
}

void throttle_go_on(struct sessions *sessions); /* sends what has room now; at the end of a round */
int64_t throttle_due_us(const struct sessions *sessions);

#endif
