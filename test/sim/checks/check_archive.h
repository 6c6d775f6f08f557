/* check_archive.h - reads the archive of a stopped node (storage/archive.h) from each of its beginnings, and checks
 * that it shows only committed entries. */
#ifndef SIM_CHECK_ARCHIVE_H
#define SIM_CHECK_ARCHIVE_H

#include "sim/sim.h"

struct archive_survey {
    int spans;              /* stretches without a gap */
    raft_index first, last; /* the oldest and the newest entry whose state it holds; zeros: none */
    raft_index resumed;     /* the first one behind the last gap; 0: there is no gap */
    uint64_t moments;       /* how many entries lie in the spans, behind the first of each */
    uint64_t retired_bytes;
    size_t retired_snapshots;
};

struct archive_survey check_archive(struct sim *sim, raft_id id);
bool check_archive_shows(struct sim *sim, raft_id id, raft_index index); /* this entry, and the state before it */

/* Does the same, then retires and repacks the whole log, and checks that the archive still holds the same moments. The
 * node cannot start afterwards. */
void check_repacked_archive(struct sim *sim, raft_id id);

#endif
