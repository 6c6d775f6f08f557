/* view.h - shows the memory's settings and pools to the other threads of a node.
 *
 * Threads:   the machine's thread publishes. Any thread may follow, and read the atomic fields. */
#ifndef STORE_VIEW_H
#define STORE_VIEW_H

#include "admin/client_stats.h"
#include "base/thread.h"
#include "store/eviction/pools.h"

/* The state after one entry. All zeros: that of a cluster in which nothing evicts. */
struct memory_view {
    uint64_t version; /* grows with each publication */
    struct maxmemory settings;
    struct pools pools; /* valid only if something evicts */
};

struct memory_publisher {
    _Atomic uint64_t version; /* that of `view` */
    struct mutex mutex;       /* guards `uses`, and `view` except for reads of the machine's thread */
    struct memory_view view;

    /* For the check of each request, which takes no lock. */
    _Atomic uint64_t maxmemory, fixed_bytes, capacity_max;
    _Atomic bool evicts;

    struct client_stats *stats; /* borrowed; NULL: operators see nothing */
    struct cache_stats *caches; /* those of `stats`, or else the next ones */
    struct cache_stats own_caches[DATABASE_COUNT];
    struct lookups untold[DATABASE_COUNT]; /* of a follower (uses.h); only for the machine's thread */
    _Atomic size_t uses_wanted;            /* uses_ask() has asked for this many bytes; 0: it has not */
    struct mailraft_buffer uses;           /* its answer, until uses_collect() */
};

void memory_publisher_init(struct memory_publisher *publisher);
void memory_publisher_fini(struct memory_publisher *publisher);

/* capacity: 0 if no entry has named it yet. */
void memory_publish(struct memory_publisher *publisher, const struct databases *databases,
                    const struct maxmemory *settings, uint64_t capacity, uint64_t growth_limit);

/* Lets maxmemory raise the capacity up to this size. That is only for a lone node; all others set 0. */
void memory_set_capacity_max(struct memory_publisher *publisher, uint64_t bytes);

/* Returns the capacity. configured: the least that a member's config allows. */
uint64_t memory_capacity(const struct memory_publisher *publisher, uint64_t configured);

/* Brings a copy up to date. That costs next to nothing if it is so already. */
void memory_follow(struct memory_publisher *publisher, struct memory_view *copy);

#endif
