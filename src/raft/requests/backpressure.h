/* backpressure.h - makes writes wait, and lets reads continue, while the leader cannot take more entries.
 *
 * Usually a node whose queue of writes is full takes no request at all from its clients, until the next commit or
 * response makes room. That is not enough in two cases, which the leader reports in its heartbeats:
 *
 * Full:      the leader's unsaved entries have reached their bound. The followers may commit without the leader's disk,
 *            so no other queue fills up. Every node then holds its clients' writes. The bound is exceeded only by the
 *            requests that the followers had already forwarded (FORWARD_WINDOW_BYTES).
 * Stalled:   the leader's disk, or its commits, have stood still for disk_stall_us. A node whose queue is full then
 *            holds only the writes, because the wait may be long.
 *
 * Holding:   a held request waits here instead of on the pile, so that reads can pass it. Queries that must follow
 *            earlier writes are held, too. They all return to the pile in their order. The watcher gets a status with
 *            `holds_writes`, and should stop sending writes.
 * Timeouts:  while the log is full but not stalled, the watcher gets a LETTER_FLOWING for each heartbeat.
 * Threads:   the server's thread. */
#ifndef RAFT_BACKPRESSURE_H
#define RAFT_BACKPRESSURE_H

#include "base/letter.h"

struct server;

struct backpressure {
    raft_term term; /* of the leader that the next two fields describe, which may be this node */
    bool is_log_full, is_stalled;
    bool writes_may_wait; /* one of the two holds for the leader of the present route */
    bool holds_writes;
    struct letter *held; /* the newest held request. Each names the one before it as `next` */
    int64_t progress_us; /* when the watcher was last told of progress */
};

void backpressure_heard(struct server *server); /* the present message is a heartbeat of our leader */

/* Starts or stops holding writes. Called between any two letters, when the route is up to date. Returns when to call it
 * again at the latest. */
int64_t backpressure_go_on(struct server *server);

/* Returns whether the requests of clients must stay on the pile. */
bool backpressure_stops_clients(const struct server *server);

/* Takes over the present letter, a client's request, if it must wait. Returns whether it has. */
bool backpressure_hold(struct server *server);

void backpressure_release(struct server *server); /* puts the held requests back on the pile */

#endif
