/* liveness.h - the leader's view of which members are down. Every node reports it to the clients of Sentinel and
 * Cluster. A follower's own connections would not do: they stay open if a member freezes, and they may be broken
 * although the member serves clients.
 *
 * Down:      a member is down if it is not connected to the leader, has a stuck link with it, or has not answered for a
 *            second or an election timeout, whichever is longer. It stays down until it has answered, and has loaded
 *            its snapshot. A learner whose memory is full counts as down too.
 * Gone:      a member is gone if the leader has not heard from it for a minute. If it still runs, it serves no clients.
 * Spreading: the leader names these members in its probes (raft/repair/links.h).
 * Threads:   the server's thread. */
#ifndef RAFT_LIVENESS_H
#define RAFT_LIVENESS_H

#include "base/status.h"

struct server;

void liveness_judge(struct server *server); /* before each round of probes */
void liveness_describe(const struct server *server, struct message *probe);
void liveness_take(struct server *server); /* the present message is a LINK_PROBE */

enum liveness liveness_of(const struct server *server, int position);
bool liveness_is_gone(const struct server *server, int position);

#endif
