/* preference.h - moves the lead to the voter with the highest priority (base/cargo/placement.h) that is fit for it.
 *
 * Votes ignore the priority, so safety does not depend on anything here. Even a voter with priority 0 stands, because
 * it may be the only one with the newest log. If all voters have the same priority, nothing here has an effect.
 *
 * Standing:  a voter stands one span later if a connected voter has a higher priority (timer.h).
 * Patience:  a leader hands over (transfer.h) to a voter with a higher priority that has been fit for
 *            settings.preference_wait_us without a break. A leader with priority 0 does not wait that long.
 * Declining: a leader knows only its own links, and not how far a follower's state machine is. So a voter *declines*
 *            in its probes while it knows a reason why it should not lead.
 * Proof:     a link may lose only large packets (links.h). So the leader first asks the successor to try padded probes
 *            on all its links. They must pass, in both directions, with as many members as answer the leader.
 *            Otherwise the leader turns to the next voter, and asks this one again later.
 * Failures:  a hand-over ends the term even if the successor fails. So a voter is *on trial* from when we learn of a
 *            hand-over to it, or see it lead. It fails if it does not lead for six waits, unless it gives way to a
 *            higher priority. Each failure doubles the wait, also for a leader with priority 0. Otherwise terms could
 *            be too short for the leases of dead nodes ever to end. Each further six waits as the leader undo one
 *            failure. Every node counts for itself, because any node may lead next.
 * Operators: a leader that an operator has chosen stays for its term. No hand-over begins while the members change.
 * Threads:   the server's thread. */
#ifndef RAFT_PREFERENCE_H
#define RAFT_PREFERENCE_H

#include "base/cargo/message.h"

#define PREFERENCE_WAIT_US      10000000
#define PREFERENCE_FAILURES_MAX 9 /* so the wait grows to 85 minutes */

struct peer;
struct server;

/* How one peer has done as a leader, and how near it is to becoming one. */
struct aspirant {
    unsigned failures;
    bool is_on_trial;

    /* As its newest probe says. */
    bool declines;
    uint32_t proven_members;

    /* Only for a leader. */
    raft_term fit_term;    /* it has been fit in this term ... */
    int64_t fit_since_us;  /* ... and since this time; fit_term 0: it is not fit */
    raft_term logged_term; /* the last term in which we have logged that we wait for it ... */
    raft_term warned_term; /* ... and that its proof has not come */
    int64_t retry_us;      /* it is not due before, because its last proof has not come */
};

/* This node's own part in it. */
struct preference {
    raft_term seen_term;    /* of the newest leader that we know ... */
    int64_t trial_began_us; /* ... and when its present six waits began */
    raft_term chosen_term;  /* an operator has chosen us as the leader of this term; 0: never */
    raft_id asked_id;       /* leader: the voter that is to prove its links; 0: none ... */
    int64_t asked_us;       /* ... and since when that proof is due */
    int64_t prove_until_us; /* follower: our leader wants a proof until then */
};

int preference_priority(const struct server *server, int position);

/* Returns whether a voter with a higher priority could stand before us. The leader that we have lost does not count. */
bool preference_has_superior(const struct server *server);

/* Returns whether a leader should choose one follower rather than another, if both are healthy. */
bool preference_outranks(const struct server *server, const struct peer *peer, const struct peer *other);

/* Puts a voter on trial, because it is told to take over. */
void preference_note_successor(struct server *server, raft_id id);

/* Notes who leads, and judges the voters on trial. Called between any two letters. */
void preference_watch(struct server *server);

/* Plans a hand-over if one is due. A leader calls this before its heartbeats. */
void preference_check(struct server *server);

/* ---- For the rounds of probes ---- */

bool preference_wants_padding(const struct server *server);
void preference_describe(const struct server *server, const struct peer *receiver, struct message *probe);
void preference_take(struct server *server, struct peer *sender); /* the present message begins a new round */

#endif
