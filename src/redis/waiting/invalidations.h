/* invalidations.h - the invalidations that wait for a tracker (tracking.h), and the messages that carry them.
 *
 * Order:     they leave in the order of their changes, and each change once. As in Redis, a message has one key, unless
 *            the tracker listens to prefixes. Then each prefix gets one message for an entry, with its keys sorted.
 * Threads:   the clients' thread. */
#ifndef REDIS_INVALIDATIONS_H
#define REDIS_INVALIDATIONS_H

#include "redis/waiting/recent_changes.h"
#include "redis/waiting/tracking.h"

struct invalidation {
    struct recent_change change; /* with the number 0, it is the next to leave */
    bool is_flush;               /* it means all keys */
    struct text name;            /* borrowed */
};

/* forest: the memory of tracker->due. */
void invalidations_add(struct forest *forest, struct tracker *tracker, struct invalidation invalidation);
struct invalidation invalidations_at(const struct tracker *tracker, size_t rank); /* valid until tracker->due changes */
int64_t invalidations_deadline_us(const struct tracker *tracker);                 /* when the first one must leave */

void invalidations_send(struct forest *forest, struct tracker *tracker, struct log_point last); /* those up to there */
void invalidations_send_flush(struct tracker *tracker); /* at once, before those that wait */

#endif
