#include "service_load.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/cargo/entry.h"
#include "bench/lib/floor_file.h"
#include "bench/lib/floor_trio.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "bench/lib/redis.h"

#define NODES           3
#define TRIES_MAX       3
#define FLOOR_US        1000000
#define REQUEST_BYTES   300 /* size of a SET with such a key and value */
#define ENTRY_BYTES     (ENTRY_HEAD_BYTES + REQUEST_BYTES)
#define WARM_UP_COUNT   600000 /* number of first writes, so that nearly all keys exist when they are read */
#define WARM_UP_AT_ONCE 16
#define PIPELINED_COUNT 16000

static const struct service_row ROWS[SERVICE_ROWS] = {
    {.name = "SET", .load = {true, 1, 1, 2500, NULL, 0}, .with_floor = true},
    {.name = "SET", .load = {true, 8, 1, 7500, NULL, 0}},
    {.name = "SET, through a follower", .load = {true, 50, 1, 20000, NULL, 0}, .through_follower = true},
    {.name = "GET", .load = {false, 1, 1, 3750, NULL, 0}},
    {.name = "GET", .load = {false, 256, 1, 37500, NULL, 0}},
    {.name = "GET, through a follower", .load = {false, 50, 1, 20000, NULL, 0}, .through_follower = true},
    {.name = "GET, by lease", .load = {false, 1, 1, 3750, NULL, 0}, .by_lease = true},
    {.name = "GET, by lease", .load = {false, 50, 1, 37500, NULL, 0}, .by_lease = true},
    {.name = "GET, by lease", .load = {false, 256, 1, 37500, NULL, 0}, .by_lease = true},
    {.name = "SET, pinned", .load = {true, 50, 1, 20000, NULL, 0}, .pinned = true},
    {.name = "GET, by lease, pinned", .load = {false, 50, 1, 37500, NULL, 0}, .by_lease = true, .pinned = true},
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
    struct floor_trio floor;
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

static void run_floor(struct floor_trio *floor, struct figures *us)
{
    for (int64_t now_us = clock_now_us(), until_us = now_us + FLOOR_US; now_us < until_us;) {
        int64_t before_us = now_us;
        floor_trio_commit(floor);
        now_us = clock_now_us();
        figures_add(us, (double)(now_us - before_us));
    }
}

/* The floor is measured just before and just after our nodes. */
static void run_beside_floor(struct service_row *row, const struct load *load, struct field *field)
{
    struct figures floor_us = {0};
    run_floor(&field->floor, &floor_us);
    load_side(row, load, OURS, field);
    run_floor(&field->floor, &floor_us);
    figures_add(&row->floor_ms, figures_rank(&floor_us, 500) / 1000);
    figures_add(&row->floor_ratio, last(&row->median_ms[OURS]) / last(&row->floor_ms));
    figures_fini(&floor_us);
}

static void choose_nodes(struct field *field, bool by_lease, bool pinned)
{
    int last_core = (int)sysconf(_SC_NPROCESSORS_ONLN) - 1;
    field->nodes = &field->clusters[by_lease];
    field->leader = nodes_settle(field->nodes);
    for (int i = 0; i < NODES; i++)
        process_pin(field->nodes->list[(field->leader - 1 + i) % NODES].pid, pinned, i < last_core ? i : last_core);
}

static void run_row(struct service_row *row, struct field *field)
{
    choose_nodes(field, row->by_lease, row->pinned);
    if (row->with_floor)
        run_beside_floor(row, &row->load, field);
    else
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
    floor_trio_start(&field->floor, workplace, ENTRY_BYTES, floor_frame_bytes(1, ENTRY_BYTES));
}

static void close_field(struct field *field)
{
    floor_trio_stop(&field->floor);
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
        choose_nodes(&field, false, false);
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

/* Prints one figure for each side. The caller ends the row. */
static void print_sides(struct service_row *row, struct figures sides[SIDE_COUNT], int digits)
{
    printf("| %s | %d |", row->name, row->load.clients);
    for (enum side side = OURS; side < SIDE_COUNT; side++)
        printf(" %.*f |", digits, median(&sides[side]));
}

static void print_speeds(struct service_load *service)
{
    printf("| requests per second | clients | mailraft | redis-server | mailraft / redis-server |\n"
           "|---|---|---|---|---|\n");
    for (int i = 0; i < SERVICE_ROWS; i++) {
        struct service_row *row = &service->rows[i];
        print_sides(row, row->per_second, 0);
        printf(" %.2f |\n", median(&row->ratio));
    }
}

static void print_latencies(struct service_load *service)
{
    printf("\n| time until the reply, ms | clients | mailraft | redis-server |\n|---|---|---|---|\n");
    for (int i = 0; i < SERVICE_ROWS; i++) {
        print_sides(&service->rows[i], service->rows[i].median_ms, 3);
        printf("\n");
    }
}

static void print_cpu(struct service_load *service)
{
    printf("\n| CPU seconds for 100,000 requests, all nodes | clients | mailraft | redis-server |\n"
           "|---|---|---|---|\n");
    for (int i = 0; i < SERVICE_ROWS; i++) {
        print_sides(&service->rows[i], service->rows[i].cpu_seconds, 2);
        printf("\n");
    }
}

static void print_floor(struct service_row *row)
{
    if (row->with_floor)
        bench_say("\nFor a single client, a `SET` took %.3f ms. The least that any replicated log has to do for it "
                  "took %.3f ms. The median of their ratios is %.2f. [One commit at a time](#one-commit-at-a-time) "
                  "explains this floor.",
                  median(&row->median_ms[OURS]), median(&row->floor_ms), median(&row->floor_ratio));
}

void service_load_print(struct service_load *service)
{
    bench_say("\n## The key-value service\n\n"
              "Three nodes of mailraft and one redis-server with `appendfsync always` get the load by turns. "
              "`redis-benchmark` plays the clients, with values of %d bytes and %d keys. Clients are connected to the "
              "leader, unless the row says otherwise. They wait for each reply before they send the next request. A "
              "*pinned* node runs on one core. The followers share one if the machine has only two.\n\n"
              "Each row was measured %d times. The tables show the medians, also of the ratios. If a ratio is above "
              "1, mailraft is faster.\n",
              LOAD_VALUE_BYTES, LOAD_KEYS, service->runs);
    print_speeds(service);
    bench_say("\nIf `GET` and `SET` alternate in one client's pipeline, it is %.2f times as fast as with `SET` alone.",
              median(&service->mixed_ratio));
    if (service->repeated > 0)
        bench_say("\n%d measurements were repeated, because a request had failed.", service->repeated);
    print_latencies(service);
    for (int i = 0; i < SERVICE_ROWS; i++)
        print_floor(&service->rows[i]);
    print_cpu(service);
}
