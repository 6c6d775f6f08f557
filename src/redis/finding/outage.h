/* outage.h - what clients get while no leader answers this node, because it is cut off or too few members run.
 *
 * Begin:     no leader has answered for leader_timeout_us. A leader counts as answered while a majority follows it.
 * Meanwhile: PING is answered with -MASTERDOWN, as by a replica of Redis that has lost its master. SENTINEL names no
 *            master, so its clients ask the next node. Other commands wait for a leader as usual. Each client may stay
 *            for client_timeout_us and is then disconnected, because most look for another node only when they connect.
 *            queue/doubt.h lets some stay longer, and closes connections in place of most errors.
 *            New clients are accepted, so that operators can ask for the state of this node.
 * End:       there is a route to a leader.
 * Refusing:  with refuse_without_leader, the port for clients takes no connections while this node cannot serve: in an
 *            outage, before its first leader, and while it has a hindrance (base/status.h). The clients
 *            that it has are disconnected at once. Those at the addresses for operators and for Sentinel are not
 *            refused, and are disconnected only at the moment when this node is removed or finds its data wrong.
 * Threads:   the clients' thread. */
#ifndef REDIS_OUTAGE_H
#define REDIS_OUTAGE_H

#include "redis/queue/session_state.h"

/* Takes a new status, before it replaces sessions->status. It may end the outage. */
void outage_take_status(struct sessions *sessions, const struct status *status);

/* Begins or ends to refuse clients. Called after sessions->status was replaced. */
void outage_decide_refusal(struct sessions *sessions);

/* Returns when to call outage_go_on(), which begins the outage or disconnects clients. CLOCK_NEVER: not at all. */
int64_t outage_due_us(const struct sessions *sessions);
void outage_go_on(struct sessions *sessions, int64_t now_us);

/* Returns whether a connection may close in place of an error. This spares the port for operators, and RAFT, whose
 * errors our tools need. Workers may use the Unix socket, SENTINEL and CONFIG. command: may be NULL. */
bool outage_may_abort(const struct session *session, const struct command *command);

/* Both put the error -MASTERDOWN. */
void outage_put_error(const struct sessions *sessions, struct mailraft_buffer *reply);
void outage_refuse_ping(const struct sessions *sessions, struct mailraft_buffer *reply);

#endif
