/* checker.h - judges the calls on a counter that has one writer and any number of readers.
 *
 * The writer numbers its writes from 1, and sends each once. A write is one transaction, which changes all fields of
 * struct counter_value. An uncertain write may be executed at any later time, so the count alone cannot tell it from a
 * write that ran twice. That is why each write also returns the number of the write that ran before it.
 *
 * Exactness: a correct server never shows a violation. After the first, later ones may be its consequences. A fault
 *            can go unnoticed only if an uncertain write runs just after it, while a second one is still open.
 * Order:     call checker_begin() before a call is sent, and checker_end() after its answer. No clock is needed.
 * Threads:   one at a time. */
#ifndef TOOL_CHECKER_H
#define TOOL_CHECKER_H

#include <stdbool.h>
#include <stdint.h>

#define CHECKER_UNCERTAIN_MAX 1024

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
    struct counter_value value; /* of an OK call. A write has the value after it */
    int64_t previous;           /* of an OK write: `last` before it */

    /* The checker only keeps these, as evidence. */
    const char *node;
    int64_t began_us, ended_us;
};

/* The state of one counter's checker. A new one is all zeros. */
struct checker {
    struct operation written; /* the latest acknowledged write */
    struct operation newest;  /* the call with the highest count since then. A later call must not find a lower one */
    int64_t open;             /* this many uncertain writes may still run */
    int64_t uncertain[CHECKER_UNCERTAIN_MAX]; /* a ring with the numbers of the latest uncertain writes */
    uint64_t uncertain_count;
    int64_t difference; /* between count and copy, as it was last reported */
    bool has_lost;      /* a replica may still have the lost writes, so reads no longer raise `newest` */
};

/* Returns the earlier call that the next one must not fall behind. */
struct operation checker_begin(const struct checker *checker);

/* Judges a call. *earlier: comes from checker_begin(), and afterwards is the call that a violation contradicts. */
enum violation checker_end(struct checker *checker, const struct operation *call, struct operation *earlier,
                           bool may_evict);

/* Judges the writes by a read that began after the writer's end. The read must come from a node that takes
 * writes, because a lagging replica proves no loss. *earlier: gets the call that a violation contradicts. */
enum violation checker_finish(struct checker *checker, const struct operation *read, struct operation *earlier,
                              bool may_evict);

#endif
