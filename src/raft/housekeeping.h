/* housekeeping.h - the calls by which the main loop serves the additions to the paper: members/, requests/, machine/,
 * repair/ and report/. A reader of the paper's Raft can skip them. None of them changes the term or the vote, and the
 * rules on which safety depends are called where they act.
 *
 * Order:     init, begin, then for each letter before_wait, after_wait and perhaps open_letter, and at last fini.
 * Threads:   the server's thread. */
#ifndef RAFT_HOUSEKEEPING_H
#define RAFT_HOUSEKEEPING_H

#include "raft/server.h"

/* Prepares the additions, before the log is read. Allocates nothing. */
void housekeeping_init(struct server *server);

/* Starts the additions when the log has been read. snapshot: the newest one in the data folder; index 0: none. */
void housekeeping_begin(struct server *server, struct snapshot *snapshot);

/* Lets each addition do what is due. Returns when one of them needs the next call, or CLOCK_NEVER. */
int64_t housekeeping_before_wait(struct server *server);

/* Takes note of the wait that has ended, with or without a letter. */
void housekeeping_after_wait(struct server *server);

/* Handles the present letter, which is none of those that inbox.c knows. */
void housekeeping_open_letter(struct server *server);

/* Tells this node's clients if their route to the leader has changed. */
void housekeeping_look_at_route(struct server *server);

/* Answers all clients that still wait, and frees the present letter and the additions' memory. */
void housekeeping_fini(struct server *server);

#endif
