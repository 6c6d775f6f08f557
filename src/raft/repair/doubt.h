/* doubt.h - what a node does if its data folder must have had an end mark (storage/end_mark.h), and has none. It cannot
 * know whether its log has lost its end.
 *
 * Doubt:     works like an unbounded debt (healing.h), but is kept in memory. The node makes no new mark until the
 *            doubt has ended, so each start finds it again. It ends when the durable log is as up to date as its bound.
 * Bound:     comes from a leader, as that of a debt does. Without a leader, the node asks all voters what they owe, and
 *            the best answer is the bound, because another voter has each entry that was committed with our help. So a
 *            sole voter has its bound at once. A proven debt is never bounded in this way.
 * Rounds:    the answers must come from two rounds in a row. A leader may commit an entry with our old acknowledgement
 *            and that of a voter which has answered already, and then lose it in a crash before it answers itself.
 * Voters:    the lost entries may have changed them. Each change is announced to a majority first (joining.h). So an
 *            answer counts only if its sender knows the same *electorate*: the voters, and the member that is to become
 *            one.
 * Threads:   the server's thread only. */
#ifndef RAFT_DOUBT_H
#define RAFT_DOUBT_H

#include "base/letter.h"

struct server;

struct doubt {
    struct entry_id bound; /* the last entry that the log may have had; zeros: there is no doubt */
    uint64_t round;        /* how many rounds of answers are complete ... */
    struct entry_id best;  /* ... and the best answer in the last one */
};

struct peer_doubt { /* the member's RESPONSE_LOG_END in the present round */
    struct entry_id owed;
    uint64_t electorate; /* 0: it has not responded */
};

/* Returns whether the node starts with a doubt. */
bool doubt_begin(struct server *server);

void doubt_lower(struct server *server, struct entry_id bound); /* does nothing if the present bound is lower */

void doubt_ask(struct server *server);           /* the election timeout has passed, and we may not stand */
void doubt_take_request(struct server *server);  /* the present message is a REQUEST_LOG_END */
void doubt_take_response(struct server *server); /* the present message is a RESPONSE_LOG_END */

#endif
