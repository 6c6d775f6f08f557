/* headroom.h - how much more memory this process may take. The kernel kills it at its limit.
 *
 * The *margin* is the last part below that limit, and the *headroom* is what is free below the margin.
 *
 *     headroom                what happens
 *     below one margin        free pages are returned at once, and the data are defragmented (mailraftd/memory_watch.h)
 *     below half a margin     large answers wait, and clients that do not read are closed (net/clients.h)
 *     below 0                 the leader stops the growth of the data (raft/repair/growth.h)
 *     half a margin below 0   memory is *critical*: a write cannot even take the place of evicted keys
 *
 * Threads:   one thread measures, and all may read. The figure differs between nodes, so it must never decide what an
 *            entry does. Only the growth limit may, which the leader logs. */
#ifndef BASE_HEADROOM_H
#define BASE_HEADROOM_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/memory.h"

#define HEADROOM_PLENTY (INT64_C(1) << 60)

/* How large the data may become, as far as the real memory goes. All zeros: there is no such limit. */
struct growth_limit {
    uint64_t bytes;
    bool is_critical;
};

struct headroom {
    _Atomic int64_t bytes;      /* negative within the margin */
    int64_t margin_bytes;       /* constant */
    atomic_bool is_fragmented;  /* set by the thread that measures; cleared by the applier after it has defragmented */
    memory_mover *move;         /* constant; for the defragmentation */
    struct growth_limit growth; /* of the cluster, while this node leads. Only the server's thread uses it */
};

/* Returns the headroom plus some quarters of the margin. headroom: NULL if nothing is measured. */
static inline int64_t headroom_with(const struct headroom *headroom, int quarters)
{
    if (headroom == NULL)
        return HEADROOM_PLENTY;
    return atomic_load_explicit(&headroom->bytes, memory_order_relaxed) + headroom->margin_bytes / 4 * quarters;
}

static inline bool headroom_is_critical(const struct headroom *headroom)
{
    return headroom_with(headroom, 2) < 0;
}

#endif
