/* pipeline.h - the rules that keep a session's requests in order while several of them are in flight. They say when the
 * next request may leave, and whether a request that came back may be sent again. path.h and queue.h obey them.
 *
 * Routes:    a view is the number of the present route from this node to the leader. It changes with the leader, the
 *            term and the connection (raft/requests/route.h). Requests that come back unexecuted are sent again in
 *            their original order. Two rules ensure this. While a session has requests in flight, it sends nothing over
 *            another route. And a request that came back is not sent again while a later one is in flight.
 * Mixed:     a command must not overtake a query, so it waits for the query's answer. In a pipeline, that would cost a
 *            commit for each change of kind. So queries between commands are *logged*: they travel like commands.
 *            On a shared connection, so are the fast queries that follow a recent command. A logged query that
 *            comes back in a failover is logged again. If the log has refused it, it goes on as a plain query.
 * Scripts:   keep their order at the leader, but other requests may overtake them (raft/machine/trials.h). So a session
 *            never has scripts and other requests in flight together. To save a commit at each change of kind, small
 *            requests near a script *join* its trial, and then count as scripts here.
 * Local:     a query reads this node's own copy (local_reads.h), unless its session has a request at the leader. And no
 *            request leaves for the leader while such a query is in flight. Otherwise the earlier of the two could see
 *            the newer state. To return to the own copy, a query waits until the others have landed.
 * Stamps:    all requests in flight have the same stamp (accounts.h). So none behind a stale one is executed.
 * Overtaken: a request that left no entry in the log comes back unexecuted if its answer was lost
 *            (raft/requests/tags.h). Later requests may have been executed all the same. A request is *placed* as soon
 *            as it may have had an effect, or its answer from the data is kept for the client. No request is sent again
 *            once a later one is placed: it gets -CLUSTERDOWN. This rule asks nothing of the leader, so it holds with a
 *            leader of any version. A refusal places nothing, because it neither changes nor shows the data.
 * Answers:   two more rules spare most requests that error. Scripts in a pipeline must leave an entry, even if they
 *            only read, and nothing is sent behind any other script. And if a query's answer arrives after an earlier
 *            request has come back, that answer is dropped, and both are sent again.
 * Threads:   the clients' thread. */
#ifndef REDIS_PIPELINE_H
#define REDIS_PIPELINE_H

#include "redis/queue/session_state.h"

/* A larger answer to a query is thrown away if there is no room for it, and asked for again later. After such an
 * answer, the next queries are not logged, and take no shortcut. */
#define ANSWER_SMALL ((size_t)16 * 1024)

/* The answers that a session expects may take this many bytes together, or less if its connection has less room. */
#define ANSWERS_MAX ((size_t)4 * 1024 * 1024)

/* ---- Sending ---- */

void pipeline_arrive(const struct exchange *exchange); /* notes a new request */

/* Returns why a request cannot leave on this path now, or HOLD_NONE. */
enum hold pipeline_hold(const struct exchange *exchange, enum request_path path);

/* Checks only the reasons before HOLD_STAMP, which need no exchange. number: UINT64_MAX for a future request. */
enum hold pipeline_hold_of_path(const struct session *session, enum request_path path, uint64_t number);

/* Counts a request as in flight. session->queue.unsent must have moved past it. Returns whether its trial must leave an
 * entry, even if it only reads. */
bool pipeline_depart(struct exchange *exchange, enum request_path path);

/* Counts a request as no longer in flight. */
void pipeline_land(const struct exchange *exchange);

/* ---- Sending again ---- */

/* Notes that a request is placed. */
void pipeline_place(const struct exchange *exchange);

/* Returns whether a request has come back, and a later one is placed. Ask only when pipeline_hold() allows the
 * request, because only then have all later ones landed. */
bool pipeline_is_overtaken(const struct exchange *exchange);

/* Returns whether a query was answered without an earlier request, which has come back and waits to be sent again. */
bool pipeline_has_overtaken(const struct exchange *exchange);

#endif
