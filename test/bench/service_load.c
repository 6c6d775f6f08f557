#include "service_load.h"

#include <stdio.h>

#include "base/clock.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "bench/lib/redis.h"

#define NODES           3
#define TRIES_MAX       3
#define WARM_UP_COUNT   600000 /* number of first writes, so that nearly all keys exist when they are read */
#define WARM_UP_AT_ONCE 16
#define PIPELINED_COUNT 16000

static const struct service_row ROWS[SERVICE_ROWS] = {
    {.name = "SET", .load = {true, 8, 1, 7500, NULL, 0}},
    {.name = "SET, through a follower", .load = {true, 50, 1, 20000, NULL, 0}, .through_follower = true},
    {.name = "GET", .load = {false, 1, 1, 3750, NULL, 0}},
    {.name = "GET", .load = {false, 256, 1, 37500, NULL, 0}},
    {.name = "GET, through a follower", .load = {false, 50, 1, 20000, NULL, 0}, .through_follower = true},
    {.name = "GET, by lease", .load = {false, 1, 1, 3750, NULL, 0}, .by_lease = true},
    {.name = "GET, by lease", .load = {false, 50, 1, 37500, NULL, 0}, .by_lease = true},
    {.name = "GET, by lease", .load = {false, 256, 1, 37500, NULL, 0}, .by_lease = true},
};

static const struct settings SETTINGS = {"service", 150, 300, 50, true, true, NULL};
static const struct settings LEASE_SETTINGS = {"lease", 150, 300, 50, true, true, ", \"reads\": \"lease\""};

/* All servers that get load. */
struct field {
    const struct workplace *workplace;
    struct nodes clusters[2], *nodes; /* without leases and with them; the one whose turn it is */
    int leader;
    struct redis redis;
    int repeated; /* loads that failed */
};

/* ---- One load on one server ---- */

static int port_of(const struct field *field, enum side side, bool through_follower)
{
    int id = through_follower ? field->leader % NODES + 1 : field->leader;
    return side == OURS ? field->nodes->list[id - 1].client_port.number : field->redis.port.number;
}

static double cpu_seconds_of(const struct field *field, enum side side)
{
    double seconds = 0;
    if (side == REDIS)
        return process_cpu_seconds(field->redis.pid);
    for (int i = 0; i < NODES; i++)
        seconds += process_cpu_seconds(field->nodes->list[i].pid);
    return seconds;
}

/* Also saves the state logs, because they may show the reason. */
__attribute__((noreturn)) static void die_of_load(struct field *field)
{
    nodes_read(field->nodes, clock_now_us());
    nodes_save_record(field->nodes, field->nodes->stuck_path);
    bench_die("A request failed under load; the nodes' state logs: %s", field->nodes->stuck_path);
}

/* Repeats a load if the leader changed meanwhile, because the clients count that as an error. */
static struct loaded load_until_good(const struct load *load, enum side side, bool through_follower,
                                     double *cpu_seconds, struct field *field)
{
    struct loaded loaded;
    for (int tries = 0; tries < TRIES_MAX; tries++) {
        field->leader = nodes_settle(field->nodes);
        double before = cpu_seconds_of(field, side);
        bool good = load_redis(&loaded, load, port_of(field, side, through_follower), field->workplace);
        *cpu_seconds = cpu_seconds_of(field, side) - before;
        if (good)
            return loaded;
        field->repeated++;
    }
    die_of_load(field);
}

static void load_side(struct service_row *row, const struct load *load, enum side side, struct field *field)
{
    double cpu_seconds;
    struct loaded loaded = load_until_good(load, side, row->through_follower, &cpu_seconds, field);
    figures_add(&row->cpu_seconds[side], cpu_seconds * 1e5 / (double)load->requests);
    figures_add(&row->per_second[side], loaded.per_second);
    figures_add(&row->median_ms[side], loaded.median_ms);
}

static double last(const struct figures *figures)
{
    return figures->samples[figures->count - 1];
}

/* ---- Rows, run by run ---- */

static void choose_nodes(struct field *field, bool by_lease)
{
    field->nodes = &field->clusters[by_lease];
    field->leader = nodes_settle(field->nodes);
}

static void run_row(struct service_row *row, struct field *field)
{
    choose_nodes(field, row->by_lease);
    load_side(row, &row->load, OURS, field);
    load_side(row, &row->load, REDIS, field);
    figures_add(&row->ratio, last(&row->per_second[OURS]) / last(&row->per_second[REDIS]));
}

static void warm_up(struct field *field)
{
    const struct load writes = {true, 50, WARM_UP_AT_ONCE, WARM_UP_COUNT, NULL, 0};
    double cpu_seconds;
    for (int i = 0; i < 2; i++) {
        field->nodes = &field->clusters[i];
        load_until_good(&writes, OURS, false, &cpu_seconds, field);
    }
    load_until_good(&writes, REDIS, false, &cpu_seconds, field);
}

static void open_field(struct field *field, const struct workplace *workplace)
{
    field->workplace = workplace;
    redis_start(&field->redis, workplace);
    for (int i = 0; i < 2; i++) {
        nodes_open(&field->clusters[i], workplace, i == 0 ? &SETTINGS : &LEASE_SETTINGS, NODES);
        nodes_start_all(&field->clusters[i]);
    }
}

static void close_field(struct field *field)
{
    nodes_close(&field->clusters[1]);
    nodes_close(&field->clusters[0]);
    redis_stop(&field->redis);
}

void service_load_measure(struct service_load *service, const struct workplace *workplace)
{
    struct field field = {.repeated = 0};
    for (int i = 0; i < SERVICE_ROWS; i++)
        service->rows[i] = ROWS[i];
    open_field(&field, workplace);
    fprintf(stderr, "bench: the service under load: warming up\n");
    warm_up(&field);
    for (int run = 1; run <= service->runs; run++) {
        fprintf(stderr, "bench: the service under load: run %d of %d\n", run, service->runs);
        for (int i = 0; i < SERVICE_ROWS; i++) {
            struct service_row *row = &service->rows[i];
            run_row(row, &field);
            fprintf(stderr, "bench:   %s, %d clients: %.0f a second, %.2f of redis-server's\n", row->name,
                    row->load.clients, last(&row->per_second[OURS]), last(&row->ratio));
        }
        choose_nodes(&field, false);
        double mixed = load_pipeline(true, PIPELINED_COUNT, port_of(&field, OURS, false));
        figures_add(&service->mixed_ratio, mixed / load_pipeline(false, PIPELINED_COUNT, port_of(&field, OURS, false)));
    }
    service->repeated = field.repeated;
    close_field(&field);
}

/* ---- Printing ---- */

static double median(struct figures *figures)
{
    return figures_rank(figures, 500);
}

static void print_sides(struct figures sides[SIDE_COUNT], int digits)
{
    for (enum side side = OURS; side < SIDE_COUNT; side++)
        printf(" %.*f |", digits, median(&sides[side]));
}

static void print_rows(struct service_load *service)
{
    printf("| request | clients | per second: mailraft | redis-server | ratio | reply: mailraft | redis-server | "
           "CPU: mailraft | redis-server |\n"
           "|---|---|---|---|---|---|---|---|---|\n");
    for (int i = 0; i < SERVICE_ROWS; i++) {
        struct service_row *row = &service->rows[i];
        printf("| %s | %d |", row->name, row->load.clients);
        print_sides(row->per_second, 0);
        printf(" %.2f |", median(&row->ratio));
        print_sides(row->median_ms, 3);
        print_sides(row->cpu_seconds, 2);
        printf("\n");
    }
}

void service_load_print(struct service_load *service)
{
    bench_say("\n## The key-value service\n\n"
              "Three nodes of mailraft and one redis-server with `appendfsync always` get the load by turns. "
              "`redis-benchmark` plays the clients, with values of %d bytes and %d keys. Clients are connected to the "
              "leader, unless the row says otherwise. They wait for each reply before they send the next request.\n\n"
              "Each row was measured %d times. The table shows the medians, also of the ratios. If a ratio is above "
              "1, mailraft is faster. The time until the reply is in milliseconds. The CPU time is in seconds for "
              "100,000 requests, on all nodes together.\n",
              LOAD_VALUE_BYTES, LOAD_KEYS, service->runs);
    print_rows(service);
    bench_say("\nIf `GET` and `SET` alternate in one client's pipeline, it is %.2f times as fast as with `SET` alone.",
              median(&service->mixed_ratio));
    if (service->repeated > 0)
        bench_say("\n%d measurements were repeated, because a request had failed.", service->repeated);
}
