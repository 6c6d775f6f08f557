/* transfer.h - a leader hands leadership over, so that clients need not wait for an election timeout (dissertation,
 * section 3.10). succession.h decides when, and to whom.
 *
 * In a planned hand-over, the leader takes no more requests, and first commits those that it has taken. So no client
 * gets an error. The leader must step down even if the successor fails, because a member that it has refused sends no
 * more requests in this term (route.h). */
#ifndef RAFT_TRANSFER_H
#define RAFT_TRANSFER_H

#include "base/letter.h"

struct server;

struct handover {
    raft_id successor_id; /* 0: none is planned */
    enum resignation reason;
    int64_t due_us;      /* when we stop waiting for it */
    raft_term told_term; /* the last term in which we have told a voter to stand, planned or not */
};

/* The caller must step down, or be stopping, because the successor is elected in spite of our lease (lease.h). */
void transfer_tell_to_stand(struct server *server, raft_id id);

void transfer_plan(struct server *server, raft_id successor_id, enum resignation reason);

/* Hands over as planned if the successor has our whole log, and all of it is committed. A leader whose disk has
 * stalled does not wait for a commit that needs that disk. */
void transfer_go_on(struct server *server);

#endif
