/* node.h - one member of the cluster as a whole: its server, its mailbox, and the threads of its storage and its state
 * machine. A server runs one node. The simulator runs many in one process.
 *
 * Threads:   node_run() turns the calling thread into the server's thread. Any thread may call node_stop() and
 *            node_ask().
 * Start:     the scribe opens the data folder, the mailbox binds its address, the other threads start, and then
 *            server_run() runs. So a node says nothing to others before it knows what it has promised.
 * End:       every pile is closed, every thread joined, every pile freed. A thread that is stuck in the disk or in the
 *            state machine is left behind after NODE_LAST_WORDS_US, because it may never return. The settings
 *            can forbid that. */
#ifndef RAFT_NODE_H
#define RAFT_NODE_H

#include "mail/mailbox.h"
#include "raft/settings.h"

#define NODE_LAST_WORDS_US 150000

struct node;
struct server;

/* log: borrowed until node_free(). */
struct node *node_new(const struct node_settings *settings, struct log *log);

/* Runs the node, and returns true when it was told to stop. Returns false if it could not start or go on. Then err says
 * why, for example BIND_ERROR or STORAGE_ERROR. */
bool node_run(struct node *node, struct mailraft_error *err);

/* Hands the server many letters of clients at once, in their order: LETTER_PROPOSE, LETTER_READ, LETTER_BARRIER,
 * LETTER_REPLICAS, LETTER_ADMIN, LETTER_STATUS_WANTED, LETTER_SAVE_WANTED, LETTER_SAVE_AWAITED,
 * LETTER_REWRITE_WANTED and LETTER_FETCH.
 * Empties the list. A LETTER_DIARIES_WANTED must be alone in its list, and may come only after the first LETTER_STATUS.
 * It takes the control lane, so that a server whose disk hangs still answers it. A LETTER_PROPOSE that `overtakes` must
 * be alone, too, and so must a LETTER_CLIENTS_WANTED or LETTER_CLIENTS_LISTED. They take the inner lane. The proposer
 * of a LETTER_PROPOSE gets exactly one LETTER_REPLY with the outcome, unless the node ends first. */
void node_ask(struct node *node, struct letter_list *letters);

/* Returns the shortcut for queries (shortcut.h), borrowed until node_free(). NULL: there is no state machine. */
struct shortcut *node_shortcut(const struct node *node);

/* Stops the node. A leader hands leadership over first. A second call stops it at once. */
void node_stop(struct node *node);

/* Returns the running server, for the server's own thread and the simulator. NULL: it has not started yet. */
const struct server *node_server(const struct node *node);

/* Returns whether node_run() left a thread behind. That thread may still use the log, the state machine and the
 * proposers' piles, so these must last as long as the process. */
bool node_is_stuck(const struct node *node);

void node_free(struct node *node); /* NULL is fine */

#endif
