/* embedded.h - a node inside a user's program. embedded.c opens, watches and closes it, and calls.c makes its requests.
 *
 * Threads:   the server's thread runs the node. The watcher takes the node's statuses and replies, and wakes the user's
 *            threads that wait for them. The herald calls on_change, so that a slow on_change delays no reply. */
#ifndef LIBRARY_EMBEDDED_H
#define LIBRARY_EMBEDDED_H

#include "base/slots.h"
#include "base/thread.h"
#include "library/setup.h"

struct mailraft_node {
    /* These do not change once the node is open. */
    struct mailraft_options options; /* its config must not be used */
    struct setup *setup;
    struct log *log;
    struct node *node;
    struct pile *pile; /* the watcher's; closed when the node has ended */
    struct thread server, watcher, herald;
    bool has_herald;

    struct mailraft_error failure; /* no class: none. The server's thread writes it before it closes the pile */
    struct board board;

    struct mutex mutex;       /* guards the rest */
    struct wake changed;      /* the status is new, the node stops or has ended, or the last call has returned */
    struct status status;     /* the newest; view 0: the node is still starting */
    int64_t trusted_until_us; /* if the status says that we lead: when that becomes doubtful */
    bool is_stopping;
    bool has_ended; /* no more replies come */

    size_t call_count;    /* of the user's threads for which closing must wait */
    struct slots flights; /* the requests that have no reply yet, even if their callers have given up (calls.c) */
    size_t flight_bytes;  /* how much memory they take */
    int64_t patience_us;  /* the longest timeout so far */
};

/* These are for a thread that holds the mutex. */
void calls_init(struct mailraft_node *node);
void calls_take_reply(struct mailraft_node *node, struct letter *reply); /* takes the reply's bytes */
void calls_end(struct mailraft_node *node);                              /* wakes all that wait for a reply */

#endif
