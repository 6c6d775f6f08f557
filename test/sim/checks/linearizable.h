/* linearizable.h - checks whether the results that clients got are linearizable (Herlihy and Wing 1990). They are if
 * there is an order of all operations that explains every result, in which each operation happens between its call and
 * its return. Such an order is called a story here.
 *
 * Search:  the algorithm is by Wing and Gong (1993). It also remembers which states it has tried (Lowe 2017).
 * Unknown: an operation with an unknown result may happen at any time after its call, or never. Such operations make
 *          the search long. So it first tries stories in which few of them happen just before an operation with a known
 *          result. Among equal operations, it tries the one that was called first.
 * Reads:   an operation that only reads happens as early as possible. This is never wrong, and it saves trying all
 *          orders of simultaneous reads.
 * Memory:  comes from calloc, because the checker belongs to no simulated process. */
#ifndef SIM_LINEARIZABLE_H
#define SIM_LINEARIZABLE_H

#include <stddef.h>
#include <stdint.h>

#define LINEARIZABLE_UNKNOWN INT64_MAX /* for returned_us */
#define LINEARIZABLE_NONE    SIZE_MAX

struct linearizable_operation {
    int64_t called_us, returned_us;
    bool reads; /* changes nothing, except through its ways (see below) */
    /* This operation happens after that one, whatever the times say. The other operation must have a known result.
     * LINEARIZABLE_NONE: no such condition. */
    size_t after;
    /* Only for operations with an unknown result: */
    bool seen;      /* a later result may show that it happened, so it is tried first */
    uint64_t alike; /* operations with the same number have the same effect in every state; 0: unique */
};

struct linearizable_model {
    void *context;
    size_t state_size; /* plain bytes; equal states must have equal bytes */
    void (*begin)(void *context, void *state);
    /* Applies an operation to the state. Returns false if the operation could not have had its result in this state.
     * The state is discarded then. If an operation can happen in several ways, the search tries all of them, from 0 to
     * ways - 1. */
    unsigned ways;
    bool (*step)(void *context, void *state, size_t operation, unsigned way);
};

enum linearizable_verdict {
    LINEARIZABLE,
    NOT_LINEARIZABLE,
    LINEARIZABLE_UNDECIDED /* the search took too long */
};

/* tries_max: number of states that one round of the search may try. *stuck: if the result is NOT_LINEARIZABLE, an
 * operation whose result even the longest story cannot explain. May be NULL. */
enum linearizable_verdict linearizable_check(const struct linearizable_model *model,
                                             const struct linearizable_operation *operations, size_t count,
                                             size_t tries_max, size_t *stuck);

#endif
