/* service_members.h - measures what clients notice of RAFT TRANSFER and of RAFT ADD, and how long the latter takes. */
#ifndef BENCH_SERVICE_MEMBERS_H
#define BENCH_SERVICE_MEMBERS_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. */
void service_members_report(bool quick, const struct workplace *workplace);

#endif
