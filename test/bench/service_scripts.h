/* service_scripts.h - measures the scripts of locks and limits, compared with SET and with redis-server. */
#ifndef BENCH_SERVICE_SCRIPTS_H
#define BENCH_SERVICE_SCRIPTS_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. */
void service_scripts_report(bool quick, const struct workplace *workplace);

#endif
