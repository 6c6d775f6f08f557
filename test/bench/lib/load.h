/* load.h - loads a server with many requests, most of them from redis-benchmark. Keys have 16 bytes, and values 256.
 * redis-benchmark uses LOAD_KEYS random keys. */
#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include <stdbool.h>

#include "bench.h"

#define LOAD_KEYS        100000
#define LOAD_VALUE_BYTES 256

struct load {
    bool writes; /* false: reads */
    int clients;
    int pipeline; /* requests of each client on their way */
    long requests;
    const char *test; /* of redis-benchmark, or "eval": a script that adds to a random counter; NULL: SET or GET */
    int value_bytes;  /* for redis-benchmark; 0: LOAD_VALUE_BYTES */
};

struct loaded {
    double per_second, median_ms;
};

/* Returns false and prints a line on stderr if an answer was wrong. */
bool load_redis(struct loaded *loaded, const struct load *load, int port, const struct workplace *workplace);

/* Lets one client send 16 requests at once, again and again, and returns the requests per second. mixed: every other
 * one is a GET; otherwise all are SETs. */
double load_pipeline(bool mixed, long requests, int port);

/* Sets keys 0 to keys - 1. */
void load_fill(long keys, int port);

/* Sends commands, many at once. format: for printf(3), with two longs: the command's number, and a random one. */
void load_repeat(const char *format, long count, int port);

#endif
