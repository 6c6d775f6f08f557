/* service_types.h - measures the speed of lists, sets, hashes and sorted sets, compared with redis-server. */
#ifndef BENCH_SERVICE_TYPES_H
#define BENCH_SERVICE_TYPES_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. */
void service_types_report(bool quick, const struct workplace *workplace);

#endif
