/* failover.h - measures how long a cluster of five has no leader, from the SIGKILL of one leader to the event "Leader!"
 * of the next.
 *
 * Each leader is killed after all nodes have followed it for two heartbeats, at a random moment of the third. Then the
 * dead node is restarted. The next kill comes when all nodes follow the new leader. */
#ifndef BENCH_FAILOVER_H
#define BENCH_FAILOVER_H

#include "bench/lib/figures.h"
#include "bench/lib/nodes.h"

struct failover {
    const struct settings *settings;
    int times;

    struct figures ms;
    int unforced;  /* changes of leader without a kill */
    int discarded; /* kills that came when the leader was already changing; they are not measured */
    char slowest_path[PATH_MAX / 4 + 100];
};

/* Fills in the results. The caller frees the figures (figures_fini). */
void failover_measure(struct failover *failover, const struct workplace *workplace);

#endif
