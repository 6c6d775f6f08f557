#include "mailraftd/memory_watch.h"

#include <sys/param.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/pile.h"
#include "base/thread.h"
#include "mailraftd/allocator.h"

#define BYTES_PER_US 4000 /* no load takes memory faster */
#define PAUSE_US_MIN 2000
#define PAUSE_US_MAX 1000000
#define DETAILS_US   20000   /* between two looks at the sockets and the gaps, which cost more */
#define LIMIT_US     1000000 /* between two looks at the limit */

struct memory_watch {
    struct memory_limit limit;
    struct headroom *headroom;
    struct thread thread;
    struct pile *pile; /* gets only the letter that ends the thread */

    uint64_t socket_bytes;
    uint64_t purged_bytes; /* the least resident memory since the last purge */
    uint64_t gap_bytes;    /* the least that the gaps have taken since the last defragmentation */
    int64_t details_due_us, limit_due_us;
};

static void set_limit(struct memory_watch *watch, const struct memory_limit *limit)
{
    watch->limit = *limit;
    watch->headroom->margin_bytes = headroom_margin_of(limit->bytes);
}

static void follow_limit(struct memory_watch *watch)
{
    struct memory_limit limit;
    memory_limit_find("", &limit);
    if (!limit.is_incomplete)
        set_limit(watch, &limit);
}

/* Purges only after some growth, because the allocator soon needs most of its free pages again. */
static void measure(struct memory_watch *watch)
{
    int64_t margin = watch->headroom->margin_bytes;
    int64_t usable = headroom_usable_of(watch->limit.bytes) - (int64_t)watch->socket_bytes;
    uint64_t resident = footprint_resident_bytes();
    watch->purged_bytes = MIN(watch->purged_bytes, resident);
    if ((int64_t)resident > usable - margin && resident - watch->purged_bytes > (uint64_t)margin / 16) {
        allocator_purge();
        resident = watch->purged_bytes = footprint_resident_bytes();
    }
    if (resident != 0) /* it is unknown while the process has no free descriptor */
        watch->headroom->bytes = usable - (int64_t)resident;
}

/* Some gaps outlast a defragmentation. Only new ones are a reason for another. */
static void look_at_gaps(struct memory_watch *watch)
{
    struct headroom *headroom = watch->headroom;
    if (headroom->is_fragmented)
        return;
    bool is_short = headroom_is_below(headroom, WATERMARK_RECLAIM);
    if (!is_short && watch->gap_bytes == 0)
        return;
    uint64_t gap_bytes = allocator_gap_bytes();
    watch->gap_bytes = is_short ? MIN(watch->gap_bytes, gap_bytes) : 0;
    if (is_short && gap_bytes - watch->gap_bytes > (uint64_t)headroom->margin_bytes / 4) {
        watch->gap_bytes = gap_bytes;
        headroom->is_fragmented = true;
    }
}

static void keep_watch(void *context)
{
    struct memory_watch *watch = context;
    struct letter *end = NULL;
    for (int64_t now_us = clock_now_us(); end == NULL;) {
        if (now_us >= watch->limit_due_us) {
            watch->limit_due_us = now_us + LIMIT_US;
            follow_limit(watch);
        }
        if (now_us >= watch->details_due_us) {
            watch->details_due_us = now_us + DETAILS_US;
            watch->socket_bytes = memory_limit_socket_bytes(&watch->limit);
            look_at_gaps(watch);
        }
        measure(watch);
        int64_t pause_us = headroom_above(watch->headroom, WATERMARK_OUTPUT) / BYTES_PER_US;
        end = pile_take(watch->pile, LANE_CONTROL, now_us + MIN(MAX(pause_us, PAUSE_US_MIN), PAUSE_US_MAX), &now_us);
    }
    letter_free(end);
}

static void free_watch(struct memory_watch *watch)
{
    pile_free(watch->pile);
    memory_free(watch);
}

struct memory_watch *memory_watch_start(const struct memory_limit *limit, struct headroom *headroom,
                                        struct mailraft_error *err)
{
    struct memory_watch *watch = memory_new(sizeof *watch);
    *watch = (struct memory_watch){.headroom = headroom, .pile = pile_new()};
    set_limit(watch, limit);
    headroom->bytes = HEADROOM_PLENTY;
    headroom->move = allocator_move;
    measure(watch);
    if (thread_start(&watch->thread, "memory", keep_watch, watch, err))
        return watch;
    free_watch(watch);
    return NULL;
}

void memory_watch_stop(struct memory_watch *watch)
{
    if (watch == NULL)
        return;
    pile_put(watch->pile, LANE_CONTROL, letter_new(LETTER_NO_MORE));
    thread_join(&watch->thread);
    free_watch(watch);
}
