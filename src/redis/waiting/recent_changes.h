/* recent_changes.h - remembers the latest changes of keys, by the hashes of their names. The answer to a read may come
 * later than the news of a change that the read has missed. Then tracking.h looks that change up here.
 *
 * Numbers:   each change gets the next number, from 1. Changes are added in the order of the log.
 * Threads:   the clients' thread. */
#ifndef REDIS_RECENT_CHANGES_H
#define REDIS_RECENT_CHANGES_H

#include "store/news.h"

#define RECENT_CHANGES_MAX 8192

struct recent_change {
    uint64_t number; /* 0: the key may have changed, but that is not known any more */
    struct log_point point;
    bool is_by_client; /* a command has made it, and no expiry or eviction */
};

struct recent_changes;

struct recent_changes *recent_changes_new(void); /* takes 384 KiB; memory_free() frees it */

/* In both, a name that is NULL stands for the flushes. */
struct recent_change recent_changes_add(struct recent_changes *changes, const struct text *name, struct change change);

/* Finds the first change after a point. Returns false if there is none. */
bool recent_changes_find(const struct recent_changes *changes, const struct text *name, struct log_point after,
                         struct recent_change *found);

#endif
