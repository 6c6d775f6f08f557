/* service_costs.h - measures the leader's processor time for large jobs, compared with redis-server. Each job also runs
 * at a tenth of its size, which shows whether the cost grows faster than the job. */
#ifndef BENCH_SERVICE_COSTS_H
#define BENCH_SERVICE_COSTS_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. */
void service_costs_report(bool quick, const struct workplace *workplace);

#endif
