#include "base/headroom.h"

#include <sys/param.h>

/* The margin is a fifth of a small limit. For a large one, it holds the store's reserve and the largest requests. */
#define SMALL_MARGIN_SHARE 5
#define LARGE_MARGIN_SHARE 16
#define LARGE_MARGIN_BYTES (256 * 1024 * 1024)

#define SOCKET_RESERVE_BYTES (8 * 1024 * 1024) /* the buffers of sockets may grow by this between two looks */

bool headroom_runs_out(const struct headroom *headroom, int64_t *best)
{
    int64_t left = headroom_above(headroom, WATERMARK_CRITICAL);
    *best = MAX(*best, left);
    return left < 0 && left < *best - headroom->margin_bytes / 16;
}

int64_t headroom_margin_of(uint64_t limit)
{
    return (int64_t)MIN(limit / SMALL_MARGIN_SHARE, limit / LARGE_MARGIN_SHARE + LARGE_MARGIN_BYTES);
}

int64_t headroom_usable_of(uint64_t limit)
{
    return (int64_t)(limit - MIN(SOCKET_RESERVE_BYTES, limit / 16)) - headroom_margin_of(limit);
}

uint64_t headroom_answer_bytes(const struct headroom *headroom)
{
    if (headroom == NULL)
        return HEADROOM_PLENTY;
    int64_t any = headroom_above(headroom, WATERMARK_GROWTH), margin = headroom->margin_bytes;
    return (uint64_t)MAX(MAX(any, 1), MIN(any + margin / 2, margin / 3));
}
