/* service_snapshots.h - measures what clients notice while a node writes a snapshot, and how long a node needs to start
 * from one. redis-server does the same by turns, with BGSAVE and its RDB file. */
#ifndef BENCH_SERVICE_SNAPSHOTS_H
#define BENCH_SERVICE_SNAPSHOTS_H

#include "bench/lib/bench.h"
#include "bench/lib/figures.h"

/* One server. Each turn adds a sample to all but `starts`. */
struct snapshots {
    struct figures per_second, per_second_saving; /* without a snapshot, and while one is written */
    struct figures worst_ms, worst_ms_saving;     /* 99.9 % of the commands took no longer */
    struct figures seconds;                       /* until the snapshot was complete */
    struct figures growth;                        /* of the memory meanwhile, in relation to what it was */
    struct figures starts;                        /* seconds until the first write after a start */
};

struct service_snapshots {
    long keys;
    int turns;

    struct snapshots ours, redis;
};

void service_snapshots_measure(struct service_snapshots *snapshots, const struct workplace *workplace);
void service_snapshots_print(struct service_snapshots *snapshots);

#endif
