#include "raft/repair/peaks.h"

#include <string.h>

#define CLOSE_SHARE 16

void peaks_note(struct peaks *peaks, raft_index index, uint64_t bytes)
{
    struct peak *list = peaks->list;
    while (peaks->count > 0 && list[peaks->count - 1].bytes <= bytes)
        peaks->count--;
    if (peaks->count > 0 && list[peaks->count - 1].bytes <= bytes + bytes / CLOSE_SHARE) {
        list[peaks->count - 1].index = index;
        return;
    }
    if (peaks->count == PEAKS_MAX) { /* the two oldest become one */
        list[1].bytes = list[0].bytes;
        memmove(list, list + 1, --peaks->count * sizeof *list);
    }
    list[peaks->count++] = (struct peak){index, bytes};
}

uint64_t peaks_since(const struct peaks *peaks, raft_index first)
{
    if (first <= peaks->base_index)
        return PEAK_UNKNOWN;
    for (size_t i = 0; i < peaks->count; i++)
        if (peaks->list[i].index >= first)
            return peaks->list[i].bytes;
    return 0;
}
