/* peaks.h - remembers how large the state has been, so that a leader can tell a small learner which entries it can
 * apply (overflow.h). The results are never too low, and rarely more than a sixteenth too high.
 *
 * Threads:   one at a time. */
#ifndef RAFT_PEAKS_H
#define RAFT_PEAKS_H

#include "base/cargo/message.h"

#define PEAKS_MAX    128
#define PEAK_UNKNOWN ((uint64_t)INT64_MAX - 1)

/* All zeros: no entry has been applied to the empty state. */
struct peaks {
    raft_index base_index; /* nothing is known up to this entry, because a snapshot held it */
    size_t count;
    struct peak {
        raft_index index; /* no entry after this one has reached ... */
        uint64_t bytes;   /* ... this size */
    } list[PEAKS_MAX];    /* indexes rise, and sizes fall */
};

/* Notes the largest size during the entries since the last call, up to `index`. */
void peaks_note(struct peaks *peaks, raft_index index, uint64_t bytes);

/* Returns the largest size from an entry on, 0 if that entry is not applied yet, or PEAK_UNKNOWN. */
uint64_t peaks_since(const struct peaks *peaks, raft_index first);

#endif
