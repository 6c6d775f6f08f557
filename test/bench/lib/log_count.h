/* log_count.h - counts the frames and entries in a node's log files. */
#ifndef BENCH_LOG_COUNT_H
#define BENCH_LOG_COUNT_H

#include "base/cargo/message.h"
#include "bench.h"

struct log_count {
    long entries, frames;
    double bytes;      /* size of the frames, without their padding */
    double page_bytes; /* with it */
};

/* Adds the frames whose first entry is between `first` and `last`, except witnesses. The node may be running, but must
 * not write such frames meanwhile. */
void log_count_add(struct log_count *count, const char *data_dir, raft_index first, raft_index last);

/* Sets the paths of the log files, in order, and returns their number. */
int log_paths(const char *data_dir, char paths[][PATH_MAX], int room);

#endif
