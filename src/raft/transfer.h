/* transfer.h - a leader hands leadership over, so that clients need not wait for an election timeout (dissertation,
 * section 3.10). It brings a follower's log up to date, and tells that follower to stand at once.
 *
 * Forced:    the leader stops, its data is wrong, its disk has less room than a follower's, or its links lose
 *            packets (repair/loss.h).
 * Planned:   an operator wants another leader, a voter has a higher priority (preference.h), the leader is to be
 *            removed, or several of its links are stuck. The leader takes no more requests, and first commits those
 *            that it has taken. So no client gets an error. The leader steps down even if the successor fails, because
 *            a member that it has refused sends no more requests in this term (route.h). */
#ifndef RAFT_TRANSFER_H
#define RAFT_TRANSFER_H

#include "base/letter.h"

struct server;

/* A planned hand-over. */
struct handover {
    raft_id successor_id; /* 0: none is planned */
    enum resignation reason;
    int64_t due_us; /* when we stop waiting for it */
};

/* Returns whether a follower is connected, counts, has no stuck link with us, and has answered within the minimum
 * election timeout. Its log may be behind. */
bool transfer_may_take_over(const struct server *server, int position);

/* The caller must step down, or be stopping, because the successor is elected in spite of our lease (lease.h). */
void transfer_tell_to_stand(struct server *server, raft_id id);

/* Starts HANDING_OVER. Returns false if no follower could take over now. */
bool transfer_begin(struct server *server);

/* If leadership is to be handed over: tells the most up-to-date follower to take over if it has our whole log. To be
 * called when a follower has acknowledged something. */
void transfer_go_on(struct server *server);

/* Returns whether a follower could take over at once. */
bool transfer_is_fit(const struct server *server, int position);

/* Returns the follower that is fit and best suited, or 0 if there is none. */
raft_id transfer_best(const struct server *server);

/* Begins a planned hand-over to a follower that is fit. */
void transfer_plan(struct server *server, raft_id successor_id, enum resignation reason);

/* Steps down, and returns false, if a planned hand-over has taken longer than an election timeout. */
bool transfer_check(struct server *server);

#endif
