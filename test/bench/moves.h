/* moves.h - measures mailraft-move: its speed, compared with redis-cli --pipe, and its memory for a long list. */
#ifndef BENCH_MOVES_H
#define BENCH_MOVES_H

#include "bench/lib/bench.h"

/* Measures, and prints the results. */
void moves_report(bool quick, const struct workplace *workplace);

#endif
