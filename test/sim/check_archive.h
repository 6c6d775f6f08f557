/* check_archive.h - reads the archive of a stopped node (storage/archive.h) from each of its beginnings, and checks that
 * it shows only committed entries. */
#ifndef SIM_CHECK_ARCHIVE_H
#define SIM_CHECK_ARCHIVE_H

#include "sim/sim.h"

struct archive_survey {
    int spans;              /* stretches without a gap */
    raft_index first, last; /* the oldest and the newest entry whose state it holds; zeros: none */
    uint64_t retired_bytes;
};

struct archive_survey check_archive(struct sim *sim, raft_id id);

#endif
