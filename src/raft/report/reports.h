/* reports.h - passes reports between members, for operators: diaries (evidence.h), the figures of the status page, and
 * lists of clients. All of them travel in RESPONSE_DIARY. No decision of Raft depends on them, and no message is
 * sent unless an operator asks.
 *
 * Threads:   the server's thread. */
#ifndef RAFT_REPORTS_H
#define RAFT_REPORTS_H

#include "raft/server.h"

/* Gives our diary to the watcher, and asks the other members for theirs. The letter is a LETTER_DIARIES_WANTED. */
void reports_gather_diaries(struct server *server);

/* Puts our diary and figures on the board, and asks the other members for theirs. */
void reports_gather(struct server *server);

/* Sends a member the command of a LETTER_CLIENTS_WANTED, or asks for the list of its clients if there is no command. If
 * the member cannot be asked, the watcher immediately gets an empty response with the `absence`. */
void reports_gather_clients(struct server *server);

/* Answers a member that has asked for the list of our clients. Moves the bytes out of `list`. */
void reports_send_clients(struct server *server, raft_id id, uint64_t round, struct mailraft_buffer *list);

/* Answers a REQUEST_DIARY. Gives any request about clients to the watcher. A RESPONSE_DIARY goes to the watcher, and
 * also to the board if it is a report. */
void reports_pass_on(struct server *server);

#endif
