/* vote.h - decides whether to grant a vote or a pre-vote, in the same way in every role (Figure 2, RequestVote RPC,
 * "Receiver implementation"; dissertation, sections 4.2.3 and 9.6). */
#ifndef RAFT_VOTE_H
#define RAFT_VOTE_H

#include "raft/server.h"

/* Returns whether this node hears a living leader. If we lead, a majority must have answered within the minimum
 * election timeout. Otherwise the leader of our term must have spoken within that time, and its connection must be
 * open. */
bool vote_leader_lives(const struct server *server);

/* Answers the present REQUEST_PRE_VOTE. This changes neither term nor vote. If the leader's connection has closed, a
 * granted pre-vote delays our own candidacy (timer.h). */
void vote_answer_pre_vote(struct server *server);

/* Returns why the present REQUEST_VOTE would disrupt a living leader, or a lease. Such a request is refused, and its
 * term is not adopted. REFUSAL_NONE: it would disrupt none, or the leader itself asked for the vote. *detail: the
 * refusal_detail of struct message. */
enum refusal vote_disruption(const struct server *server, int64_t *detail);

/* Returns why the present REQUEST_VOTE gets no vote in its term. REFUSAL_NONE: it gets one. voted_for: our choice in
 * that term. *detail: as above. */
enum refusal vote_refusal(const struct server *server, raft_id voted_for, int64_t *detail);

/* Logs one line, such as "Sent mail to 3 vote granted: 0 reason=...". deed: "Sent mail to" or "Reading mail from";
 * what: "vote" or "pre-vote". */
void vote_log(const struct server *server, enum log_level level, const char *deed, raft_id peer, const char *what,
              const struct message *answer);

/* Refuses the present REQUEST_VOTE. */
void vote_refuse(struct server *server, enum refusal refusal, int64_t detail);

/* Answers the present REQUEST_VOTE, which is of our term. A new vote must be durable before the answer leaves. So the
 * function starts to save it, and keeps the message, which is handled again afterwards. Returns whether the vote was
 * granted and the answer has left. */
bool vote_answer(struct server *server);

#endif
