/* tolerance.h - the *failure tolerance*: how many more voters may fail, whichever they are, before the cluster stops.
 * No decision of Raft depends on it.
 *
 * Links:     each node names in its probes (raft/repair/links.h) the members that it does not reach. A link works
 *            unless one of its ends says otherwise, so an older program's silence lowers nothing. A link that could not
 *            be opened again counts as broken (credential_check.h).
 * Voters:    a voter counts if it answers the leader, the cluster lists its folder, and its files and disk are fine.
 * Rule:      one voter that reaches a majority is not enough, because its log may be too old to win. Instead, we look
 *            for a group in which each voter reaches k voters, itself included. If k is a majority, the voter with the
 *            group's newest log can win. Each failure lowers k by at most one. So the tolerance is the largest k minus
 *            the size of a majority. With several broken links, the real one may be higher.
 * Spreading: the leader computes the number, and names it in its probes.
 * Threads:   the server's thread. */
#ifndef RAFT_TOLERANCE_H
#define RAFT_TOLERANCE_H

#include "base/status.h"

struct peer;
struct server;

/* The tolerance in the last probe of a leader. */
struct heard_tolerance {
    struct tolerance value;
    raft_term term;
};

struct tolerance tolerance_of(const struct server *server);

void tolerance_describe(const struct server *server, struct message *probe);
void tolerance_take(struct server *server, struct peer *sender); /* the present message is a LINK_PROBE */

/* Adds the tolerance and its causes to a status. */
void tolerance_publish(const struct server *server, struct status *status);

#endif
