/* late_forwards.h - keeps a command that was stuck between a follower and the leader from running when the link heals.
 * Its client may have given up long ago, and only the follower can find that out.
 *
 * Time:      a FORWARD says when it left, by the leader's clock. The follower takes the time of the last heartbeat and
 *            adds the time since, so the result is too early by the heartbeat's delay.
 * Gaps:      the leader notes when no byte has arrived on a follower's clients channel for SERVICE_GAP_US, or when it
 *            has not run itself for so long. Probes keep a working link from having such gaps (links.h).
 * Late:      a FORWARD is late if it left more than SERVICE_GAP_US before a gap ended. So a slow link or a long round
 *            trip makes nothing late. A large FORWARD that follows a late one tolerates gaps of up to
 *            LINKS_PATIENCE_US, because it might never get over a lossy link without a shorter one.
 * Rejection: the commands of a late FORWARD get OUTCOME_LATE, and so do all later commands of the same view, which
 *            keeps each client's commands in order. The follower then starts a new view (interruptions.h).
 * Versions:  a FORWARD without a time is never late. Version 1.4 and the library send none, and 1.4 ignores it.
 * Threads:   the server's thread. */
#ifndef RAFT_LATE_FORWARDS_H
#define RAFT_LATE_FORWARDS_H

#include "base/cargo/message.h"

struct peer;
struct server;

struct late_forwards {
    raft_term term;  /* follower: the term in which the next field was heard */
    int64_t lead_us; /* follower: how far the leader's time is ahead of clock_now_us() */
    int64_t poll_us; /* leader: when to look at the clients channels next */
};

/* A leader's record of one member's clients channel. */
struct forward_link {
    uint64_t bytes;                       /* that had arrived at the last poll */
    int64_t moved_us;                     /* when bytes were last found to have arrived */
    int64_t gap_end_us;                   /* when the last gap ended */
    int64_t long_gap_end_us;              /* when the last one of more than LINKS_PATIENCE_US ended */
    int64_t large_late_us;                /* when a large FORWARD last came after a gap; 0: never */
    uint64_t late_incarnation, late_view; /* the route whose commands are rejected; zeros: none */
};

/* ---- The follower ---- */

void late_forwards_hear_leader(struct server *server); /* the present message is a REQUEST_APPEND_ENTRIES */
void late_forwards_stamp(const struct server *server, struct message *forward);

/* ---- The leader ---- */

/* Looks whether bytes arrive on the clients channels, if that is due. Called between any two letters. */
void late_forwards_poll(struct server *server);

/* Notes that the present FORWARD has arrived. */
void late_forwards_note_arrival(const struct server *server, struct peer *peer);

/* Returns whether a command of the present FORWARD must be rejected as late. */
bool late_forwards_reject(const struct server *server, struct peer *peer);

#endif
