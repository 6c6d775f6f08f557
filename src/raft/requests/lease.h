/* lease.h - lets a leader answer queries without a round of heartbeats, while a majority has promised to elect nobody
 * else (dissertation, section 6.4.1). Only here does safety depend on clocks: on their speed, not on their date.
 *
 * Length:    the newest CONFIG entry says how long a promise lasts. 0: there are no leases.
 * Promise:   after each heartbeat, a follower neither stands nor votes for that long. A closed connection or a higher
 *            term does not release it. A node that starts promises, too, because it has forgotten its last promise.
 * Lease:     the leader counts a promise from when the heartbeat left, and takes a tenth off for the drift of clocks.
 *            Its own vote needs no promise, because it steps down before it votes.
 * Changes:   a promise counts only if the follower has the leader's newest CONFIG entry on its disk. The leader drops
 *            all promises when it appends another one. So both use the same length, even after a restart. Only a later
 *            leader can cut that entry off, and the lease has ended before there is one.
 * Hand-over: promises do not hold against a successor that the leader has told to stand. That message may arrive at any
 *            time, so its sender never has a lease again in this term: it has stepped down, or it stops (transfer.h).
 * Clocks:    the lease uses the boot clock, so it runs out while the machine is suspended. Promises use the monotonic
 *            clock, because a promise that lasts longer is safe. A hypervisor that stops or moves these clocks breaks
 *            the lease, and no node can notice that. */
#ifndef RAFT_LEASE_H
#define RAFT_LEASE_H

#include "raft/heartbeat.h"

struct server;

/* This node's promise, and what a leader needs to count on the promises of others. */
struct read_lease {
    int64_t promised_us;                /* until when we neither stand nor vote */
    int64_t round_boot_us[ROUNDS_KEPT]; /* as round_sent_us in struct heartbeats, but by the boot clock */
};

/* Promises to elect nobody for the length of a lease, from now on. */
void lease_promise(struct server *server);

/* Promises for the longest lease that this node can have allowed, because a lost CONFIG entry may have set it. */
void lease_promise_longest(struct server *server);

/* Returns how much longer our promise binds us; 0: we are free. */
int64_t lease_promise_left_us(const struct server *server);

/* Notes when the newest round of heartbeats began. To be called before they leave. */
void lease_begin_round(struct server *server);

/* Counts the promise that the present RESPONSE_APPEND_ENTRIES proves, if any. */
void lease_answered(struct server *server);

/* Forgets all promises of others. To be called when we begin to lead, and when we append a CONFIG entry. */
void lease_drop(struct server *server);

/* Returns until when we may read without a round, by clock_boot_us(). Without a lease, this time is in the past. */
int64_t lease_until_us(const struct server *server);

/* Returns whether the lease covers all queries that have arrived so far. Reads the clock anew, because the process may
 * have been paused since server->now_us. A pause after this call does no harm. */
bool lease_holds(const struct server *server);

#endif
