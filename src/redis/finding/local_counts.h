/* local_counts.h - PUBSUB as a node of a Redis Cluster answers it: with its own subscribers alone. Libraries ask every
 * node, and add the answers.
 *
 * The store is asked as usual, because it checks the rights and the arguments, and bounds the work for a pattern. Its
 * answer is then cut down to this node. In a transaction or a script, the answer stays that of the whole cluster.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_LOCAL_COUNTS_H
#define REDIS_LOCAL_COUNTS_H

#include "redis/queue/continuation.h"

/* Returns the `finish` for session_ask_store(), or NULL if the store's answer is right as it is. */
finish_function *local_counts_finish_of(const struct session *session, enum store_op op);

#endif
