/* other_clients.h - CLIENT LIST, KILL and UNBLOCK, which concern other clients.
 *
 * Scope:     with list_all_clients, these commands also reach the clients of the other members (roll_call.h). An ID
 *            goes only to the member whose range has it. The Sentinel port knows only its own clients.
 * Absences:  LIST leaves out a member that does not reply. KILL and UNBLOCK then reply with an error, unless the leader
 *            has not heard from that member for a minute.
 *            LIST fails if a member's lines are too long for one message.
 * Addresses: several nodes may each have a client with the same address. So KILL with ADDR or LADDR acts on one node:
 *            on this one if it has a match, and otherwise on the only member that has one. A loopback address or a
 *            Unix socket is looked for only on members that run on this machine.
 * Threads:   the clients' thread. */
#ifndef REDIS_OTHER_CLIENTS_H
#define REDIS_OTHER_CLIENTS_H

#include "redis/queue/session_state.h"

/* Takes a LETTER_MESSAGE in which another member asks about this node's clients, and replies. */
void other_clients_serve(struct sessions *sessions, const struct letter *letter);

/* Completes the CLIENT UNBLOCK that has ended an exchange's wait. This is `end_unblocked` of hooks.h. */
void client_end_unblocked(const struct exchange *exchange, struct mailraft_buffer *answer);

#endif
