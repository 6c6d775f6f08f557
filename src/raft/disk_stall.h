/* disk_stall.h - decides whether a leader whose disk has stalled keeps its leadership.
 *
 * Cloud volumes often stall on several machines at once. A leader that gives up then causes an outage: nobody can save
 * a vote, and reads need a leader but no disk. So after disk_stall_us, the leader first finds out whether the others
 * can do better. It appends a TIME entry as a *probe*, even if the write queue is closed to clients.
 *
 * Transfer:  a majority of all voters, not counting the leader, has acknowledged the probe within disk_stall_us, and
 *            the leader's disk is still stalled. The best ready voter that has the probe takes over. If there is none,
 *            the leader steps down. The decision comes first, because a planned transfer stops reads and is final.
 * Stay:      otherwise. Earlier entries prove nothing, because disks may stall one after another. A late
 *            acknowledgement is followed by another probe, but only after half of disk_stall_us, because disks that
 *            stalled together tend to recover at nearly the same time.
 * Limit:     after DISK_STALL_EXTRA_US more of the same stall, the leader steps down. The followers may be healthy
 *            after all, but cut off from the leader, or in need of entries that only its disk has.
 * Exempt:    a sole voter stays, and so does a leader that drains, because it could not save its successor's term
 *            (departure.h). A leader steps down without a probe if its disk is full, if it is stopping, or if the
 *            cluster has not been bootstrapped yet.
 * Safety:    does not depend on this file. An entry counts towards a majority only where it is durable.
 * Threads:   the server's thread, while it leads. */
#ifndef RAFT_DISK_STALL_H
#define RAFT_DISK_STALL_H

#include "base/cargo/message.h"

#define DISK_STALL_EXTRA_US 10000000

struct server;

/* All zeros at the beginning of a term. */
struct disk_stall {
    raft_index probe_index; /* of the newest probe; 0: there was none */
    int64_t probe_us;       /* when that probe was appended */
    bool is_probing;        /* no majority of the other voters has acknowledged it yet */
    int64_t retry_us;       /* the earliest time for the next probe */
    int64_t waited_us;      /* how long the disk had stalled when the transfer was planned */
};

/* Applies the rules above. The leader calls it at each deadline. Returns false if the leader has stepped down. */
bool disk_stall_check(struct server *server);

/* Decides about a probe, after a follower's acknowledgement has been counted. The leader may step down here. */
void disk_stall_answered(struct server *server);

/* Returns when disk_stall_check() is due next, or CLOCK_NEVER. Further probes need only the heartbeats' deadlines. */
int64_t disk_stall_next_us(const struct server *server);

/* Steps down, and names the disk as the cause. */
void disk_stall_step_down(struct server *server, int64_t waited_us);

#endif
