#include "base/headroom.h"

#include <sys/param.h>

uint64_t headroom_answer_bytes(const struct headroom *headroom)
{
    if (headroom == NULL)
        return HEADROOM_PLENTY;
    int64_t any = headroom_above(headroom, WATERMARK_GROWTH), margin = headroom->margin_bytes;
    return (uint64_t)MAX(MAX(any, 1), MIN(any + margin / 2, margin / 3));
}
