/* drain.h - brings the clients to rest before this node stops or is removed (raft/departure.h). Afterwards each command
 * is either answered or not executed, so the connections can end without an error, as those of a Redis do.
 *
 * SERVING:    no blocking command begins, and those that sleep are withdrawn (waiting/blocked.h). All else is served
 *             while a worker has just got a job, because it may lose the job if its next commands fail.
 * PAUSING:    a command begins only if it closely follows a write of its session. So each connection ends in a pause
 *             of its client, and not between two commands that move a job. This lasts until all clients pause.
 *             If some do not, scripts end earlier than other writes, because a script may take a job for a later push.
 * FINISHING:  no command begins. Those that were read go on, so that most pipelines end whole.
 * CUTTING:    only the writes that were sent go on, and all that came before them. The rest of each pipeline is
 *             dropped, because it could take many more commits.
 * DONE:       all answers are sent, and all receipts are logged. The server is told so, at a standalone
 *             node after its last dump.
 *
 * Held:      a session whose next command may not begin is *held*: nothing more of it is read. Its connection ends with
 *            the node. So a client of Sentinel loses it only when there is a new leader to find.
 * Unread:    a client repeats the commands whose answers it has not read. So the connection learns which answers belong
 *            to writes, and stays open for them (connection_note_write() in net/clients.h).
 * Giving up: in a lasting outage, or at the deadline, commands under way get their usual errors. Otherwise libraries
 *            would repeat what may have been executed. A blocking command that has slept gets none (queue_give_up).
 * Removal:   commands that need no store still begin, so that an operator can follow or cancel it. If it is cancelled
 *            or stuck, the node disconnects the held clients, and serves again.
 * Settling:  before another voter ends the quorum, and at a second signal, no pop begins or is fetched
 *            (raft/settling.h). The server is told when all receipts are logged. Unless it hurries, busy workers also
 *            get their grace.
 * Threads:   the clients' thread. */
#ifndef REDIS_DRAIN_H
#define REDIS_DRAIN_H

#include "redis/queue/session_state.h"

void drain_take_status(struct sessions *sessions); /* after sessions->status was replaced */

/* Returns whether a request must not begin, and holds its session then. */
bool drain_holds(struct session *session, const struct text *words, size_t count);

bool drain_refuses(const struct sessions *sessions); /* the port for clients must take no connections */

void drain_go_on(struct sessions *sessions); /* at the end of each round */
int64_t drain_due_us(const struct sessions *sessions);

#endif
