/* embedded.h - a node inside a user's program. embedded.c opens, watches and closes it. The other files of this
 * folder have the rest of mailraft/node.h.
 *
 * Threads:   the server's thread runs the node. The watcher takes the node's statuses and replies, wakes the user's
 *            threads that wait for them, and sends the submissions. The herald calls on_change, and the courier
 *            on_receipt, so that a slow callback delays no reply. */
#ifndef LIBRARY_EMBEDDED_H
#define LIBRARY_EMBEDDED_H

#include "base/slots.h"
#include "base/thread.h"
#include "library/setup.h"
#include "library/submissions.h"

/* A barrier serves all calls that began before it left. So only a few are on their way, however many calls have timed
 * out. They are numbered from 1, in the order in which they leave. */
struct shared_barriers {
    uint64_t sent;        /* the newest one */
    uint64_t awaited;     /* the newest one, if it has no reply yet; otherwise 0 */
    uint64_t answered;    /* the newest one that has passed or was refused */
    enum outcome outcome; /* of that one, like the index */
    raft_index index;
    size_t flying_count;
    int64_t retry_us;    /* none leaves before this time, because one has failed in this view */
    struct wake changed; /* one has its reply, or the node has ended */
};

struct mailraft_node {
    /* These do not change once the node is open. */
    struct mailraft_options options; /* its config must not be used */
    struct setup *setup;
    struct log *log;
    struct node *node;
    struct pile *pile; /* the watcher's; closed when the node has ended */
    struct thread server, watcher, herald, courier;
    bool has_herald, has_courier;

    struct mailraft_error failure; /* no class: none. The server's thread writes it before it closes the pile */
    struct board board;
    _Atomic raft_index applied_index; /* the applier writes these three (raft/settings.h) */
    _Atomic int64_t command_us, apply_us;

    struct mutex mutex;       /* guards the rest */
    struct wake changed;      /* the status is new, the node stops or has ended, or the last call has returned */
    struct status status;     /* the newest; view 0: the node is still starting */
    struct status *published; /* the newest from the board, which has fresher figures; NULL: none yet */
    struct hearing *hearings; /* the calls that wait for diaries (state.c) */
    int64_t trusted_until_us; /* if the status says that we lead: when that becomes doubtful */
    bool is_stopping;
    bool has_ended; /* no more replies come */

    size_t call_count;      /* of the user's threads for which closing must wait */
    struct slots flights;   /* the requests that have no reply yet, even if their callers have given up (calls.h) */
    size_t flight_bytes;    /* how much memory they take */
    size_t abandoned_count; /* how many of them were given up, and are of the present view */
    int64_t patience_us;    /* the longest timeout so far */
    struct shared_barriers barriers;
    struct submissions submissions;
};

/* Checks and copies the options of a program that may be older or newer than this library. *options: all zeros. */
bool embedded_copy_options(const struct mailraft_options *given, struct mailraft_options *options,
                           struct mailraft_error *err);

/* Lets the watcher look at the submissions. Releases the mutex meanwhile. */
void embedded_wake_watcher(struct mailraft_node *node);

/* These are for a thread that holds the mutex (state.c). */
void state_take_status(struct mailraft_node *node, const struct letter *letter);
void state_take_diary(struct mailraft_node *node, const struct letter *letter);
const struct status *state_newest(struct mailraft_node *node); /* valid until the mutex is released, or the next call */
struct mailraft_state state_await_change(struct mailraft_node *node, const struct mailraft_state *told);

#endif
