#include "service_tls.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "bench/lib/child.h"
#include "bench/lib/crowd.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"
#include "bench/lib/redis.h"
#include "service_failover.h"

#define NODES      3
#define WARM_UP_US 300000
#define TURN_US    200000
#define TURNS      10 /* of each side in one run */
#define WITH_TLS                                                                                                       \
    ", \"tls\": {\"cert_file\": \"../node{id}.crt\", \"key_file\": \"../node{id}.key\", \"ca_file\": \"../ca.crt\"}"

struct pairs {
    struct figures plain, tls, ratio; /* one sample for each pair of turns */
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
static double take_turn(struct crowd *crowd, int64_t duration_us)
{
    struct figures ms = {0};
    double per_second = crowd_write_for(crowd, &ms, duration_us);
    if (crowd->errors > 0)
        bench_die("TLS: %d answers were wrong", crowd->errors);
    figures_fini(&ms);
    return per_second;
}

/* Loads a plain port and one with TLS in short turns, because the machine's speed changes within seconds. TLS comes
 * first in every other pair, so that the order favours neither side. */
static void compare(struct pairs *pairs, const int ports[2])
{
    struct crowd crowds[2];
    for (int tls = 0; tls < 2; tls++) {
        crowd_open(&crowds[tls], CROWD_MAX, LOAD_KEYS, &ports[tls], 1);
        if (tls)
            crowd_begin_tls(&crowds[tls]);
        take_turn(&crowds[tls], WARM_UP_US);
    }
    for (int turn = 0; turn < TURNS; turn++) {
        double per_second[2];
        per_second[turn % 2] = take_turn(&crowds[turn % 2], TURN_US);
        per_second[1 - turn % 2] = take_turn(&crowds[1 - turn % 2], TURN_US);
        figures_add(&pairs->plain, per_second[0]);
        figures_add(&pairs->tls, per_second[1]);
        figures_add(&pairs->ratio, per_second[1] / per_second[0]);
    }
    crowd_close(&crowds[0]);
    crowd_close(&crowds[1]);
}

/* The timeouts are longer than by default, because an election would spoil a turn. */
static void compare_ours(struct pairs *pairs, const struct workplace *workplace)
{
    struct nodes nodes[2];
    int ports[2];
    for (int tls = 0; tls < 2; tls++) {
        const struct settings settings = {tls ? "tls" : "plain", 500, 700, 50, true, true, tls ? WITH_TLS : NULL};
        nodes_open(&nodes[tls], workplace, &settings, NODES);
        nodes_start_all(&nodes[tls]);
        ports[tls] = nodes[tls].list[nodes_settle(&nodes[tls]) - 1].client_port;
    }
    compare(pairs, ports);
    nodes_close(&nodes[1]);
    nodes_close(&nodes[0]);
}

static void compare_theirs(struct pairs *pairs, const struct workplace *workplace)
{
    struct redis redis[2];
    redis_start(&redis[0], workplace);
    redis_start(&redis[1], workplace);
    redis_switch_to_tls(&redis[1], "../node1.crt", "../node1.key");
    compare(pairs, (int[]){redis[0].port, redis[1].port});
    redis_stop(&redis[0]);
    redis_stop(&redis[1]);
}

static void print_pairs(const char *name, struct pairs *pairs)
{
    printf("| `SET` per second, %s | %.0f | %.0f | %.2f |\n", name, figures_take_median(&pairs->plain),
           figures_take_median(&pairs->tls), figures_take_median(&pairs->ratio));
}

void service_tls_report(bool quick, const struct workplace *workplace)
{
    int runs = quick ? 1 : 12, failovers = quick ? 5 : 40;
    struct pairs ours = {0}, redis = {0};
    make_certificates(workplace);
    for (int run = 1; run <= runs; run++) {
        fprintf(stderr, "bench: TLS: run %d of %d\n", run, runs);
        compare_ours(&ours, workplace);
        compare_theirs(&redis, workplace);
    }
    double plain_ms = service_failover_median_ms(failovers, NULL, workplace);
    double tls_ms = service_failover_median_ms(failovers, WITH_TLS, workplace);
    bench_say("\n### TLS\n\n"
              "%d clients write to the leader of three nodes, or to a redis-server that syncs before it answers. With "
              "TLS, the nodes use it on both ports. The clients encrypt on the same machine, and their handshakes are "
              "not timed. The figures are medians of %d pairs of turns, and of %d failovers. During a failover, one "
              "client is connected to a node that survives.\n",
              CROWD_MAX, runs * TURNS, failovers);
    printf("| | plain | TLS | TLS / plain |\n|---|---|---|---|\n");
    print_pairs("mailraft", &ours);
    print_pairs("redis-server", &redis);
    printf("| time without writes after the leader was killed, ms | %.1f | %.1f | %.2f |\n", plain_ms, tls_ms,
           tls_ms / plain_ms);
}
