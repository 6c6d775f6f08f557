/* released.h - compares failover and memory with those of a release. peers/rows.py compares rates. The clusters take
 * turns, so that a machine whose speed drifts slows both alike. */
#ifndef BENCH_RELEASED_H
#define BENCH_RELEASED_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. program: the path of the release's mailraftd. */
void released_report(const char *program, bool quick, const struct workplace *workplace);

#endif
