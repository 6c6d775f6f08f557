/* service_tls.h - measures what TLS on both ports costs: in writes per second, and in the time of a failover. */
#ifndef BENCH_SERVICE_TLS_H
#define BENCH_SERVICE_TLS_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. Needs the root of the repository as the working directory. */
void service_tls_report(bool quick, const struct workplace *workplace);

#endif
