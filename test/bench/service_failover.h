/* service_failover.h - measures how long clients cannot write after the leader was killed. One client writes, with a
 * millisecond between two writes. The kill comes at a random moment. The time ends with the acknowledgement of a write
 * that began after the kill. */
#ifndef BENCH_SERVICE_FAILOVER_H
#define BENCH_SERVICE_FAILOVER_H

#include "bench/lib/bench.h"
#include "bench/lib/figures.h"
#include "bench/lib/nodes.h"

struct service_failover {
    int times, etcd_times;

    struct figures elsewhere_ms; /* the client is connected to a node that survives */
    /* The client is connected to the leader, and knows the addresses of the others. */
    struct figures at_leader_ms;
    struct figures lease_ms;  /* like elsewhere_ms, with "reads": "lease" */
    struct figures silent_ms; /* like elsewhere_ms, but the leader is frozen */
    struct figures cloud_ms;  /* like silent_ms, with the longer timeouts for a cloud */
    struct figures etcd_ms;   /* the client is connected to a node that survives */
};

void service_failover_measure(struct service_failover *failover, const struct workplace *workplace);
void service_failover_print(struct service_failover *failover);

/* Measures only our nodes, with a client at a node that survives. tls: that part of their config, as `more` in nodes.h.
 * If it is NULL, nodes and client use plain connections. */
double service_failover_median_ms(int times, const char *tls, const struct workplace *workplace);

/* Measures one failover of three running nodes, with a client at a node that survives. Starts the killed node again. */
double service_failover_once_ms(struct nodes *nodes);

/* Measures the time from the start of three nodes with empty folders to the first acknowledged write. The client knows
 * all three addresses, and tries again and again. */
struct service_start {
    int times, etcd_times;
    struct figures ms, etcd_ms;
};

void service_start_measure(struct service_start *start, const struct workplace *workplace);
void service_start_print(struct service_start *start);

#endif
