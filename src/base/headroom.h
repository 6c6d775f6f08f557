/* headroom.h - how much more memory this process may take. The kernel kills it at its limit.
 *
 * The *margin* is the last part below that limit, and the *headroom* is what is free below the margin.
 *
 * Threads:   one thread measures, and all may read. The figure differs between nodes, so it must never decide what an
 *            entry does. Only the growth limit may, which the leader logs. */
#ifndef BASE_HEADROOM_H
#define BASE_HEADROOM_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/memory.h"

#define HEADROOM_PLENTY (INT64_C(1) << 60)

/* Levels of the headroom, in quarters of the margin, and what happens below each. */
enum watermark {
    WATERMARK_TIGHT = 8,     /* clients that do not read get less room (net/clients.h) */
    WATERMARK_RECLAIM = 4,   /* free pages are returned, and the data are defragmented (mailraftd/memory_watch.h) */
    WATERMARK_OUTPUT = 2,    /* large answers wait */
    WATERMARK_GROWTH = 0,    /* the data stop growing (raft/repair/growth.h) */
    WATERMARK_RETURN = -1,   /* a full learner does not resume (raft/repair/overflow.h) */
    WATERMARK_CRITICAL = -2, /* a write cannot even take the place of evicted keys, and large scripts are undone */
    WATERMARK_LAST = -3      /* the clients with most output are closed, even if they read */
};

/* How large the data may become, as far as the real memory goes. All zeros: there is no such limit. */
struct growth_limit {
    uint64_t bytes;
    bool is_critical;
};

struct headroom {
    _Atomic int64_t bytes;        /* negative within the margin */
    _Atomic int64_t margin_bytes; /* changes only with the limit */
    atomic_bool is_fragmented;  /* set by the thread that measures; cleared by the applier after it has defragmented */
    memory_mover *move;         /* constant; for the defragmentation */
    struct growth_limit growth; /* of the cluster, while this node leads. Only the server's thread uses it */
};

/* Returns how far the headroom is above a watermark. headroom: NULL if nothing is measured. */
static inline int64_t headroom_above(const struct headroom *headroom, enum watermark mark)
{
    if (headroom == NULL)
        return HEADROOM_PLENTY;
    return atomic_load_explicit(&headroom->bytes, memory_order_relaxed) - headroom->margin_bytes / 4 * mark;
}

static inline bool headroom_is_below(const struct headroom *headroom, enum watermark mark)
{
    return headroom_above(headroom, mark) < 0;
}

/* Returns whether memory is critical, and has become shorter since an earlier call. Memory that was just freed stays
 * resident for a while, so the level alone does not tell. *best: the highest headroom so far, or at first INT64_MIN. */
bool headroom_runs_out(const struct headroom *headroom, int64_t *best);

int64_t headroom_margin_of(uint64_t limit);
int64_t headroom_usable_of(uint64_t limit); /* returns the headroom of a process that takes no memory */

/* Returns how large an answer may be; at least 1. Only a moderate answer may use the margin. */
uint64_t headroom_answer_bytes(const struct headroom *headroom);

/* Returns how much memory a script may take even if memory is critical. */
static inline size_t headroom_script_bytes(int64_t margin_bytes)
{
    return (size_t)margin_bytes / 8;
}

#endif
