/* reads.h - how a leader answers queries without writing to the log: ReadIndex (dissertation, section 6.4).
 *
 * A query passes three stages:
 *   gathered    it waits for the next round of heartbeats. Only a round that begins after the query came can prove that
 *               we still led at that moment. All queries that have gathered share it. It begins when the last round
 *               is answered, or between far nodes after an interval (base/min_rtt.h).
 *   confirming  it waits until a majority has answered that round. While a lease holds, it skips this (lease.h).
 *               So does a client's query from a voter that is a majority with us (barriers.h, "Majority").
 *   confirmed   it waits until its index has been handed to the applier. Its index is reads_index() when it came.
 *               A query behind commands of the same client waits for them, too.
 * Then the applier answers it from the state that the last applied entry has left. If the query meets something that is
 * due to expire, it first waits there for an entry that tells the time (raft/machine/deferral.h).
 *
 * A barrier passes the same stages, and is then given to barriers.h. */
#ifndef RAFT_READS_H
#define RAFT_READS_H

#include "base/cargo/requests.h"
#include "raft/requests/shortcut.h"

struct server;

/* A leader's queries, in the order of their stages. */
struct reads {
    struct letter_list gathered;   /* they came after the last round for queries began */
    struct letter_list confirming; /* they wait for answers to the round in their `number` */
    struct letter_list confirmed;  /* they wait for an entry to be handed to the applier */
    int64_t began_us;              /* of the last round for queries */
    int64_t awaited_us;            /* the latest time for which a query has waited in the applier; 0: none */
    bool wants_reports;            /* a request needs a round to skip vouched entries, even if no query has gathered */
};

/* Returns the entry that must be applied before anything that arrives now reads the leader's state: a query, a barrier,
 * a trial or a read by lease. No node has committed a later entry. It is the highest of the commit index, the vouched
 * index (raft/vouch.h), and the first entry of our term, before whose commit a new leader knows no commit index. */
raft_index reads_index(const struct server *server);

/* Notes reads_index() in a request that arrives now. own_index: another entry that the request must see, or 0. */
void reads_set_index(struct server *server, struct letter *request, raft_index own_index);

/* Returns the index of such a request, less the vouched entries that no follower had committed when it arrived. */
raft_index reads_awaited_index(const struct server *server, const struct letter *request);

/* Returns the permit with which another thread may answer queries while the server waits (shortcut.h). */
struct read_permit reads_permit(const struct server *server);

/* Answers the proposer with OUTCOME_READ as soon as a majority has confirmed that we still lead, and the entry at this
 * index is committed. */
void reads_confirm(struct server *server, raft_index index, const struct proposer *proposer);

/* Takes a LETTER_READ. Keeps the letter. */
void reads_take(struct server *server);

/* Takes a query that another member has forwarded. It may need no round, so call reads_hand_over() after the last. */
void reads_take_forwarded(struct server *server, const struct request *query, const struct proposer *proposer);

/* Takes over a LETTER_BARRIER, which passes the same stages, and then goes to barriers.h. is_confirmed: it needs no
 * round. */
void reads_take_barrier(struct server *server, struct letter *barrier, bool is_confirmed);

/* Returns whether requests wait for a round, and that round may begin. It then begins before the server waits. */
bool reads_want_round(const struct server *server);
int64_t reads_next_us(const struct server *server); /* when that will become true by itself, or CLOCK_NEVER */

/* Returns whether an answer to this round helps to confirm queries. */
bool reads_await_round(const struct server *server, uint64_t round);

/* Lets the gathered queries wait for the round of heartbeats that has just begun. */
void reads_begin_round(struct server *server);

/* Confirms all queries, the oldest first, because a lease holds. */
void reads_skip_round(struct server *server);

/* Confirms the queries whose round a majority has answered. Returns whether there were any. */
bool reads_count(struct server *server);

/* Hands confirmed queries to the applier, if it has the entries that they wait for. */
void reads_hand_over(struct server *server);

/* Refuses all queries that the applier has not got, because we do not lead any more, or stop. */
void reads_abandon(struct server *server);

/* Asks for an entry with this time, because a query waits for one. A follower passes that on to its leader. */
void reads_await_time(struct server *server, int64_t time_us);

#endif
