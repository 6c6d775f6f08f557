/* evidence.h - notes in the server's diary (base/cargo/diary.h) what may explain a change of leader. No decision of
 * Raft depends on any of this. reports.h passes the diary on to operators.
 *
 * A leader knows best why it gives up, but often cannot be asked afterwards: it has stopped, or waits for its disk. So
 * it names the reason in its TIMEOUT_NOW, and in its answers to pre-votes.
 *
 * Threads:   the server's thread. */
#ifndef RAFT_EVIDENCE_H
#define RAFT_EVIDENCE_H

#include "base/clock.h"
#include "base/cargo/message.h"

struct peer;
struct server;

/* This node's observations since the last known leader began. */
struct evidence {
    raft_term term; /* of that leader; 0: we have known none */
    raft_id leader_id;
    int64_t heartbeat_time_us; /* the cluster's time in its last message */
    int64_t irregular_us;      /* when one of its messages last came late */

    int64_t awake_us;       /* when our last wait ended; 0: none has */
    struct holdups holdups; /* as they were while we were punctual ... */
    int64_t holdups_us;     /* ... at this time; 0: never */

    /* If we are that leader. */
    int64_t review_us;      /* when to look for false alarms again */
    enum resignation stall; /* why our heartbeats were last overdue; RESIGNATION_NONE: they never were */
    int64_t stall_began_us, stall_ended_us;
};

void evidence_review(struct server *server);  /* before each wait: notes a new leader, and dismisses false alarms */
void evidence_watch(struct server *server);   /* after each wait, with or without a letter */
void evidence_message(struct server *server); /* the present message is acceptable */
void evidence_closed(struct server *server, struct peer *peer);    /* its urgent connection has closed */
void evidence_restarted(struct server *server, struct peer *peer); /* a new process of it has connected */

/* Returns whether a peer has given up leadership for a stalled disk, and has been connected but silent since. */
bool evidence_seems_stalled(const struct server *server, const struct peer *peer);

/* Notes why we give up the lead. Only the first call in a term counts. */
void evidence_resign(struct server *server, bool hands_over);

/* Adds that reason to a message, unless we have heard of a successor. */
void evidence_tell(const struct server *server, struct message *message);

/* Tells the followers other than the successor if a stalled disk is the reason for a transfer. They would otherwise
 * count it as planned. The message is a refused pre-vote of no round, from which every version takes only the
 * reason. */
void evidence_announce(struct server *server, raft_id successor_id);

#endif
