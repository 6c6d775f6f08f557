/* departure.h - a node that is told to stop, or is next to be removed, first lets its watcher drain the clients.
 *
 * Meanwhile the node works as usual, and its status has the deadline of the drain (redis/drain.h). The watcher reports
 * the end with a LETTER_DRAINED. Without settings.drains, as in the library, there is no drain.
 *
 * Stop:      the phases of server.h begin after the drain, at its deadline, or when a majority has gone. If the
 *            stop would end the quorum, the other members settle their pops first (settling.h).
 * Hurry:     a second LETTER_STOP skips all that, but gives our own watcher 100 ms to settle. A third ends that.
 * Leading:   a leader hands over during the drain, and goes on as a follower. But it first times one commit, and keeps
 *            the lead while that or its own disk is slow. Otherwise an election's syncs would use up the drain's time.
 * Removal:   a member says in each answer to the leader whether it needs a drain. The leader removes it only after that
 *            has ended, but waits for at most DRAIN_US, and not for a member that is down.
 * Threads:   the server's thread. */
#ifndef RAFT_DEPARTURE_H
#define RAFT_DEPARTURE_H

#include "base/cargo/message.h"

struct server;

struct departure_state {
    bool stops;          /* we were told to stop */
    int64_t deadline_us; /* of the drain; 0: there is none */
    int64_t overtime_us; /* a later deadline, while a standalone node writes its last dump; 0: none */
    bool is_drained;
    bool hurries; /* we were told to stop again */

    /* Only for a leader. */
    raft_index timed_index;   /* the entry whose commit is timed; 0: none ... */
    int64_t timed_us;         /* ... and since when; 0: the drain may still end at once */
    bool has_handed_over;     /* only once, because the other nodes may be stopping, too */
    raft_index removal_index; /* the CONFIG entry that names the next member to be removed ... */
    int64_t removal_us;       /* ... and since when we wait for that member */
};

void departure_stop(struct server *server);     /* for a LETTER_STOP */
void departure_draining(struct server *server); /* for a LETTER_DRAINING */
void departure_drained(struct server *server);  /* for a LETTER_DRAINED */

/* Begins or ends a drain. Called between any two letters. Returns when to call it again at the latest. */
int64_t departure_go_on(struct server *server);

bool departure_needs_drain(const struct server *server); /* we may have clients, and have not drained them */

/* ---- On the leader ---- */

void departure_answered(struct server *server); /* a follower has answered, so we may be able to hand over */

bool departure_awaits(const struct server *server, raft_id id); /* this member should drain before its removal */
bool departure_delays_removal(struct server *server);           /* of the configuration's leaving_id */

#endif
