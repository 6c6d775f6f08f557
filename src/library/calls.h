/* calls.h - a call of one of the user's threads, which waits for the node.
 *
 * Lock:      the thread holds the node's mutex from call_begin() to call_end(), except while it waits or sends.
 * Closing:   mailraft_node_close() waits for all calls that have begun. */
#ifndef LIBRARY_CALLS_H
#define LIBRARY_CALLS_H

#include "library/embedded.h"

#define AGAIN_US 5000 /* the pause before a request is sent again in the same view */

struct call { /* on the stack of its thread */
    struct mailraft_node *node;
    int64_t deadline_us;
    uint64_t view; /* in which the request was last sent */
    struct wake replied;
    raft_index index; /* see call_barrier() */
    bool has_reply;   /* the next two are valid */
    enum outcome outcome;
    struct mailraft_buffer bytes; /* the caller frees them */
};

/* A request that has no reply yet. One of the first three fields is set, unless its owner has given up. */
struct flight {
    struct call *call;
    struct submission *submission;
    uint64_t barrier; /* its number (struct shared_barriers) */
    uint64_t view;
    size_t bytes;
};

void call_begin(struct call *call, struct mailraft_node *node, int timeout_ms);
void call_end(struct call *call); /* the node may be freed at once */
bool call_is_over(const struct call *call);
void call_pause(struct call *call);                       /* until the node changes, but at most for AGAIN_US */
void call_send(struct call *call, struct letter *letter); /* to the server; takes over the letter */

/* Waits until this node's machine has all that is committed. Afterwards call->index is the last entry of that. */
enum mailraft_outcome call_barrier(struct call *call, struct mailraft_error *err);

/* ---- For any thread that holds the mutex ---- */

void calls_init(struct mailraft_node *node);
void calls_fini(struct mailraft_node *node);
void calls_change_view(struct mailraft_node *node);
void calls_abandon(struct mailraft_node *node, uint64_t number);         /* the owner of this flight gives up */
void calls_take_reply(struct mailraft_node *node, struct letter *reply); /* takes the reply's bytes */
void calls_end(struct mailraft_node *node);                              /* wakes all that wait for a reply */

/* Returns when a request that begins now is given up, and lets the server be as patient. */
int64_t calls_deadline_us(struct mailraft_node *node, int timeout_ms);

bool calls_may_send(const struct mailraft_node *node);

/* Notes a flight, and returns its letter for the present view. */
struct letter *calls_launch(struct mailraft_node *node, struct flight flight, enum letter_kind kind,
                            const void *request, size_t size);

/* These three raise the reason of an outcome other than DONE. The first returns DONE if the request may be sent. */
enum mailraft_outcome calls_admit(const struct mailraft_node *node, enum letter_kind kind, size_t size,
                                  struct mailraft_error *err);
enum mailraft_outcome calls_conclude(const struct mailraft_node *node, enum outcome outcome,
                                     struct mailraft_error *err);
enum mailraft_outcome calls_give_up(const struct mailraft_node *node, bool is_uncertain, struct mailraft_error *err);

#endif
