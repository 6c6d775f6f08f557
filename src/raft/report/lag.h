/* lag.h - how old a member's copy of the log is: the time for which it has been missing a committed entry on its disk.
 * A member that has all committed entries has a lag of 0, however long the cluster has been idle.
 *
 * Leader:    measures each member's lag at each heartbeat, once the member has acknowledged an entry in this term.
 * Own lag:   each node also measures its own, because the leader may be gone. A node without a leader cannot tell
 *            whether it misses anything, so its lag is an upper bound: the time since it last knew that it did not.
 * Threads:   the server's thread only. */
#ifndef RAFT_LAG_H
#define RAFT_LAG_H

#include "base/cargo/message.h"

struct server;

struct copy_age {
    int64_t complete_us; /* the member has all entries from before this time, by clock_now_us(); 0: unknown */
    bool is_complete;    /* it had all committed entries at the last measurement */
};

void lag_begin(struct server *server);   /* at startup, when the log has been read */
void lag_measure(struct server *server); /* on the leader, at each heartbeat */
void lag_heard(struct server *server);   /* the present message is a REQUEST_APPEND_ENTRIES of our leader */

/* Returns the lag of the member at this position, which may be this node, or -1 if it is unknown. */
int64_t lag_us(const struct server *server, int position);

#endif
