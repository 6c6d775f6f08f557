/* commits.h - measures how fast a cluster of three commits: the time of a single proposal, compared with the floor
 * (floor_trio.h), and the throughput with many proposals at once. The leader's own process makes the proposals
 * (proposerd.c), so no client connections are measured. */
#ifndef BENCH_COMMITS_H
#define BENCH_COMMITS_H

#include "base/cargo/message.h"
#include "bench/lib/figures.h"
#include "bench/lib/nodes.h"

#define COMMIT_NODES 3

/* One proposal at a time. The floor and our nodes are measured by turns, in short slices. */
struct commit_latency {
    int slices, slice_ms;

    struct figures our_us, floor_us; /* floor_us: as its client sees it */
    struct figures floor_inside_us;  /* without the client's connection */
    struct commit_cost {
        double thread_changes, cpu_us;
    } ours, floor; /* for one commit, over all three processes */
};

/* A constant number of proposals on their way. */
struct commit_load {
    int at_once;
    int slices, slice_ms;
    raft_index until; /* continue until the log has this many entries; 0: only run the slices */

    struct figures per_second; /* entries per second, one sample for each slice */
    struct figures us;         /* time of each proposal */
    raft_index last;           /* last entry of the log after the measurement */
    double cpu_seconds_100k;   /* of all nodes, for 100,000 entries */
    double thread_changes;     /* per entry, over all nodes */
    double entries_per_frame_leader, entries_per_frame_follower;
    double frame_bytes; /* bytes per entry that each node writes into its log */
    double page_bytes;  /* the same, counted in whole pages, which is what reaches the disk */
};

/* Starts the nodes, which run proposerd, and waits for a leader. Returns its id. */
int commits_start(struct nodes *nodes, const struct workplace *workplace);

/* These functions fill in the results. The caller frees the figures. */
void commits_measure_latency(struct commit_latency *latency, struct nodes *nodes, int leader,
                             const struct workplace *workplace);
void commits_measure_load(struct commit_load *load, struct nodes *nodes, int leader);

/* Lets a node make proposals, and waits for the result. Adds the time of each proposal to us, unless that is NULL. Ends
 * the benchmark if a proposal was lost. */
struct proposed {
    double applied, seconds;
    raft_index first, last;
};
struct proposed commits_propose(struct nodes *nodes, int id, int at_once, int ms, struct figures *us);

const char *commits_data_dir(const struct nodes *nodes, int id, char path[PATH_MAX]);

#endif
