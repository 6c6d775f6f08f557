/* heartbeat.h - a leader's heartbeats, and what the answers prove (Figure 2, "Rules for Servers", Leaders; the check of
 * the quorum: dissertation, section 6.2).
 *
 * Heartbeats leave in numbered rounds, and each answer echoes its round. An answer proves that its sender still
 * followed us when that round left us, not when we read the answer. So a leader that was paused does not take old
 * answers for new ones.
 *
 * Thrift:    a round for queries needs only a majority, like a commit (replication.h). A follower whose answers keep
 *            coming too late *rests* until the next regular heartbeat. That heartbeat is due early if the others have
 *            not confirmed a round within REPLICATION_REST_US. */
#ifndef RAFT_HEARTBEAT_H
#define RAFT_HEARTBEAT_H

#include "base/cargo/message.h"

struct server;

#define ROUNDS_KEPT      1024 /* rounds of heartbeats whose start is known exactly */
#define ROUND_MARK_COUNT 64   /* marks of older rounds; together they reach back two election timeouts */

struct round_mark {
    uint64_t round;
    int64_t sent_us;
};

/* A leader's rounds of heartbeats. */
struct heartbeats {
    int64_t due_us;           /* of the next round */
    int64_t thrifty_due_us;   /* when resting followers get the round that queries wait for; CLOCK_NEVER: none rests */
    int64_t majority_rtt_us;  /* the shortest recent round trip to a majority; 0: not known */
    int64_t committed_us;     /* when this node, as the leader, last raised commit_index ... */
    uint64_t committed_count; /* ... and by how many entries */
    /* Numbers the rounds. It goes on over all terms that we lead: a member that reads an old round late echoes it in a
     * refusal of the present term. */
    uint64_t round;
    uint64_t earlier_rounds;                         /* last round before this term */
    int64_t round_sent_us[ROUNDS_KEPT];              /* when the last rounds left, by number modulo ROUNDS_KEPT */
    struct round_mark round_marks[ROUND_MARK_COUNT]; /* some older rounds; a ring */
    size_t round_marks_set;                          /* how many marks were ever set in this term */
};

/* Begins a new leader's term: no round has been answered yet, and the first heartbeats are due at once. */
void heartbeat_begin(struct server *server);

/* Returns when the next heartbeats are due. They are due early if a follower has not learned of a commit, and no new
 * entries carry the commit index. Otherwise the follower's subscribers and blocked clients would lag by a heartbeat
 * interval. */
int64_t heartbeat_next_us(const struct server *server);

/* Sends a heartbeat to every other member. */
void heartbeat_send(struct server *server);
void heartbeat_send_to(struct server *server, int position); /* to one of them, as a part of the last round */

/* Starts a round of heartbeats for waiting queries (reads.h), even if the last round has only just begun. Heartbeats
 * sent before a query arrived prove nothing about it. Only heartbeats sent afterwards, and answered by a majority,
 * prove that no newer leader had been elected when the query arrived. Rounds overlap only between far nodes.
 * While a lease holds, the queries need no round (lease.h). */
void heartbeat_confirm_reads(struct server *server);

/* Notes the round that the present RESPONSE_APPEND_ENTRIES echoes. */
void heartbeat_answered(struct server *server);

/* Returns until when a majority is known to have followed us, ourselves included. This is the time at which the newest
 * round left that these members have answered. QUORUM_NONE: too few members count. */
int64_t heartbeat_quorum_us(const struct server *server);

#endif
