/* queues.h - the checker for lists and blocking commands. It judges the calls of workers.h.
 *
 * The checker follows the committed log with a model: plain arrays for the lists, and one line of blocked calls. So it
 * knows who has taken each element, even if no client ever hears of it.
 *
 * - The store's lists are those of the model, and each answer is the model's. So elements leave in order, an element
 *   that is given back comes first, and the call that has waited longest is served first.
 * - A call leaves the line, and gives its element back, at the entry that ends its node's lease. That comes no
 *   sooner than STORE_LEASE_MS after the call began to wait.
 * - No element is pushed twice or delivered twice. A refused call has no effect.
 * - A small limit may refuse a push, a move, or a place in the line, and the model follows the store in that. It never
 *   keeps a call from popping an element, nor an element from being given back.
 * - An element that was taken is delivered or given back. It counts as delivered when the node has written it to the
 *   connection. There are two excuses: an LPOP with an unknown result, and a blocking call whose own node asked for the
 *   answer and then ended or was removed. A planned stop that has reached a leader in time is no excuse.
 * - Once QUEUES_PATTERN is declared, a blocking pop from those lists has no excuse. Its element counts as delivered
 *   only when the worker has it. It may come again only after a lease's end, or if its worker breaks the cable. */
#ifndef SIM_QUEUES_H
#define SIM_QUEUES_H

#include "resp/text.h"
#include "sim/world.h"

#define QUEUES_LISTS     3
#define QUEUES_KEY       "queue:%d"
#define QUEUES_PATTERN   "queue:[01]"
#define QUEUES_ELEMENT   "%040d" /* a dozen fill a leaf */
#define QUEUES_PUSH_MAX  16      /* call n pushes the elements from n * QUEUES_PUSH_MAX on */
#define QUEUES_TAG_WIDTH 4       /* the timeout of a blocking call ends with the call's number, in this many digits */

enum queue_verb { QUEUE_PUSH, QUEUE_POP, QUEUE_BLPOP, QUEUE_BLMOVE };
enum queue_result { QUEUE_OPEN, QUEUE_ANSWERED, QUEUE_REFUSED, QUEUE_UNKNOWN };

/* Calls push at the right end, and take from the left. */
struct queue_call {
    enum queue_verb verb;
    int list;
    int other; /* the target of BLMOVE, or the second key of BLPOP, which may be the same as the first */
    raft_id node;
};

struct queues *queues_new(struct sim *sim); /* free() frees it */

/* Notes a call, and returns its number, from 1. Returns 0 if there is no room for more. */
int queues_begin(struct queues *queues, struct queue_call call);
void queues_note_reset(struct queues *queues, int number); /* the worker of a call breaks its cable */
/* Judges the result of a call. life: the number of the life that had its cable. answer: only for QUEUE_ANSWERED. */
void queues_end(struct queues *queues, int number, enum queue_result result, uint64_t life, const char *answer);

/* Lets a store apply an entry. If no other store has applied it before, the model does so, too. */
bool queues_apply(struct queues *queues, const struct mailraft_machine *store, const struct mailraft_entry *entry,
                  struct mailraft_standing *standing, struct mailraft_error *err);
/* Lets another checker follow the log: it is called once with the news of each entry. */
void queues_share_news(struct queues *queues, void (*follow)(void *context, struct text news), void *context);

raft_index queues_index(const struct queues *queues); /* of the last entry that the model has begun to follow */
int queues_length(const struct queues *queues, int list);
bool queues_is_waiting(const struct queues *queues, int number); /* the call is in line, so its lists are empty */
/* Returns the entry that should wake a blocked call. Returns 0 if there is none, or its node has asked again since. */
raft_index queues_woken_index(const struct queues *queues, int number);

/* Returns an element that is in no list and was not delivered, without an excuse. Returns 0 if there is none. All calls
 * must have ended. left_out: the nodes that cannot reach the leader. */
int queues_find_missing(const struct queues *queues, const bool *left_out);
void queues_check_pops(const struct queues *queues); /* each LPOP in the log must belong to a call of its own */

#endif
