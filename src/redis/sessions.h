/* sessions.h - all clients of this node: their sessions, their requests on the way to the leader, and the clock.
 *
 * A session (session.h) answers some commands by itself, and most queries from this node's own copy (local_reads.h).
 * All others go to the leader: the sessions put a request on the server's pile, and the reply comes back as a letter.
 *
 * Threads:   the clients' thread, which calls the functions of sessions_calls().
 * Order:     a client's commands are executed and answered in the order in which they came, also if some have to be
 *            sent again. pipeline.h has the rules that ensure this.
 * Certainty: a request that was certainly not executed is sent again, over the next route to a leader. If it has no
 *            answer after client_timeout_us, the client gets -CLUSTERDOWN. Queries have no effect, so this is true of
 *            every query. If a command may have been executed, the client gets -UNCERTAIN instead. It gets that earlier
 *            if the server cannot find the outcome in the log (raft/requests/tags.h).
 * Abandoned: the write of a client that has hung up is not sent after an outage (queue/abandoned.h).
 * Time:      client_timeout_us counts from the request's arrival, or from the last sign of progress if that is later.
 *            Such a sign is a LETTER_FLOWING, or the first new route since something was executed. For a request that
 *            waits for this node's own applier, a LETTER_BUSY or LETTER_APPLYING is one, too.
 * Bounds:    the leader is asked for no more answers than a client is likely to read soon, judging by the size of the
 *            latest ones, and for none while it does not read. The time of such a wait does not count for
 *            client_timeout_us. */
#ifndef REDIS_SESSIONS_H
#define REDIS_SESSIONS_H

#include "base/log.h"
#include "net/clients.h"
#include "redis/queue/settings.h"

struct sessions;

/* settings and connection are copied, pile and log borrowed.
 * ask:  puts the letters on the server's pile, and empties the list. In mailraftd: node_ask().
 * pile: the clients' thread's own, to which the server sends replies. */
struct sessions *sessions_new(const struct sessions_settings *settings, const struct connection_calls *connection,
                              struct pile *pile, void (*ask)(void *context, struct letter_list *letters), void *context,
                              struct log *log);
void sessions_free(struct sessions *sessions); /* after the last connection was closed; NULL is fine */

struct clients_calls sessions_calls(struct sessions *sessions);

/* Answers every request by what is known of it, because the node has stopped. Sends nothing to the node any more.
 * Called on the clients' thread, or after that has ended. */
void sessions_end(struct sessions *sessions);

#endif
