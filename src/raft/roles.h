/* roles.h - the three roles of a server. Each is a function that begins the role, handles mail while the server has it,
 * and ends it. It returns when the role has changed or the server stops. */
#ifndef RAFT_ROLES_H
#define RAFT_ROLES_H

#include "base/cargo/message.h"

struct server;

enum campaign_phase {
    ENTERING,   /* nothing has been asked yet in this round */
    PRE_VOTING, /* asking whether we could win, in the old term (dissertation, section 9.6) */
    STANDING,   /* the raised term and our own vote are on their way to the disk */
    VOTING      /* asking for votes */
};

/* How the rounds of a candidate have gone, for its timer and its log lines. */
struct campaign {
    int64_t began_us;       /* when we stopped being a follower */
    bool false_alarm;       /* a refusal in this round has ended the hint (timer.h) */
    bool round_lost;        /* this round cannot be won any more */
    int rounds_failed;      /* in a row, since we became a candidate */
    int64_t summary_due_us; /* when the next line about failed rounds may be logged */
};

void follow(struct server *server);   /* follower.c */
void campaign(struct server *server); /* candidate.c */
void lead(struct server *server);     /* leader.c */

#endif
