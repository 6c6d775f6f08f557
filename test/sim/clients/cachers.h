/* cachers.h - simulated clients that cache the answers to their reads (redis/waiting/tracking.h), and others that
 * write.
 *
 * Cachers: there is one for each mode: default, OPTIN, BCAST, NOLOOP and REDIRECT. A cacher stores each answer when it
 *          comes. It drops a key on its invalidation, and all keys on a null or with its connection. With REDIRECT, it
 *          also ignores an answer if an invalidation came while it waited, because two connections have no order.
 * Calls:   all clients send pipelines of reads, writes, transactions, scripts and blocking pops, at any node. Some keys
 *          expire. The clients have a database of their own, which they flush now and then.
 * Stale:   a cached value is *stale* if a request that was sent after its arrival has read or written another value.
 * Own:     a cacher must lose a value that it has overwritten itself before it gets its next answer. That is not
 *          checked with NOLOOP and REDIRECT.
 * Checked: a cacher with a stale value sends nothing more. Once it has its answers, and while its node is not paused,
 *          it must lose the value: soon after the node has applied the change, or when the node has applied nothing for
 *          the time that conf/manual/client-side-caching.md states. After the faults, each cache must come to agree
 *          with the store. */
#ifndef SIM_CACHERS_H
#define SIM_CACHERS_H

#include "sim/sim.h"

struct cachers *cachers_new(struct sim *sim, int64_t timeout_us); /* timeout_us: the longest election timeout */
void cachers_free(struct cachers *cachers);                       /* NULL is fine */

void cachers_call(struct cachers *cachers); /* checks the caches, and lets some clients send requests */

/* Compares all caches with the store, and hangs up. The faults must have ended, but some nodes may be cut off. */
void cachers_check(struct cachers *cachers, int64_t within_us);

#endif
