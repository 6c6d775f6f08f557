/* activity.h - which request a thread is running in the store, for the report of a crash.
 *
 * Threads:   each thread has its own variable. Only a signal handler on that thread reads it. */
#ifndef STORE_ACTIVITY_H
#define STORE_ACTIVITY_H

#include "mailraft/machine.h"

enum activity_kind { ACTIVITY_NONE, ACTIVITY_PREFETCH, ACTIVITY_APPLY, ACTIVITY_TRIAL, ACTIVITY_READ };

struct activity {
    enum activity_kind kind;
    uint64_t index, term; /* of a committed entry; 0 in a trial or a read */
    const void *request;  /* borrowed; NULL: the entry has none */
    size_t size;
};

extern thread_local volatile struct activity store_activity;

static inline void activity_begin_entry(enum activity_kind kind, const struct mailraft_entry *entry)
{
    store_activity = (struct activity){kind, entry->index, entry->term, entry->command, entry->size};
}

static inline void activity_begin_request(enum activity_kind kind, const void *request, size_t size)
{
    store_activity = (struct activity){kind, .request = request, .size = size};
}

static inline void activity_end(void)
{
    store_activity.kind = ACTIVITY_NONE;
}

#endif
