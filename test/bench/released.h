/* released.h - compares the present mailraftd with that of the last release. Both clusters stay up and take short
 * turns, so that a machine whose speed drifts slows both alike. */
#ifndef BENCH_RELEASED_H
#define BENCH_RELEASED_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. program: the path of the release's mailraftd. with_loads: false leaves only the
 * failover and the memory. */
void released_report(const char *program, bool quick, bool with_loads, const struct workplace *workplace);

#endif
