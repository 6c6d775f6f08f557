/* idle.h - measures the processor time and memory of a cluster that has only heartbeats to send. */
#ifndef BENCH_IDLE_H
#define BENCH_IDLE_H

#include "bench/lib/nodes.h"

struct idle {
    int count;   /* number of nodes */
    int seconds; /* duration of the measurement */

    double leader_cpu, follower_cpu;  /* CPU seconds per hour; follower_cpu is the mean of the followers */
    long resident_kib, anonymous_kib; /* largest VmRSS and RssAnon of a node */
};

void idle_measure(struct idle *idle, const struct workplace *workplace);

#endif
