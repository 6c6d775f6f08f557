#include "service_scripts.h"

#include <stdio.h>
#include <string.h>

#include "bench/lib/crowd.h"
#include "bench/lib/nodes.h"
#include "bench/lib/redis.h"

#define RELEASE "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
#define COUNT   "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 3600) end return n"

/* Formats for parts of requests. */
#define EVAL          "$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n"
#define KEY_AND_VALUE "$16\r\nkey:%012ld\r\n$32\r\n%032ld\r\n"

enum { SETTING, RELEASING, COUNTING, ROW_COUNT }; /* in this order, so that the script deletes what SET has written */

static const struct {
    const char *name, *answer;
} ROWS[ROW_COUNT] = {
    {"`SET`, different keys", "+"},
    {"`EVAL`: compare and delete, different keys", ":1"},
    {"`EVAL`: one counter for all", ":"},
};

/* The timeouts are long, because an election would spoil a turn. */
static const struct settings SETTINGS = {"scripts", 1000, 2000, 50, true, true, NULL};

struct turn {
    int row;
    long sent, requests;
};

struct row_figures {
    struct figures ours, redis, of_redis, of_set; /* one sample for each run */
};

static int write_request(void *context, char request[CROWD_REQUEST_MAX])
{
    struct turn *turn = context;
    long number = turn->sent++;
    if (turn->row == SETTING)
        return snprintf(request, CROWD_REQUEST_MAX, "*3\r\n$3\r\nSET\r\n" KEY_AND_VALUE, number, number);
    if (turn->row == RELEASING)
        return snprintf(request, CROWD_REQUEST_MAX, "*5\r\n" EVAL KEY_AND_VALUE, strlen(RELEASE), RELEASE, number,
                        number);
    return snprintf(request, CROWD_REQUEST_MAX, "*4\r\n" EVAL "$7\r\ncounter\r\n", strlen(COUNT), COUNT);
}

static bool is_over(void *context)
{
    const struct turn *turn = context;
    return turn->sent >= turn->requests;
}

/* Returns requests per second. The crowd may send a few more than asked for, so SET writes some spare keys. */
static double take_turn(int row, long requests, int port)
{
    struct turn turn = {.row = row, .requests = requests + (row == SETTING ? CROWD_MAX : 0)};
    struct figures ms = {0};
    struct crowd crowd;
    crowd_open(&crowd, CROWD_MAX, 0, &port, 1);
    crowd.write_request = write_request;
    crowd.context = &turn;
    crowd.answer = ROWS[row].answer;
    double per_second = crowd_write_until(&crowd, &ms, is_over, &turn);
    if (crowd.errors > 0)
        bench_die("%s: %d answers were wrong", ROWS[row].name, crowd.errors);
    crowd_close(&crowd);
    figures_fini(&ms);
    return per_second;
}

static void run_rows(struct row_figures *rows, long requests, int our_port, int redis_port)
{
    double ours[ROW_COUNT];
    for (int row = 0; row < ROW_COUNT; row++) {
        ours[row] = take_turn(row, requests, our_port);
        double redis = take_turn(row, requests, redis_port);
        figures_add(&rows[row].ours, ours[row]);
        figures_add(&rows[row].redis, redis);
        figures_add(&rows[row].of_redis, ours[row] / redis);
        figures_add(&rows[row].of_set, ours[row] / ours[SETTING]);
    }
}

static void print_rows(struct row_figures *rows, int runs, long requests)
{
    bench_say("\n### Scripts\n\n"
              "%d clients are connected to the leader of three nodes, or to a redis-server that syncs before it "
              "answers. They set keys to values of 32 bytes. Then they delete each key with the script that releases a "
              "lock. Then all add to one counter with the script of a rate limit. The figures are medians of %d runs "
              "with %ld requests for each row.\n",
              CROWD_MAX, runs, requests);
    printf("| requests per second | mailraft | redis-server | mailraft / redis-server | mailraft / its own `SET` |\n"
           "|---|---|---|---|---|\n");
    for (int row = 0; row < ROW_COUNT; row++)
        printf("| %s | %.0f | %.0f | %.2f | %.2f |\n", ROWS[row].name, figures_take_median(&rows[row].ours),
               figures_take_median(&rows[row].redis), figures_take_median(&rows[row].of_redis),
               figures_take_median(&rows[row].of_set));
}

void service_scripts_report(bool quick, const struct workplace *workplace)
{
    int runs = quick ? 2 : 5;
    long requests = quick ? 5000 : 70000;
    struct row_figures rows[ROW_COUNT] = {0};
    struct nodes nodes;
    struct redis redis;
    redis_start(&redis, workplace);
    nodes_open(&nodes, workplace, &SETTINGS, 3);
    nodes_start_all(&nodes);
    for (int run = 1; run <= runs; run++) {
        fprintf(stderr, "bench: scripts: run %d of %d\n", run, runs);
        run_rows(rows, requests, nodes.list[nodes_settle(&nodes) - 1].client_port.number, redis.port.number);
    }
    nodes_close(&nodes);
    redis_stop(&redis);
    print_rows(rows, runs, requests);
}
