/* load.h - fills a server with data. Keys have 16 bytes, and values 256. */
#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include "bench.h"

#define LOAD_KEYS        100000
#define LOAD_VALUE_BYTES 256

/* Sets keys 0 to keys - 1. */
void load_fill(long keys, int port);

/* Sends commands, many at once. format: for printf(3), with two longs: the command's number, and a random one. */
void load_repeat(const char *format, long count, int port);

#endif
