/* dispatch.h - a leader takes the requests that other members forward (forward.h), and sends the answers back.
 *
 * Order:     only the newest connection of a member counts. So the leader takes a member's requests in their order, and
 *            never takes one if an earlier one of the same route was lost. Answers to one member leave in the order in
 *            which they came. Over a slow link, a large one delays later answers to the same member, but no entries and
 *            nothing of other members.
 * Bounds:    if more than DISPATCH_WAITING_MAX bytes of answers wait for one member, its queries get the outcome
 *            "uncertain" before they are carried out, and are asked again. That outcome also replaces an answer of more
 *            than DISPATCH_SMALL_BYTES, unless the answer is the only source for a tagged command. */
#ifndef RAFT_DISPATCH_H
#define RAFT_DISPATCH_H

#include "raft/server.h"

#define DISPATCH_WAITING_MAX (64 * 1024 * 1024) /* less on a small node: settings_queue_bytes() */
#define DISPATCH_SMALL_BYTES 256

/* Takes a LETTER_FLOWING. If a member's large request is still arriving, sends it a REPLY_PROGRESS. The member cannot
 * see this progress itself once the request is in the buffers of the network. */
void dispatch_flows(struct server *server);

/* Takes the requests of a FORWARD of our term if we lead, and refuses them otherwise. */
void dispatch_take(struct server *server);

/* Refuses the requests of a FORWARD of an earlier term. */
void dispatch_refuse(struct server *server);

/* Takes a LETTER_REPLY to another member's client. It leaves with the next dispatch_flush(). */
void dispatch_reply(struct server *server);

/* Sends a REPLY_PROGRESS to each member that waits for an answer. */
void dispatch_tell_progress(struct server *server);

bool dispatch_has_gathered(const struct server *server); /* something would leave with dispatch_flush() */
void dispatch_flush(struct server *server);

void dispatch_fini(struct server *server);

#endif
