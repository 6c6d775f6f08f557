/* submissions.h - the proposals of mailraft_node_submit(), for which no thread waits.
 *
 * They form one queue, in the order in which they were made. The watcher sends them, and settles their outcomes:
 *
 *     first          unsettled                          unsent           last
 *       | ready to take | on their way, or just answered | wait to leave |
 *
 * Order:     one route logs requests in the order in which they were sent (raft/requests/tags.h). So all that are on
 *            their way belong to one view, and none leaves in the next one before they are answered. Trials overtake
 *            and are overtaken, so with a machine that has them, only one submission is on its way.
 * Repeating: a submission that was not executed has *returned*. Then no other leaves until all are answered. Those that
 *            have returned are sent again, unless a later one may have been executed.
 * Memory:    a submission counts, with its request and its answer, until its receipt is taken. An answer that has
 *            not come is taken to be as large as the recent ones. Holding back what was admitted would be stricter, but
 *            a thread that waits for a barrier takes no receipts.
 * Threads:   the caller holds the node's mutex, except for submissions_deliver(). */
#ifndef LIBRARY_SUBMISSIONS_H
#define LIBRARY_SUBMISSIONS_H

#include "base/letter.h"
#include "base/thread.h"
#include "net/bell.h"

struct mailraft_node;
struct submission;

struct submissions {
    struct submission *first, *unsettled, *unsent, *last; /* NULL: there is no such one */
    size_t count, bytes;
    size_t answer_bytes;                /* the size of the largest recent answer */
    uint64_t made_count, settled_count; /* since the start */
    size_t waiter_count;                /* of the calls that wait for settled_count to grow */

    size_t flying_count;
    uint64_t view;     /* in which the last one was sent */
    bool has_returned; /* one of those on their way has */
    int64_t retry_us;  /* none leaves again in that view before this time */

    struct wake ready; /* for the thread that calls on_receipt */
    struct bell bell;  /* rung while a receipt is ready; fd -1: the program has not asked for it */
};

void submissions_init(struct submissions *queue);
void submissions_fini(struct submissions *queue); /* drops the receipts that were not taken */

/* Takes the answer to a submission that is on its way, and moves the bytes out of `answer`. */
void submissions_answered(struct mailraft_node *node, struct submission *submission, enum outcome outcome,
                          struct mailraft_buffer *answer);

/* Settles what can be settled, and adds the letters that may leave now. Returns when to call it again at the latest.
 * Once the node has ended, it settles all. */
int64_t submissions_go_on(struct mailraft_node *node, struct letter_list *letters);

/* Calls on_receipt with each receipt, until the node has ended. context: the node. */
void submissions_deliver(void *context);

#endif
