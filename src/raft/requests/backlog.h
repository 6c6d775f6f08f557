/* backlog.h - busy is not dead: clients that wait behind long work are told that it moves, so that they do not time
 * out.
 *
 * A leader reports progress to its own clients, and to each member whose requests it has not answered yet. Such a
 * report travels like an answer. So none arrives if the requests or the answers cannot get through. A follower reports
 * progress while its clients wait for its own log (tags.h). Nobody reports progress if entries take longer to commit
 * than their size explains, or if the state machine hangs. */
#ifndef RAFT_BACKLOG_H
#define RAFT_BACKLOG_H

#include "raft/server.h"

/* Reports progress, if there was any. Looks at most twice for each heartbeat. */
void backlog_report(struct server *server);

#endif
