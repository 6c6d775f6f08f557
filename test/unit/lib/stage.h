/* stage.h - one real node whose peers the test plays. Most tests of raft/ use it. The node is member 1. Its disk and
 * clock are simulated. It gets only the messages that the test sends. */
#ifndef TEST_STAGE_H
#define TEST_STAGE_H

#include "base/cargo/admin.h"
#include "check.h"
#include "counter.h"
#include "sim/sim.h"

#define US 1000 /* microseconds in a millisecond */

/* Starts a node in a cluster of this size. It is a follower in term 0. Its state machine is stage_counter, unless the
 * settings name another one. */
struct sim *stage_open(int count);
struct sim *stage_open_with(struct node_settings *settings);
/* Starts a node that already has `entries` entries of this term, which is also its current term. */
struct sim *stage_open_with_log(int count, raft_index entries, raft_term term);
void stage_close(struct sim *sim);

struct server *stage_server(struct sim *sim);

/* Each of these functions sends the node messages that bring it into a role, and then forgets what the node has
 * sent. */
void stage_follower(struct sim *sim);      /* a follower of member 2 in term 1 */
void stage_pre_candidate(struct sim *sim); /* a candidate that asks for pre-votes in term 0 */
void stage_candidate(struct sim *sim);     /* a candidate that asks for votes in term 1 */
/* The leader of term 1. All peers are connected. Its first entry, the CONFIG that lists them, is on its way to them. */
void stage_unborn_leader(struct sim *sim);
void stage_leader(struct sim *sim); /* the same, after all peers have acknowledged that entry */

/* Opens all connections between the node and its peers. */
void stage_meet_all(struct sim *sim);

/* Grants the node as many pre-votes and votes as it needs to become the leader. */
void stage_elect(struct sim *sim);

/* Makes a message from a peer with an empty log. */
struct message stage_message(enum message_type type, raft_id from, raft_term term);
/* Makes a REQUEST_VOTE from a peer with the same log as the node. */
struct message stage_request_vote(struct sim *sim, raft_id from, raft_term term);
/* Makes a peer's answer to the node's present request for votes or pre-votes. */
struct message stage_vote(struct sim *sim, enum message_type type, raft_id from, raft_term term, bool granted);

/* Makes a peer's answer to entries or a heartbeat over the node's present connection. The first function acknowledges
 * that all entries up to match_index are durable. The second one says that the peer lacks the entry before the sent
 * ones. */
struct message stage_acknowledgement(struct sim *sim, raft_id peer, enum channel channel, raft_index match_index);
struct message stage_rejection(struct sim *sim, raft_id peer, enum channel channel, raft_index rejected_index,
                               raft_term conflict_term, raft_index conflict_index);
/* Answers the leader's disk check, if it has begun one: the peer would win an election without the leader. */
void stage_report_winner(struct sim *sim, raft_id peer);

/* Delivers a peer's acknowledgement of all entries up to match_index. */
void stage_acknowledge(struct sim *sim, raft_id peer, raft_term term, raft_index match_index);

/* ---- Proposals ---- */

extern struct counter stage_counter;
/* Accepts every request of any size as a command. Applying a command changes nothing. */
extern const struct mailraft_machine stage_plain_machine;

/* Proposes a request at the node, and lets the node handle it. The answer has the same number. */
void stage_propose(struct sim *sim, uint64_t number, const void *request, size_t size);
void stage_propose_line(struct sim *sim, uint64_t number, const char *request);

/* Sends the node a request from a client that knows the present route to the leader (its view, see
 * raft/requests/route.h). The request is a command, a query, or the question how many other members have an entry on
 * disk. behind: the query must see all commands that were proposed before it. */
void stage_ask_command(struct sim *sim, uint64_t number, const char *request);
void stage_ask_once(struct sim *sim, uint64_t number, const char *command); /* it gets no tag, like SCRIPT KILL */
void stage_ask_query(struct sim *sim, uint64_t number, const char *query, bool behind);
void stage_ask_count(struct sim *sim, uint64_t number, raft_index index, uint64_t least);
/* Does so with any view, even a wrong one. */
void stage_ask_over(struct sim *sim, uint64_t view, enum letter_kind kind, uint64_t number, const char *request);

/* Returns the next answer as text: number, outcome, index, and the machine's answer, such as "7 APPLIED 2 5".
 * NOT_EXECUTED has the leader's id instead. Returns "" if there is no answer. The node must still be running. */
const char *stage_reply(struct sim *sim);

/* Sends the leader an operator's request, and replaces it by the answer. Returns the text of the answer. */
const char *stage_admin(struct sim *sim, struct admin *admin);

/* ---- Entries ---- */

/* Returns the terms of all entries as text: "112" means 1@1 2@1 3@2. */
const char *stage_log(struct sim *sim);
/* Makes empty commands with these terms, from index `first` on. The caller frees them. */
struct batch *stage_terms(raft_index first, const char *terms);

/* Makes empty commands of one term, with the indexes first to last. The caller frees them. */
struct batch *stage_entries(raft_index first, raft_index last, raft_term term);
/* Sends the node a leader's message with entries. Takes the batch. */
void stage_append(struct sim *sim, struct message request, struct batch *entries);

void stage_deliver(struct sim *sim, enum message_type type, raft_id from, raft_term term);

/* Sends a message over a connection that belongs to no member. */
void stage_deliver_of_stranger(struct sim *sim, const struct message *message);

/* Returns the next message with entries to this peer, and ignores heartbeats before it. Fails if there is none. */
struct message stage_expect_append(struct sim *sim, raft_id to);
void stage_expect_no_append(struct sim *sim, raft_id to);

/* Returns the next message to this peer. Fails if it is of another type. */
struct message stage_expect(struct sim *sim, raft_id to, enum message_type type);
void stage_expect_silence(struct sim *sim);

#endif
