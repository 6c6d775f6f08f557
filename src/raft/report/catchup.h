/* catchup.h - whether this node has caught up with its cluster. A rolling update waits for that (admin/health.c).
 *
 * Goal:      the node notes the leader's commit index, and the time. It has reached this goal when those entries are
 *            durable and applied here. One entry of the leader's own term must be applied, too, because until then the
 *            leader's commit index may be too low. Then the node notes the next goal. Any program can be the leader.
 * Old mail:  heartbeats wait in the leader's outbox while a node is away, and name old commit indexes. So a follower
 *            that has not caught up raises each goal for the shortest election timeout, before it goes by it.
 * Patience:  5 seconds and 10 election timeouts. A node has caught up when it reaches a goal within a quarter of that.
 *            It has fallen behind when the last goal that it reached is older than all of that. So neither a failover
 *            nor a burst of writes changes the verdict, but being cut off does.
 * Busy:      the time of a long command does not count. All nodes apply it together, so all would fail their probes. */
#ifndef RAFT_CATCHUP_H
#define RAFT_CATCHUP_H

#include "base/cargo/message.h"

struct server;

/* How far this node is behind its cluster. */
struct catchup {
    struct catchup_goal {
        raft_term term;   /* in which it was noted; 0: there is no goal */
        raft_index index; /* the leader had committed no later entry ... */
        int64_t noted_us; /* ... at this time */
        bool is_fixed;    /* later messages do not raise it */
    } goal;
    int64_t own_due_us; /* leader: when to note the next goal */
    int64_t looked_us;  /* the last call of catchup_go_on() */
    int64_t until_us;   /* until when the node counts as one that has caught up; 0: it never has */
};

void catchup_heard(struct server *server); /* the message is a REQUEST_APPEND_ENTRIES of our leader */

/* Keeps server->catchup.until_us up to date. Called between any two letters. */
void catchup_go_on(struct server *server);

/* Returns how long ago the node noted the last goal that it has reached in time. */
int64_t catchup_lag_us(const struct server *server);

#endif
