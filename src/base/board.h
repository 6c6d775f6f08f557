/* board.h - the figures that a node's threads publish for operators.
 *
 * The figures do not travel as letters, because a probe needs an answer even if a thread hangs.
 * Threads:   each field has one writer, named below. Any thread may read it. Nobody ever waits. */
#ifndef BASE_BOARD_H
#define BASE_BOARD_H

#include <stdatomic.h>

#include "base/status.h"

/* Bucket i counts durations of up to 2^i microseconds that no earlier bucket counts. The last one has no limit. */
#define HISTOGRAM_BUCKETS 26

struct histogram {
    _Atomic uint64_t counts[HISTOGRAM_BUCKETS];
    _Atomic uint64_t sum_us;
};

/* How a node has seen the leader change. */
enum change_cause { CHANGE_HANDOVER, CHANGE_CLOSED, CHANGE_SILENCE, CHANGE_STEPPED_DOWN, CHANGE_CAUSE_COUNT };

struct board {         /* all zeros at first */
    int64_t period_us; /* the server publishes its status this often; 0: never. Set before the node runs */

    /* The server's thread writes these. */
    struct status *_Atomic status; /* the newest; NULL: the one reader has taken it over with an exchange */
    _Atomic int64_t published_us;  /* when that was published; 0: the node is still starting */
    struct histogram syncs, round_trips;
    _Atomic uint64_t leader_changes[CHANGE_CAUSE_COUNT];

    /* The thread "signals" writes these. */
    _Atomic uint64_t passwords, secrets; /* how many are in force */
    _Atomic bool reload_failed;
};

void histogram_add(struct histogram *histogram, int64_t duration_us);

/* Adds to a figure that has one writer at a time, without the cost of a locked instruction. */
static inline void figure_add(_Atomic uint64_t *figure, uint64_t more)
{
    atomic_store_explicit(figure, atomic_load_explicit(figure, memory_order_relaxed) + more, memory_order_relaxed);
}

#endif
