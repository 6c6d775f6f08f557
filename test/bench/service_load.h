/* service_load.h - measures writes and linearizable reads per second of our three nodes and of a single redis-server
 * that syncs, for the loads that peers/ leaves out. All servers run all the time, and get their load by turns, so that
 * other load on the machine affects all. */
#ifndef BENCH_SERVICE_LOAD_H
#define BENCH_SERVICE_LOAD_H

#include "bench/lib/figures.h"
#include "bench/lib/load.h"

#define SERVICE_ROWS 8

enum side { OURS, REDIS, SIDE_COUNT };

struct service_row {
    const char *name;
    struct load load;                                             /* for our nodes and for redis-server */
    bool through_follower;                                        /* our clients are connected to a follower */
    bool by_lease;                                                /* our nodes have "reads": "lease" */
    struct figures per_second[SIDE_COUNT], median_ms[SIDE_COUNT]; /* one sample for each run */
    struct figures cpu_seconds[SIDE_COUNT];                       /* of all nodes, for 100,000 requests */
    struct figures ratio; /* our requests per second divided by redis-server's, for each run */
};

struct service_load {
    int runs;
    struct service_row rows[SERVICE_ROWS];
    struct figures mixed_ratio; /* of a pipeline of GET and SET to one of SET alone */
    int repeated;               /* loads that were repeated because a request had failed */
};

void service_load_measure(struct service_load *service, const struct workplace *workplace);
void service_load_print(struct service_load *service);

#endif
