/* interruptions.h - notices that this node has kept its clients' commands waiting for longer than SERVICE_GAP_US.
 * Their clients may have given up and continued on another node, so such a command must not simply run.
 *
 * An *interruption* ends the present route (route.h), so every request that has not been logged or forwarded returns
 * to its session. The status counts the interruptions, and the sessions resend only the commands of clients that are
 * still connected (redis/queue/abandoned.h). There are three causes:
 *
 * Pause:     the server's thread has not run. It wakes often enough to tell that from idleness.
 * Stall:     a command has waited on the pile while nothing made progress (backpressure.h, backlog.h).
 * Late:      the leader has rejected a forwarded command, because it came too late (late_forwards.h).
 *
 * A command that waits for a trial cannot return. If trials stand still for that long, later commands are kept from
 * overtaking it instead (trials.h). None of this applies to a cluster of one node, or to the library.
 *
 * Threads:   the server's thread. */
#ifndef RAFT_INTERRUPTIONS_H
#define RAFT_INTERRUPTIONS_H

#include <stdint.h>

struct server;

struct interruptions {
    uint64_t count;
    uint64_t view;      /* the route that the last interruption has ended */
    int64_t awake_us;   /* when the last wait ended; 0: interruptions were off then */
    int64_t moved_us;   /* when commands last made progress or did not wait, or when a stall was last noted */
    int64_t stalled_us; /* when a stall was last noted, which happens once per SERVICE_GAP_US while it lasts */
    int64_t tried_us;   /* like moved_us, for the commands that wait for a trial */
};

/* Returns when the server must wake at the latest, or CLOCK_NEVER. */
int64_t interruptions_due_us(const struct server *server);

/* Looks for a pause or a stall. Called after each wait. Returns whether the route must be updated before the present
 * letter is handled. */
bool interruptions_watch(struct server *server);

/* Checks whether the present letter, a client's command, has waited through a stall. Returns whether the route must be
 * updated first. */
bool interruptions_check_command(struct server *server);

/* Notes that the leader has rejected a command of this view as late. */
void interruptions_note_late(struct server *server, uint64_t view);

#endif
