/* succession.h - decides who should lead: when a leader gives up the lead, to whom, and how long anybody waits.
 *
 * Other modules only report facts, and transfer.h carries a hand-over out. Votes ignore all this, so safety does not
 * depend on it. Each reason admits some voters, and the best of them takes over. There is one order for all reasons:
 * by rank (succession.c), room on the disk, lost packets, priority, length of the log, and speed of the answers.
 *
 *     reason                             the successor                           the leader waits for
 *     we stop, or our data is wrong      answers                                 it to have our log
 *     our disk is short of room          has more room                           it to have our log
 *     our disk has stalled               is ready, and can win without us        a check (disk_stall.h)
 *     stuck links cost us the majority   is left to an election                  our back-off, unless commits fail
 *     lossy links stall our commits      has good links, and can win without us  our back-off
 *     several of our links are stuck     is ready                                nothing, but tries this only once
 *     we are removed; an operator asks   is ready                                nothing
 *     a voter has a higher priority      is fit, and has proven its links        that voter's back-off
 *
 * Back-off:  a hand-over ends the term, even if it does not help. So each failure of a voter as the leader doubles the
 *            waits that concern this voter. Otherwise terms would race, and the leases of dead nodes might never end.
 *            We fail if our links force us out. That is forgotten when they work again. Another voter fails if it
 *            leads for less than six times preference_wait_us, unless it gives way to a higher priority. Each such span
 *            as the leader undoes one failure. Every node counts for itself, because any node may lead next.
 * Standing:  a node that would lead badly stands back for a while: if its data is wrong, if its links fail, or during a
 *            replay beside a voter that does not decline. A replay applies entries that were committed long ago.
 *            A voter also lets a higher priority stand first (timer.h). But each voter stands in the end, even with
 *            priority 0, because it may be the only one that can win.
 * Priority:  it moves nothing while the members change, while our disk is stalled, or in a term whose leader an
 *            operator has chosen.
 * Threads:   the server's thread. */
#ifndef RAFT_SUCCESSION_H
#define RAFT_SUCCESSION_H

#include "raft/quorum.h"

#define PREFERENCE_WAIT_US      10000000
#define PREFERENCE_FAILURES_MAX 9 /* so the wait grows to 85 minutes */

struct server;

/* How one voter has done as a leader, and how near it is to becoming one. */
struct voter_record {
    unsigned failures;
    bool is_new_leader; /* it was told to take over, or leads, and has not lasted long enough yet */

    /* Only for a leader with a lower priority. */
    raft_term fit_term;    /* 0: the voter is not fit. Otherwise it has been fit in this term ... */
    int64_t fit_since_us;  /* ... since this time */
    raft_term logged_term; /* the last term in which we have logged that we wait for it ... */
    raft_term warned_term; /* ... and that it has not proven its links */
    int64_t retry_us;      /* when it may try to prove them again */
};

struct succession {
    raft_term seen_term;     /* of the newest leader that we know */
    int64_t lasts_since_us;  /* when that leader began, or last undid a failure */
    raft_term chosen_term;   /* an operator has chosen us as the leader of this term; 0: never */
    int64_t asked_us;        /* since when probing.asked_id should have proven its links */
    raft_term resigned_term; /* the last term that we gave up for our links; 0: none */
    bool has_resigned;       /* our links have not worked since then */
    int64_t failed_us;       /* of our own last failure */
    int64_t forget_us;       /* our failures count at least until then */
};

/* ---- On every member ---- */

void succession_watch(struct server *server);                      /* counts failures; between any two letters */
void succession_note_successor(struct server *server, raft_id id); /* this voter is told to take over */
int succession_priority(const struct server *server, int position);
bool succession_has_superior(const struct server *server); /* a connected one, other than the leader that we lost */
bool succession_awaits_replay(const struct server *server);
bool succession_declines(const struct server *server); /* we should not lead, for a reason that others cannot see */

/* Returns why we stand back, or NULL. is_told: the leader hands over to us, so it has found no better voter. */
const char *succession_obstacle(const struct server *server, bool is_told);

/* Returns false if we stand back or could not lead, for example because our disk or state machine hangs. */
bool succession_may_stand(struct server *server, bool is_told);

/* ---- On the leader ---- */

bool succession_is_ready(const struct server *server, int position);
raft_id succession_best(const struct server *server); /* of the voters that are ready; 0: there is none */
raft_id succession_best_of(const struct server *server, peer_set voters); /* likewise, among these voters */

bool succession_stop(struct server *server);     /* starts HANDING_OVER; false: no follower could take over now */
void succession_answered(struct server *server); /* a log has grown, so a successor may have all of ours */
bool succession_check(struct server *server);    /* at a deadline; false: we have stepped down */
void succession_prefer(struct server *server);   /* looks for a higher priority; before each round of heartbeats */

#endif
