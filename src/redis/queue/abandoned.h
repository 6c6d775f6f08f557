/* abandoned.h - drops the waiting writes of clients that have closed their connections while this node could not serve
 * them. Such a client has usually timed out and continued on another node, so its write would overwrite newer data.
 *
 * A client that has hung up may also be one that sends without waiting, or one that has only closed its sending side.
 * So its session is *abandoned* only if one of these holds, too:
 *
 * No leader: this node has had no route to a leader for SERVICE_GAP_US.
 * No answer: the session's oldest request has waited that long for the leader, which has reported no progress. A
 *            session that waits for room goes by the oldest request of all.
 * Failover:  the session has had no answer for that long since the route changed.
 * Resumed:   the server reports an interruption (raft/requests/interruptions.h). Hang-ups may then be hidden behind
 *            unread requests, so every connection is asked, including those that wait to be accepted.
 *
 * Dropping:  an abandoned session sends no more writes. Each gets -CLUSTERDOWN in place of being sent or resent. A
 *            write in flight keeps its outcome, and so does a command of which a part may have run. Reads go on, and
 *            errands belong to no session. A cluster of one node drops nothing.
 * Threads:   the clients' thread. */
#ifndef REDIS_ABANDONED_H
#define REDIS_ABANDONED_H

#include "redis/queue/session_state.h"

#define ABANDONED_REASON "the client has closed its connection while this node could not serve it"

void abandoned_init(struct sessions *sessions);

/* Takes a new status, before it replaces sessions->status. */
void abandoned_take_status(struct sessions *sessions, const struct status *status);

/* Notes that the client sends nothing more. The caller then calls queue_flush(). */
void abandoned_note_hang_up(struct session *session);

void abandoned_note_time_out(struct sessions *sessions, int64_t now_us); /* a request has waited in vain */

/* Asks the connection whether the client has hung up, because it has waited through an interruption. */
void abandoned_check_connection(struct session *session);

void abandoned_forget(struct session *session); /* it is about to be freed */

int64_t abandoned_due_us(const struct sessions *sessions); /* when to call abandoned_go_on(); CLOCK_NEVER: not at all */
void abandoned_go_on(struct sessions *sessions, int64_t now_us);

/* Returns whether a held request must be dropped now. */
bool abandoned_drops(const struct exchange *exchange);
void abandoned_drop(struct exchange *exchange);

/* Logs the dropped writes that have not been logged yet, if there are any. */
void abandoned_log(struct sessions *sessions);

#endif
