#include "base/board.h"

#include <stdatomic.h>

/* Adds without locking the bus, because there is only one writer. */
static void add(_Atomic uint64_t *counter, uint64_t more)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + more, memory_order_relaxed);
}

void histogram_add(struct histogram *histogram, int64_t duration_us)
{
    uint64_t us = duration_us > 0 ? (uint64_t)duration_us : 0;
    int bucket = us > 1 ? 64 - __builtin_clzll(us - 1) : 0;
    add(&histogram->counts[bucket < HISTOGRAM_BUCKETS ? bucket : HISTOGRAM_BUCKETS - 1], 1);
    add(&histogram->sum_us, us);
}
