#include "service_snapshots.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "bench/lib/crowd.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "bench/lib/redis.h"
#include "bench/lib/writer.h"

#define LEAST_US 3000000 /* how long the clients write without a snapshot, at least */
#define LOOK_US  20000   /* between two looks whether the snapshot is complete */

/* No node begins a snapshot by itself. */
static const struct settings TRIO = {
    "service-snapshots", 150, 300, 50, true, true, ", \"snapshot_log_bytes\": 1099511627776"};
static const struct settings ALONE = {"service-start", 12, 24, 6, true, true, NULL};

/* ---- Snapshots ---- */

/* A connection that asks whether a snapshot is complete, without waiting for the answer. */
struct watch {
    redisContext *context;
    int64_t look_us;
    bool asked;
    char info[4096]; /* the last answer */
};

static void ask(struct watch *watch, const char *command)
{
    int done = 0;
    redisAppendCommand(watch->context, command);
    while (!done && redisBufferWrite(watch->context, &done) == REDIS_OK)
        ;
}

static bool is_saved(void *context)
{
    struct watch *watch = context;
    struct pollfd polled = {.fd = watch->context->fd, .events = POLLIN};
    redisReply *reply = NULL;
    if (!watch->asked) {
        if (clock_now_us() < watch->look_us)
            return false;
        ask(watch, "INFO persistence");
        watch->asked = true;
    }
    if (poll(&polled, 1, 0) <= 0 || redisBufferRead(watch->context) != REDIS_OK ||
        redisGetReplyFromReader(watch->context, (void **)&reply) != REDIS_OK || reply == NULL)
        return false;
    snprintf(watch->info, sizeof watch->info, "%s", reply->str);
    freeReplyObject(reply);
    watch->asked = false;
    watch->look_us = clock_now_us() + LOOK_US;
    return strstr(watch->info, "rdb_bgsave_in_progress:0") != NULL;
}

static void command(redisContext *context, const char *text)
{
    redisReply *reply = redisCommand(context, text);
    if (reply == NULL || reply->type == REDIS_REPLY_ERROR)
        bench_die("%s failed: %s", text, reply == NULL ? context->errstr : reply->str);
    freeReplyObject(reply);
}

/* Resets the highest memory use (VmHWM) to the present one. */
static void forget_peak(pid_t pid)
{
    char path[60];
    snprintf(path, sizeof path, "/proc/%d/clear_refs", (int)pid);
    FILE *file = fopen(path, "w");
    if (file == NULL || fputs("5", file) < 0 || fclose(file) != 0)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
}

/* Returns by how much a snapshot has increased the memory. redis-server's child tells how many pages were copied. */
static double growth(pid_t pid, long before_kib, const char *info)
{
    const char *copied = strstr(info, "rdb_last_cow_size:");
    double more_kib = (double)(process_status(pid, "VmHWM:") - before_kib);
    if (copied != NULL)
        more_kib += strtod(copied + strlen("rdb_last_cow_size:"), NULL) / 1024;
    return more_kib / (double)before_kib;
}

/* Clients write, first without a snapshot, and then while one is written. */
static void take_turn(struct snapshots *side, struct crowd *crowd, pid_t pid, int port)
{
    struct figures ms = {0}, ms_saving = {0};
    struct watch watch = {.context = redisConnect("127.0.0.1", port)};
    int64_t last_us = side->seconds.count > 0 ? (int64_t)(side->seconds.samples[side->seconds.count - 1] * 1e6) : 0;
    figures_add(&side->per_second, crowd_write_for(crowd, &ms, last_us > LEAST_US ? last_us : LEAST_US));
    long before_kib = process_status(pid, "VmRSS:");
    forget_peak(pid);
    command(watch.context, "BGSAVE");
    int64_t began_us = clock_now_us();
    figures_add(&side->per_second_saving, crowd_write_until(crowd, &ms_saving, is_saved, &watch));
    figures_add(&side->seconds, (double)(clock_now_us() - began_us) / 1e6);
    figures_add(&side->growth, growth(pid, before_kib, watch.info));
    figures_add(&side->worst_ms, figures_rank(&ms, 999));
    figures_add(&side->worst_ms_saving, figures_rank(&ms_saving, 999));
    if (crowd->errors > 0)
        bench_die("%d writes failed", crowd->errors);
    figures_fini(&ms);
    figures_fini(&ms_saving);
    redisFree(watch.context);
}

static void measure_saving(struct service_snapshots *snapshots, const struct workplace *workplace)
{
    struct nodes nodes;
    struct redis redis;
    struct crowd ours, theirs;
    nodes_open(&nodes, workplace, &TRIO, 3);
    nodes_start_all(&nodes);
    const struct bench_node *leader = &nodes.list[nodes_settle(&nodes) - 1];
    redis_start(&redis, workplace);
    load_fill(snapshots->keys, leader->client_port.number);
    load_fill(snapshots->keys, redis.port.number);
    crowd_open(&ours, CROWD_MAX, snapshots->keys, &leader->client_port.number, 1);
    crowd_open(&theirs, CROWD_MAX, snapshots->keys, &redis.port.number, 1);
    for (int i = 0; i < snapshots->turns; i++) {
        take_turn(&snapshots->ours, &ours, leader->pid, leader->client_port.number);
        take_turn(&snapshots->redis, &theirs, redis.pid, redis.port.number);
        nodes_watch(&nodes, clock_now_us()); /* reads what they have logged */
    }
    crowd_close(&ours);
    crowd_close(&theirs);
    redis_stop(&redis);
    nodes_close(&nodes);
}

/* ---- Starts ---- */

static void save(int port)
{
    redisContext *context = redisConnect("127.0.0.1", port);
    command(context, "SAVE");
    redisFree(context);
}

/* Returns how many seconds passed until a write is acknowledged. */
static double await_write(int64_t began_us, int port)
{
    struct write_client writer;
    writer_init(&writer, &RESP_DIALECT, &port, 1);
    double seconds = (double)(writer_persist(&writer) - began_us) / 1e6;
    writer_fini(&writer);
    return seconds;
}

static void measure_starts(struct service_snapshots *snapshots, const struct workplace *workplace)
{
    struct nodes nodes;
    struct redis redis;
    nodes_open(&nodes, workplace, &ALONE, 1);
    nodes_start_all(&nodes);
    nodes_settle(&nodes);
    redis_start(&redis, workplace);
    int port = nodes.list[0].client_port.number;
    load_fill(snapshots->keys, port);
    load_fill(snapshots->keys, redis.port.number);
    save(port);
    save(redis.port.number);
    for (int i = 0; i < snapshots->turns; i++) {
        nodes_kill(&nodes, 1);
        nodes_reap(&nodes, 1);
        int64_t began_us = clock_now_us();
        nodes_start(&nodes, 1);
        figures_add(&snapshots->ours.starts, await_write(began_us, port));
        figures_add(&snapshots->redis.starts, redis_start_from_rdb(&redis));
    }
    redis_stop(&redis);
    nodes_close(&nodes);
}

void service_snapshots_measure(struct service_snapshots *snapshots, const struct workplace *workplace)
{
    fprintf(stderr, "bench: snapshots of %ld keys\n", snapshots->keys);
    measure_saving(snapshots, workplace);
    measure_starts(snapshots, workplace);
}

/* ---- Output ---- */

static void print_row(const char *name, struct figures *ours, struct figures *redis)
{
    double left = figures_rank(ours, 500), right = figures_rank(redis, 500);
    printf("| %s | %.2f | %.2f | %.2f |\n", name, left, right, left / right);
}

/* Prints the median of the turns' ratios: while a snapshot is written / without one. */
static void print_ratios(const char *name, struct figures pairs[4])
{
    struct figures ratios[2] = {{0}, {0}};
    for (int side = 0; side < 2; side++)
        for (int i = 0; i < pairs[2 * side].count; i++)
            figures_add(&ratios[side], pairs[2 * side + 1].samples[i] / pairs[2 * side].samples[i]);
    printf("| %s | %.2f | %.2f | |\n", name, figures_rank(&ratios[0], 500), figures_rank(&ratios[1], 500));
    figures_fini(&ratios[0]);
    figures_fini(&ratios[1]);
}

void service_snapshots_print(struct service_snapshots *snapshots)
{
    struct snapshots *ours = &snapshots->ours, *redis = &snapshots->redis;
    bench_say("\n### Snapshots\n\n"
              "With %ld keys, %d clients write all the time. Then the leader, or redis-server, writes a snapshot "
              "(`BGSAVE`). The first two rows compare the time with a snapshot to the time before it. All figures are "
              "medians of %d turns.\n",
              snapshots->keys, CROWD_MAX, snapshots->turns);
    printf("| | mailraft | redis-server | mailraft / redis-server |\n|---|---|---|---|\n");
    print_ratios(
        "commands per second: with / without a snapshot",
        (struct figures[]){ours->per_second, ours->per_second_saving, redis->per_second, redis->per_second_saving});
    print_ratios("99.9 % of the commands take at most this long: with / without",
                 (struct figures[]){ours->worst_ms, ours->worst_ms_saving, redis->worst_ms, redis->worst_ms_saving});
    print_row("the same in milliseconds, with a snapshot", &ours->worst_ms_saving, &redis->worst_ms_saving);
    print_row("more memory meanwhile, as a share", &ours->growth, &redis->growth);
    print_row("seconds until it is complete", &ours->seconds, &redis->seconds);
    print_row("seconds from a start to the first write, one node alone", &ours->starts, &redis->starts);
}
