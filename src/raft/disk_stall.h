/* disk_stall.h - decides whether a leader whose disk is stalled or very slow keeps its leadership.
 *
 * The leader gives way exactly when the other voters can elect a leader and commit without it. Otherwise it stays for
 * as long as the stall lasts, because reads need a leader but no disk, and the followers may still commit its entries.
 *
 * Stalled:   the leader's entries have waited for disk_stall_us. After such a sync, half of that time is enough, until
 *            one sync is faster. So a series of slow syncs counts as one stall.
 * Check:     during a stall, the leader starts one check after another (disk_check.h). A voter's disk does better if it
 *            syncs in a quarter of the leader's time, and within half of disk_stall_us or of the longest election
 *            timeout, whichever is more. There is no check while large entries are slow to reach the followers.
 * Transfer:  after the first positive response, the leader waits briefly for others. The best electable voter that
 *            keeps up then takes over. If there is none, but some voter would win, the leader steps down.
 * Exempt:    a sole voter stays, and so does a leader that drains, because it could not save its successor's term
 *            (departure.h). A leader steps down without asking if its disk is full, if it is stopping, or if the
 *            cluster has not been bootstrapped yet.
 * Memory:    requests/backpressure.h bounds the unsaved entries of a leader that stays.
 * Safety:    does not depend on this file. An entry counts towards a majority only where it is durable.
 * Threads:   the server's thread, while it leads. */
#ifndef RAFT_DISK_STALL_H
#define RAFT_DISK_STALL_H

#include "raft/quorum.h"

/* All zeros at the beginning of a term. */
struct disk_stall {
    int64_t slow_sync_us; /* how long the last sync took, if it was part of a stall; otherwise 0 */
    int64_t waited_us;    /* how long the disk had stalled when the others were found to do better */

    uint64_t round;      /* the number of the newest check; 0: there was none */
    int64_t asked_us;    /* when that check began */
    int64_t decide_us;   /* when to act on its responses; 0: none has been positive */
    peer_set successors; /* the voters that are electable */
    bool has_winner;
};

/* Notes that a sync of entries has ended, for which this node has waited this long. */
void disk_stall_note_sync(struct server *server, int64_t waited_us);

/* Applies the rules above. The leader calls it at each deadline. Returns false if the leader has stepped down. */
bool disk_stall_check(struct server *server);

/* Takes the present RESPONSE_DISK_CHECK. */
void disk_stall_checked(struct server *server);

/* Returns when disk_stall_check() is due next, or CLOCK_NEVER. Further checks need only the heartbeats' deadlines. */
int64_t disk_stall_next_us(const struct server *server);

/* Returns whether the followers that keep up are a majority, so that commits do not need the leader's disk. */
bool disk_stall_allows_commits(const struct server *server);

/* Steps down, and names the disk as the cause. */
void disk_stall_step_down(struct server *server, int64_t waited_us);

#endif
