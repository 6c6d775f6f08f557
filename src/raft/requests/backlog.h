/* backlog.h - busy is not dead: clients that wait behind long work are told that it moves, so that they do not time
 * out.
 *
 * A leader reports progress to its own clients, and to each member whose requests it has not answered yet. Such a
 * report travels like an answer. So none arrives if the requests or the answers cannot get through. A follower reports
 * progress while its clients wait for its own log (tags.h). Nobody reports progress if entries take longer to commit
 * than their size explains, or if the state machine hangs or waits for a disk that does.
 *
 * A node whose machine counts its steps also reports that its own applier is busy, with a LETTER_BUSY or a
 * LETTER_APPLYING. These count only for clients that wait for this applier, because they say nothing of the
 * leader. */
#ifndef RAFT_BACKLOG_H
#define RAFT_BACKLOG_H

#include "base/cargo/message.h"

struct server;

/* The state of this node's work at the last look. */
struct backlog {
    int64_t due_us;   /* of the next look */
    int64_t moved_us; /* the last look at which entries had been applied, or none waited for their commit */
    raft_index applied_index;
    uint64_t rests, trials, parts;
};

/* Reports progress, if there was any. Looks twice for each heartbeat, or more often if heartbeats are slow. */
void backlog_report(struct server *server);

#endif
