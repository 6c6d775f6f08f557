/* hands.h - controls single messages in a simulated cluster: the test can lose them, or keep copies and deliver these
 * later. All else is up to the simulator, which checks its invariants as usual.
 *
 * Rules: a rule has a sender, a receiver and a kind of message. A message can match several rules. Only one cluster can
 * be open. */
#ifndef SCENARIOS_HANDS_H
#define SCENARIOS_HANDS_H

#include "check.h"
#include "sim/sim.h"

#define US     1000 /* microseconds in a millisecond */
#define SECOND 1000000

#define ANYBODY 0

/* Kinds of messages, besides the values of enum message_type. */
#define ANYTHING 0
#define ENTRIES  (-1) /* a REQUEST_APPEND_ENTRIES with entries */

/* Starts a cluster of counters, and waits until all nodes follow one leader. */
struct sim *hands_open(uint64_t seed, int count);
/* Lets change() change the settings before the nodes start. */
struct sim *hands_open_with(uint64_t seed, int count, void (*change)(struct node_settings *settings));
void hands_close(struct sim *sim);

/* Loses all such messages from now on. */
void hands_lose(raft_id from, raft_id to, int kind);
void hands_lose_nothing(void); /* ends the losses */
int hands_lost(void);          /* number of lost messages */
raft_id hands_last_lost_to(void);

/* Keeps a copy of each such message from now on, even if the message is lost. */
void hands_keep(raft_id from, raft_id to, int kind);
void hands_keep_nothing(void); /* ends the copying; the copies stay */
int hands_kept(void);
/* Delivers copies of all kept messages to running receivers, in the order in which they were sent, as if their senders
 * had just sent them. Then lets the cluster settle. */
void hands_deliver_kept(struct sim *sim);
/* Delivers a message that the test has made, as if message->server_id had sent it. */
void hands_deliver(struct sim *sim, raft_id to, const struct message *message);
/* Delivers such a message over a connection of an earlier process of its sender. */
void hands_deliver_late(struct sim *sim, raft_id to, const struct message *message, uint64_t incarnation);
/* Delivers a message with these entries of a leader's log, as the leader might have sent it. */
void hands_append(struct sim *sim, raft_id leader, raft_id to, raft_index first, raft_index last);

/* Makes this node the leader, by losing the vote requests of all others. It must be able to win. */
void hands_elect(struct sim *sim, raft_id id);

/* Proposes a request at the leader, and waits until it is applied. */
void hands_write(struct sim *sim, raft_id leader, const char *request);

/* Returns the id that is this many steps after id. After the last member comes the first one: of 5 members, the one 2
 * steps after 4 is 1. */
raft_id hands_next(raft_id id, int steps, int count);

bool hands_all_follow(struct sim *sim, raft_id leader); /* whether all running nodes follow this leader in its term */
bool hands_run_until_all_follow(struct sim *sim, int64_t us); /* waits until all follow some leader */
raft_term hands_term(struct sim *sim, raft_id id);
raft_index hands_last_index(struct sim *sim, raft_id id);

#endif
