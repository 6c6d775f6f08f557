/* checker.h - judges the calls on a counter that has one writer and any number of readers.
 *
 * The writer numbers its writes from 1, and sends each once. A write is one transaction, which changes all fields of
 * struct counter_value. An uncertain write may be executed at any later time, so the count alone cannot tell it from a
 * write that ran twice. That is why each write also raises its *mark*, a field that is named by its number. An
 * uncertain write explains a higher count only when its mark shows, and only once.
 *
 * Exactness: a correct server never shows a violation. After the first, later ones may be its consequences.
 * Order:     call checker_begin() before a call is sent, and checker_end() after its answer. No clock is needed.
 * Threads:   one at a time. */
#ifndef TOOL_CHECKER_H
#define TOOL_CHECKER_H

#include <stdint.h>

#include "mailraft/buffer.h"

enum violation {
    VIOLATION_LOST,
    VIOLATION_TWICE, /* also a write that was refused, and has run all the same */
    VIOLATION_STALE,
    VIOLATION_HALF,
    VIOLATION_COUNT,
    VIOLATION_NONE,
    VIOLATION_UNPROVEN, /* the key has vanished, but the server may have evicted it */
};

enum operation_outcome { OPERATION_OK, OPERATION_REFUSED, OPERATION_UNCERTAIN };

/* A missing key has all zeros. */
struct counter_value {
    int64_t count, copy; /* a write raises `count` at its beginning, and `copy` at its end */
    int64_t first, last; /* the numbers of the write that has made the key, and of the latest one */
};

struct operation {
    int64_t number; /* of a write; 0: this is a read */
    enum operation_outcome outcome;
    bool is_partial;            /* of an OK write: some of its commands have failed, so its value is not valid */
    bool has_repetition;        /* of an OK write or a final read: a mark was raised twice */
    struct counter_value value; /* of an OK call. A write has the value after it */
    int64_t previous;           /* of an OK write: `last` before it */
    int64_t late; /* of an OK write or a final read: how many open writes have their marks; see checker_see_mark() */

    /* The checker only keeps these, as evidence. */
    const char *node;
    int64_t began_us, ended_us;
};

/* The state of one counter's checker. A new one is all zeros. */
struct checker {
    struct operation written; /* the latest acknowledged write */
    struct operation newest;  /* the call with the highest count since then. A later call must not find a lower one */
    struct mailraft_buffer open; /* the numbers (int64_t) of the uncertain writes that may still run */
    int64_t difference;          /* between count and copy, as it was last reported */
    bool has_lost;               /* a replica may still have the lost writes, so reads no longer raise `newest` */
};

/* Returns the earlier call that the next one must not fall behind. */
struct operation checker_begin(const struct checker *checker);

/* Notes a mark that an OK call has found, before that call is judged. If the call is a write, the marked one is no
 * longer open, because later calls are compared with this one. */
void checker_see_mark(struct checker *checker, struct operation *call, int64_t number, int64_t times);

void checker_fini(struct checker *checker);

/* Judges a call. *earlier: comes from checker_begin(), and afterwards is the call that a violation contradicts. */
enum violation checker_end(struct checker *checker, const struct operation *call, struct operation *earlier,
                           bool may_evict);

/* Judges the writes by a read that began after the writer's end. The read must come from a node that takes
 * writes, because a lagging replica proves no loss. *earlier: gets the call that a violation contradicts. */
enum violation checker_finish(struct checker *checker, const struct operation *read, struct operation *earlier,
                              bool may_evict);

#endif
