/* service_memory.h - measures the memory of a node with the key-value service, without data and with many keys. This is
 * compared with a redis-server. */
#ifndef BENCH_SERVICE_MEMORY_H
#define BENCH_SERVICE_MEMORY_H

#include "bench/lib/bench.h"

struct holding {
    /* VmRSS and RssAnon. Of our nodes, the largest values count. */
    long resident_kib, anonymous_kib;
};

struct service_memory {
    long keys;

    struct holding ours_at_rest, ours_full;
    struct holding redis_at_rest, redis_full;
};

void service_memory_measure(struct service_memory *memory, const struct workplace *workplace);
void service_memory_print(const struct service_memory *memory);

#endif
