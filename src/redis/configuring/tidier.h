/* tidier.h - the leader's errand that sets the pace at which all nodes free what is gone (store/reclaim.h).
 *
 * Freeing gets a quarter of the state machine's time. The size of each portion follows from the time that the one
 * before has taken. Only one is in flight, so portions never pile up in front of the clients' requests.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_TIDIER_H
#define REDIS_TIDIER_H

#include "redis/queue/session_state.h"

void tidier_init(struct sessions *sessions);

/* Schedules the errand if the store has a backlog. Call it at the end of each round. */
void tidier_check(struct sessions *sessions);

/* Returns the size of the next portion. The last one has freed `count` in took_us, and was sent period_us ago. */
uint64_t tidier_portion(uint64_t count, uint64_t took_us, uint64_t period_us);

#endif
