/* forward.h - requests of this node's clients go on to the leader that it follows, and the answers come back: FORWARD
 * and FORWARDED messages over the clients channel (base/cargo/requests.h). dispatch.h is the leader's end.
 *
 * Certainty: a FORWARD names the term in which its receiver should lead. Nobody accepts it in another term, and nobody
 *            sends it on. The answer is *lost* if the connection that carried the request, the one for the answers, or
 *            the leader's process is gone, or if a later term has begun. Then a query has done nothing, and a tagged
 *            command waits until our own log tells its outcome (tags.h).
 * Stalls:    such a command is uncertain if our log shows no progress for as long as the proposers are patient.
 * Untagged:  the outcome of any other command is uncertain then. But if only the term has ended, the command waits for
 *            another election timeout, because a deposed leader may still learn what became of it.
 * Bounds:    at most FORWARD_WINDOW_BYTES of requests are on their way. Above that, clients wait
 *            (backpressure.h). */
#ifndef RAFT_FORWARD_H
#define RAFT_FORWARD_H

#include "base/cargo/requests.h"
#include "base/slots.h"
#include "raft/requests/route.h"

struct server;

/* A request of one of our clients that went on to the leader, and waits for the answer. */
struct forwarded {
    enum request_kind kind; /* REQUEST_TAGGED also stands for REQUEST_TAGGED_LOGGED */
    bool awaits_log;        /* it is tagged, and the leader's answer will probably not come */
    struct proposer proposer;
    size_t bytes;
    struct route route; /* over which it left ... */
    uint64_t view;      /* ... and the number of that route */
};

#define FORWARD_WINDOW_BYTES (4 * 1024 * 1024)

/* The requests that went over the route, or are about to. */
struct forwarding {
    struct slots requests;      /* that wait for an answer (struct forwarded) */
    size_t bytes;               /* of all of them */
    int64_t due_us;             /* when requests over earlier routes are given up; CLOCK_NEVER: there are none */
    size_t awaiting_log;        /* how many of them have awaits_log */
    int64_t log_moved_us;       /* the last sign of progress for those */
    int64_t patience_us;        /* how long they wait for the next sign, as the latest command says; 0: for ever */
    int64_t doubt_us;           /* ... or this long, if that is more, and our disk has room for the log */
    raft_index committed_index; /* the newest entry that a reply of this term has named for a proposer who awaits it */
    struct mailraft_buffer gathered;  /* requests that leave with the next forward_flush() ... */
    struct route gathered_route;      /* ... over this route */
    struct mailraft_buffer answering; /* empty: memory for the body of a FORWARDED (dispatch.h) */
};

/* Answers the proposer of a waiting request, and forgets the request. Takes the bytes of the answer; NULL: none. */
void forward_settle(struct server *server, uint64_t number, enum outcome outcome, raft_index index, raft_id leader_id,
                    struct mailraft_buffer *answer);

/* Sends the credit of the present letter to the clients' thread, behind the large answers that the letter has brought.
 * Otherwise nothing would bound the answers on that thread's pile. */
void forward_pass_credit(const struct server *server);

/* ---- Asking ---- */

/* Sends the present letter, a client's request, to the leader that we follow, with the next forward_flush(). */
void forward_ask(struct server *server, enum request_kind kind);

/* Sends a REQUEST_READ_INDEX likewise (barriers.h). awaited_us: the time for which a query needs an entry; 0: none. */
void forward_ask_index(struct server *server, const struct proposer *proposer, int64_t awaited_us);

bool forward_has_gathered(const struct server *server); /* something would leave with forward_flush() */
bool forward_is_full(const struct server *server);      /* enough has gathered to leave now */
void forward_flush(struct server *server);

/* Gives the answers of a FORWARDED message to the clients that wait for them. */
void forward_answered(struct server *server);

/* ---- Routes that have ended ---- */

/* Notes that the answers are lost which closed connections should have brought. To be called when the connections with
 * a member have changed. */
void forward_check(struct server *server, int position);

/* Notes that the answers of earlier terms are lost, and asks the leader for a fence if answers of this term are. To be
 * called when the route has changed. */
void forward_leave_behind(struct server *server);

/* Gives up the commands whose time is over. */
void forward_expire(struct server *server);

/* Treats all waiting commands as untagged from now on, because our log cannot tell their outcome. */
void forward_distrust_log(struct server *server);

/* Gives up all requests. */
void forward_fini(struct server *server);

#endif
