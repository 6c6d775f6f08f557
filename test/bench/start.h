/* start.h - measures how long three nodes with empty folders take from the start of the first process to the first
 * event "Leader!". */
#ifndef BENCH_START_H
#define BENCH_START_H

#include "bench/lib/figures.h"
#include "bench/lib/nodes.h"

/* Adds this many samples, in milliseconds. */
void start_measure(struct figures *ms, int times, const struct workplace *workplace);

#endif
