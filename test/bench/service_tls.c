#include "service_tls.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "child.h"
#include "crowd.h"
#include "load.h"
#include "nodes.h"
#include "redis.h"
#include "service_failover.h"

#define NODES      3
#define WARM_UP_US 300000
#define TURN_US    1000000
#define WITH_TLS                                                                                                       \
    ", \"tls\": {\"cert_file\": \"../node{id}.crt\", \"key_file\": \"../node{id}.key\", \"ca_file\": \"../ca.crt\"}"

struct pairs {
    struct figures plain, tls, ratio; /* one sample for each run */
};

static void make_certificates(const struct workplace *workplace)
{
    char script[PATH_MAX];
    if (realpath("test/cluster/certificates", script) == NULL)
        bench_die("Couldn't find test/cluster/certificates; start in the root of the repository");
    char *output = child_run(&(struct program){script, workplace->folder, "certificates.log", {script, ".", "3"}});
    if (output == NULL)
        bench_die("Couldn't make certificates");
    memory_free(output);
}

/* Returns requests per second. */
static double take_turn(int port, bool tls)
{
    struct figures warm_up_ms = {0}, ms = {0};
    struct crowd crowd;
    crowd_open(&crowd, CROWD_MAX, LOAD_KEYS, &port, 1);
    if (tls)
        crowd_begin_tls(&crowd);
    crowd_write_for(&crowd, &warm_up_ms, WARM_UP_US);
    double per_second = crowd_write_for(&crowd, &ms, TURN_US);
    if (crowd.errors > 0)
        bench_die("TLS: %d answers were wrong", crowd.errors);
    crowd_close(&crowd);
    figures_fini(&warm_up_ms);
    figures_fini(&ms);
    return per_second;
}

/* The timeouts are longer than by default, because an election would spoil a turn. */
static double load_ours(bool tls, const struct workplace *workplace)
{
    const struct settings settings = {"tls", 500, 700, 50, true, true, tls ? WITH_TLS : NULL};
    struct nodes nodes;
    nodes_open(&nodes, workplace, &settings, NODES);
    nodes_start_all(&nodes);
    double per_second = take_turn(nodes.list[nodes_settle(&nodes) - 1].client_port.number, tls);
    nodes_close(&nodes);
    return per_second;
}

static double load_theirs(bool tls, const struct workplace *workplace)
{
    struct redis redis;
    redis_start(&redis, workplace);
    if (tls)
        redis_switch_to_tls(&redis, "../node1.crt", "../node1.key");
    double per_second = take_turn(redis.port.number, tls);
    redis_stop(&redis);
    return per_second;
}

/* TLS comes first in every other run, so that the order favours neither side. */
static void run_pair(struct pairs *pairs, double (*load)(bool, const struct workplace *),
                     const struct workplace *workplace)
{
    bool tls_first = pairs->ratio.count % 2 == 1;
    double per_second[2];
    per_second[tls_first] = load(tls_first, workplace);
    per_second[!tls_first] = load(!tls_first, workplace);
    figures_add(&pairs->plain, per_second[false]);
    figures_add(&pairs->tls, per_second[true]);
    figures_add(&pairs->ratio, per_second[true] / per_second[false]);
}

static void print_pairs(const char *name, struct pairs *pairs)
{
    printf("| `SET` per second, %s | %.0f | %.0f | %.2f |\n", name, figures_take_median(&pairs->plain),
           figures_take_median(&pairs->tls), figures_take_median(&pairs->ratio));
}

void service_tls_report(bool quick, const struct workplace *workplace)
{
    int runs = quick ? 1 : 21, failovers = quick ? 5 : 40;
    struct pairs ours = {0}, redis = {0};
    make_certificates(workplace);
    for (int run = 1; run <= runs; run++) {
        fprintf(stderr, "bench: TLS: run %d of %d\n", run, runs);
        run_pair(&ours, load_ours, workplace);
        run_pair(&redis, load_theirs, workplace);
    }
    double plain_ms = service_failover_median_ms(failovers, NULL, workplace);
    double tls_ms = service_failover_median_ms(failovers, WITH_TLS, workplace);
    bench_say("\n### TLS\n\n"
              "%d clients write to the leader of three nodes, or to a redis-server that syncs before it answers. With "
              "TLS, the nodes use it on both ports. The clients encrypt on the same machine, and their handshakes are "
              "not timed. The figures are medians of %d pairs of runs, and of %d failovers. During a failover, one "
              "client is connected to a node that survives.\n",
              CROWD_MAX, runs, failovers);
    printf("| | plain | TLS | TLS / plain |\n|---|---|---|---|\n");
    print_pairs("mailraft", &ours);
    print_pairs("redis-server", &redis);
    printf("| time without writes after the leader was killed, ms | %.1f | %.1f | %.2f |\n", plain_ms, tls_ms,
           tls_ms / plain_ms);
}
