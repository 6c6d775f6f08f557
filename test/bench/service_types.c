#include "service_types.h"

#include <stdio.h>

#include "bench/lib/figures.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"
#include "bench/lib/redis.h"

#define NODES        3
#define MEMBER_BYTES 20 /* of redis-benchmark's "element:000000000000" */

/* Tests of redis-benchmark. Each pop takes what the row before has added. */
static const char *const TESTS[] = {"SET", "LPUSH", "LPOP", "SADD", "HSET", "ZADD", "ZPOPMIN", "LRANGE_100"};
#define TEST_COUNT (sizeof TESTS / sizeof *TESTS)

/* The timeouts are long, because an election would spoil a turn. */
static const struct settings SETTINGS = {"types", 1000, 2000, 50, true, true, NULL};

struct pair {
    struct nodes nodes;
    struct redis redis;
    int our_port;
};

static void open_pair(struct pair *pair, const struct workplace *workplace)
{
    redis_start(&pair->redis, workplace);
    nodes_open(&pair->nodes, workplace, &SETTINGS, NODES);
    nodes_start_all(&pair->nodes);
    pair->our_port = pair->nodes.list[nodes_settle(&pair->nodes) - 1].client_port.number;
}

static void close_pair(struct pair *pair)
{
    nodes_close(&pair->nodes);
    redis_stop(&pair->redis);
}

static double take_turn(const struct load *load, int port, struct figures *figures, const struct workplace *workplace)
{
    struct loaded loaded;
    if (!load_redis(&loaded, load, port, workplace))
        bench_die("%s failed", load->test);
    figures_add(figures, loaded.per_second);
    return loaded.per_second;
}

static void report_speed(int runs, long requests, int value_bytes, const struct workplace *workplace)
{
    struct figures ours[TEST_COUNT] = {0}, redis[TEST_COUNT] = {0}, ratio[TEST_COUNT] = {0};
    struct pair pair;
    open_pair(&pair, workplace);
    for (int run = 1; run <= runs; run++)
        for (size_t i = 0; i < TEST_COUNT; i++) {
            struct load load = {
                .clients = 50, .pipeline = 1, .requests = requests, .test = TESTS[i], .value_bytes = value_bytes};
            double per_second = take_turn(&load, pair.our_port, &ours[i], workplace);
            figures_add(&ratio[i], per_second / take_turn(&load, pair.redis.port.number, &redis[i], workplace));
        }
    close_pair(&pair);
    printf("\n| requests per second, values of %d bytes | mailraft | redis-server | mailraft / redis-server "
           "|\n|---|---|---|---|\n",
           value_bytes);
    for (size_t i = 0; i < TEST_COUNT; i++)
        printf("| %s | %.0f | %.0f | %.2f |\n", TESTS[i], figures_take_median(&ours[i]), figures_take_median(&redis[i]),
               figures_take_median(&ratio[i]));
}

void service_types_report(bool quick, const struct workplace *workplace)
{
    long requests = quick ? 5000 : 20000;
    int runs = quick ? 2 : 9;
    bench_say("\n### Collections\n\n"
              "50 clients of `redis-benchmark` are connected to the leader of three nodes, or to a redis-server that "
              "syncs before it answers. Sets and sorted sets have up to %d different members of %d bytes. In the "
              "second table, values have that size, too. "
              "The figures are medians of %d runs with %ld requests for each row.",
              LOAD_KEYS, MEMBER_BYTES, runs, requests);
    report_speed(runs, requests, LOAD_VALUE_BYTES, workplace);
    report_speed(runs, requests, MEMBER_BYTES, workplace);
}
