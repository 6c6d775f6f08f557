/* local_reads.h - answers clients' queries from this node's own copy, behind a barrier (raft/requests/barriers.h).
 *
 *                 the barrier leaves            it ends         the machine is lent, and the command is fast
 *     gathered ----------------------> waiting ---------+----------------------------------------------------> answered
 *                                                       |                                                         ^
 *                                                       +--> handed to this node's applier -----------------------+
 *
 * A barrier serves only queries that came before it left. For the queue, a query is in flight in all three stages, and
 * its answer takes the path of any reply (outcomes.h).
 *
 * Which:     only a client's own command for the store. Some of the node's queries only the leader can answer, and
 *            others are meant to prove that the leader has entries. pipeline.h says when a session may read locally.
 * Overlap:   between near nodes, one barrier is under way at a time. Between far ones, they leave at intervals
 *            (base/min_rtt.h). If a later one ends first, it serves the earlier queries before its own.
 * Order:     a query is handed to the applier while an earlier one of its session is there.
 * Users:     a query keeps the stamp with which it gathered. The own copy checks that, as the leader's would.
 * Recall:    if a barrier fails or the route changes, the queries before the applier are sent again. After a failure,
 *            all queries go to the leader for one heartbeat. The applier of a follower may hang with its disk. So
 *            handed queries are recalled, too, if for a heartbeat it neither answers the first nor works on any.
 * Threads:   the clients' thread. */
#ifndef REDIS_LOCAL_READS_H
#define REDIS_LOCAL_READS_H

#include "redis/queue/session_state.h"

bool local_reads_may_take(const struct exchange *exchange); /* by its kind, and by the state of this node */

/* Takes over the LETTER_READ of an exchange in flight. */
void local_reads_add(struct sessions *sessions, struct letter *query);

/* Returns whether a LETTER_REPLY is that of a barrier, and handles it if so. */
bool local_reads_take_reply(struct sessions *sessions, const struct letter *reply);

/* Holds the queries that wait for a barrier, because the route has changed or ended. The caller sends them again. */
void local_reads_recall(struct sessions *sessions);

/* These two end a round. The first watches the applier, and returns whether queries were recalled during the round, and
 * wait to be sent again. The second adds a barrier to sessions->letters, if one is due. */
bool local_reads_check(struct sessions *sessions);
void local_reads_send(struct sessions *sessions);

int64_t local_reads_due_us(const struct sessions *sessions); /* a round must end at this time */

void local_reads_fini(struct sessions *sessions);

#endif
