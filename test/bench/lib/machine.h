/* machine.h - describes the machine on which the times were measured: its cores, its kernel, and how long a sync
 * takes. */
#ifndef BENCH_MACHINE_H
#define BENCH_MACHINE_H

#include <stddef.h>

#include "bench.h"
#include "figures.h"

/* Adds this many samples, in milliseconds. Each overwrites one sector of a file and calls fdatasync(), like the
 * scribe. */
void machine_sample_syncs(struct figures *ms, int times, const struct workplace *workplace);

/* Writes a text such as "Linux 6.1.0 on x86_64, 2 cores (Intel ...)", and returns it. */
const char *machine_describe(char *text, size_t size);

#endif
