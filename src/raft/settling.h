/* settling.h - a voter whose stop would end the quorum first lets the other members *settle*: they begin no more pops,
 * and log the receipts of those that they have delivered (redis/drain.h). Otherwise those jobs would be delivered again
 * when the cluster returns.
 *
 * Asking:    from FORMAT_LEVEL_12 on, a stopping voter keeps sending REQUEST_STOP to all members that it reaches. Their
 *            responses say whether they are stopping, too. So it notices when all nodes are stopped at the same time.
 * Waiting:   it stays until a quorum has responded that is not stopping, or else until each member has settled. It does
 *            not wait for a member that has not responded within an election timeout, or beyond its drain's deadline.
 * Settling:  lasts until that voter has gone, its deadline has passed, or its stop no longer ends the quorum. The
 *            status tells the watcher, which answers with a LETTER_SETTLED. A member that stops has settled after its
 *            drain.
 * Threads:   the server's thread. */
#ifndef RAFT_SETTLING_H
#define RAFT_SETTLING_H

#include "base/cargo/message.h"

struct server;

struct settling_state {
    int64_t began_us; /* when our watcher was told to settle; 0: it need not */
    bool is_settled;
    int64_t ask_us; /* when our next REQUEST_STOP is due */
};

struct peer_settling {
    bool has_responded, stops, is_settled; /* by its last RESPONSE_STOP */
    int64_t until_us;                      /* it wants us to settle, and stops by then; 0: it does not */
};

void settling_begin(struct server *server);         /* tells the watcher to settle */
void settling_ended(struct server *server);         /* for a LETTER_SETTLED */
void settling_take_request(struct server *server);  /* the present message is a REQUEST_STOP */
void settling_take_response(struct server *server); /* the present message is a RESPONSE_STOP */

/* Lets the watcher take pops again if nobody wants us to settle. Returns when to call it again at the latest. */
int64_t settling_go_on(struct server *server);

/* Asks the other members if that is due, and returns whether our stop must wait for them. Call it by `ask_us`. */
bool settling_delays_stop(struct server *server);

#endif
