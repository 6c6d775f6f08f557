#include "service_members.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

#include "base/clock.h"
#include "bench/lib/crowd.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"

#define NODES        3
#define PAIR_BYTES   (16 + LOAD_VALUE_BYTES) /* a key and its value */
#define LEAD_IN_US   20000                   /* how long the clients write before an order is sent */
#define REST_US      100000                  /* between two hand-overs */
#define USUAL_US     2000000                 /* how long the clients write for comparison */
#define ORDER_US_MAX 120000000

static const struct settings SETTINGS = {"service-members", 150, 300, 50, true, true, NULL};

/* ---- An operator's command, while clients write ---- */

struct order {
    const char *command;
    int64_t due_us, sent_us; /* sent_us 0: not yet */
    redisContext *context;
};

/* The time that an order took, and what the clients saw meanwhile. */
struct effect {
    double seconds, per_second, longest_ms;
};

/* Sends the order when it is due. Returns whether its answer has come. */
static bool carry_on(void *context)
{
    struct order *order = context;
    int64_t now_us = clock_now_us();
    if (now_us > order->due_us + ORDER_US_MAX)
        bench_die("Waited %d seconds for %s", ORDER_US_MAX / 1000000, order->command);
    if (order->sent_us == 0 && now_us >= order->due_us) {
        order->sent_us = now_us;
        dprintf(order->context->fd, "%s\r\n", order->command);
    }
    return poll(&(struct pollfd){.fd = order->context->fd, .events = POLLIN}, 1, 0) > 0;
}

static struct effect write_during(struct crowd *crowd, const struct nodes *nodes, const char *command)
{
    struct order order = {command, clock_now_us() + LEAD_IN_US, 0,
                          redisConnect("127.0.0.1", nodes->list[0].client_port)};
    struct figures ms = {0};
    struct effect effect = {.per_second = crowd_write_until(crowd, &ms, carry_on, &order)};
    effect.seconds = (double)(clock_now_us() - order.sent_us) / 1e6;
    effect.longest_ms = figures_rank(&ms, 1000);
    redisReply *reply = NULL;
    if (redisGetReply(order.context, (void **)&reply) != REDIS_OK || reply->type == REDIS_REPLY_ERROR)
        bench_die("%s failed: %s", command, reply == NULL ? order.context->errstr : reply->str);
    freeReplyObject(reply);
    redisFree(order.context);
    figures_fini(&ms);
    return effect;
}

static void spread_clients(struct crowd *crowd, int clients, long keys, const struct nodes *nodes)
{
    int ports[NODES];
    for (int i = 0; i < NODES; i++)
        ports[i] = nodes->list[i].client_port;
    crowd_open(crowd, clients, keys, ports, NODES);
}

/* ---- Measurements ---- */

static void report_transfers(struct nodes *nodes, int clients, int times)
{
    struct crowd crowd;
    struct figures gaps_ms = {0}, usual_ms = {0};
    spread_clients(&crowd, clients, LOAD_KEYS, nodes);
    for (int i = 0; i < times; i++) {
        nodes_watch(nodes, clock_now_us() + REST_US);
        figures_add(&usual_ms, write_during(&crowd, nodes, "PING").longest_ms);
        figures_add(&gaps_ms, write_during(&crowd, nodes, "RAFT TRANSFER").longest_ms);
    }
    printf("| %d | %d | %.1f | %.1f | %.1f | %d |\n", clients, times, figures_rank(&gaps_ms, 500),
           figures_rank(&gaps_ms, 1000), figures_rank(&usual_ms, 500), crowd.errors);
    figures_fini(&gaps_ms);
    figures_fini(&usual_ms);
    crowd_close(&crowd);
}

static void report_addition(struct nodes *nodes, long megabytes)
{
    struct crowd crowd;
    struct figures ms = {0};
    long keys = megabytes * 1000000 / PAIR_BYTES;
    load_fill(keys, nodes->list[nodes_settle(nodes) - 1].client_port);
    nodes_add(nodes, &SETTINGS);
    nodes_start(nodes, NODES + 1);
    spread_clients(&crowd, CROWD_MAX, keys, nodes);
    double usual_per_second = crowd_write_for(&crowd, &ms, USUAL_US);
    struct effect effect = write_during(&crowd, nodes, "RAFT ADD 4");
    bench_say("\n### A new member\n\n"
              "Three nodes hold %ld MB in %ld keys, and %d clients write all the time. From `RAFT ADD` until a fourth "
              "node had its vote, it took %.1f seconds. Meanwhile the clients completed %.0f commands per second, "
              "compared with %.0f before. The slowest command took %.0f ms, and %d got an error.",
              megabytes, keys, CROWD_MAX, effect.seconds, effect.per_second, usual_per_second, effect.longest_ms,
              crowd.errors);
    figures_fini(&ms);
    crowd_close(&crowd);
}

void service_members_report(bool quick, const struct workplace *workplace)
{
    struct nodes nodes;
    int times = quick ? 10 : 100;
    fprintf(stderr, "bench: planned hand-over: 2 x %d times; then a new member\n", times);
    nodes_open(&nodes, workplace, &SETTINGS, NODES);
    nodes_start_all(&nodes);
    nodes_settle(&nodes);
    bench_say(
        "\n### A planned hand-over\n\n"
        "Clients are spread over three nodes, and write without a pause. Then `RAFT TRANSFER` changes the leader. "
        "The gap is the longest time for which any client waited for an answer. All times are in milliseconds.\n");
    printf("| clients | hand-overs | median gap | longest gap | median gap without a hand-over | errors |\n"
           "|---|---|---|---|---|---|\n");
    report_transfers(&nodes, NODES, times);
    report_transfers(&nodes, CROWD_MAX, times);
    report_addition(&nodes, quick ? 100 : 1000);
    nodes_close(&nodes);
}
