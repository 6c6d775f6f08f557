/* rescue.h - how members complete one another's logs while there is no leader. If each of them is damaged in another
 * entry, none may stand (healing.h), although together they have everything.
 *
 * Asking:    a node with a debt asks all members, and itself, for the entries behind its last one, at each election
 *            timeout. It goes on asking the member that has answered, each time that the entries are durable.
 * Answering: a node answers from its remnant or from its log, if either has the entry that the request names. A node
 *            with a debt also answers a candidate whose log is too short for its vote. So a whole node that is behind
 *            gets what only damaged nodes have. A node that stands back for its replay (succession.h) does the same,
 *            so that a ready node can win.
 * Safety:    entries are only added at the end of a log, and never acknowledged. By log matching (the paper, section
 *            5.3), the longer log is one that a leader of at most our term had. It is as if that leader's message had
 *            come in time.
 * Limit:     only a leader sends snapshots. So if a node needs an entry that is left only in snapshots, and a second
 *            node's debt has no bound, three members may wait for an operator. They may also have to if a lost frame
 *            had replaced entries, because its log then ends on a branch that no member continues.
 * Threads:   the server's thread only. */
#ifndef RAFT_RESCUE_H
#define RAFT_RESCUE_H

#include "raft/server.h"

void rescue_ask(struct server *server);   /* the election timeout has passed, and we may not stand */
void rescue_offer(struct server *server); /* the message is a REQUEST_PRE_VOTE of a candidate whose log is behind */

/* The message is a REQUEST_ENTRIES or RESPONSE_ENTRIES, of at most our term. */
void rescue_take(struct server *server);

void rescue_read(struct server *server);  /* the present letter is a LETTER_ENTRIES_READ */
void rescue_saved(struct server *server); /* more of the log is durable */

#endif
