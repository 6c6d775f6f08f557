/* timer.h - when a server stands for election: after a random timeout (section 5.2), or earlier if the leader's
 * connection closes.
 *
 * The hint: if a leader's process dies, its sockets close at once. Its followers learn of it long before their
 * timeouts. Then each follower stands after a short random wait, drawn from 0 to a span. The span is four times what
 * one step of an election costs here: the last sync of a ballot plus the slowest round trip that the leader reported,
 * at least 1 ms and at most a quarter of the minimum timeout. A candidate that loses draws from twice the span, and so
 * on up to the ordinary timeout. If the leader lives after all, the refused pre-vote says so and ends the hint. */
#ifndef RAFT_TIMER_H
#define RAFT_TIMER_H

#include "base/cargo/message.h"

struct server;

struct hint {
    bool leader_silent;    /* the leader's connection closed or its time ran out, and it has not spoken since */
    bool has_given_way;    /* the present wait has been made longer for a higher priority */
    bool awaits_replay;    /* the present wait ends early when we have applied our log */
    int64_t span_us;       /* early standing is drawn from 0 to this; 0: no hint */
    int64_t round_trip_us; /* slowest round trip to a follower, as the last heartbeat said */
};

/* Starts the first timeout. A lone node has no leader to wait for, so it stands as soon as its promise has ended. */
void timer_begin(struct server *server, int64_t promise_left_us);

/* Draws a timeout from [min, max), and starts it. Before the first term of a cluster, the wait may be shorter. */
void timer_restart(struct server *server);

/* Logs how long this follower will wait for a leader. */
void timer_tell(struct server *server);

/* Starts the hint, because the connection of the leader that we follow has closed. Does nothing without
 * settings.fast_failover. */
void timer_leader_closed(struct server *server);

/* Ends the hint and restarts the timeout, because the leader has spoken. */
void timer_leader_spoke(struct server *server);

/* Sets how long a candidate waits for answers, when it asks for votes or pre-votes. */
void timer_start_round(struct server *server);

/* Doubles the span for the next wait, because a round has failed. */
void timer_round_failed(struct server *server);

/* Shortens the wait for answers if there is a hint, because this round cannot be won any more. */
void timer_round_lost(struct server *server);

/* Lets us stand within one span after a promise has ended (lease.h). */
void timer_await_promise(struct server *server, int64_t left_us);

/* Lets a candidate ask again when a voter's promise ends. The voter has refused the pre-vote because of it. A round
 * that can still be won keeps an earlier deadline. */
void timer_voter_promised(struct server *server, int64_t left_ms);

/* Waits one and a half spans more, and returns true, if a voter with a higher priority should stand first
 * (succession.h). Without a hint, it waits the span of the election timeout. Does so once in each timeout. */
bool timer_give_way(struct server *server);

/* Lets a follower that has stood back for its replay (succession.h) stand within one span, if that has ended. */
void timer_watch_replay(struct server *server);

/* Lets a candidate with a hint ask again before a voter that gives way can stand. */
void timer_insist(struct server *server);

/* Ends the hint, because a refused pre-vote has shown that the leader lives. */
void timer_false_alarm(struct server *server);

/* Notes that a member with an older log has asked for a pre-vote. That member has lost the leader, too, but may be
 * unable to win. A candidate starts the hint again after a false alarm. A follower stands immediately if it and that
 * member are a majority, so a standby (standby.h) does not prolong a failover. */
void timer_rival_is_behind(struct server *server, raft_id rival);

/* Delays our own candidacy if there is a hint, because we have granted a pre-vote. Otherwise two candidates would split
 * the votes. */
void timer_yield(struct server *server);

#endif
