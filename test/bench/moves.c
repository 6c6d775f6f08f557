#include "moves.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "bench/lib/child.h"
#include "bench/lib/figures.h"
#include "bench/lib/load.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "bench/lib/redis.h"

#define NODES         3
#define ELEMENT_BYTES 32 /* so ten million elements alone are more than the mover may take */
#define PUSHED        10000
#define PIPED_NAME    "commands.resp"

/* The timeouts are long, because an election would spoil a turn. */
static const struct settings SETTINGS = {"moves", 1000, 2000, 50, true, true, NULL};

/* Appends elements to the list. Its arguments: how many, and their size. */
#define PUSH_SCRIPT                                                                                                    \
    "local first, form = redis.call('LLEN', 'list'), '%0' .. ARGV[2] .. 'd' "                                          \
    "for i = 1, ARGV[1] do redis.call('RPUSH', 'list', form:format(first + i)) end"

enum way { BY_PIPE, FROM_FILE, FROM_REDIS, WAY_COUNT };

static const char *const WAYS[] = {"`redis-cli --pipe`", "`mailraft-move`, from an RDB file",
                                   "`mailraft-move`, from a live Redis"};

struct field {
    const struct workplace *workplace;
    struct redis redis;  /* has the data, and the files in its folder */
    const char *counter; /* the command that shows whether all has arrived, ... */
    long count;          /* ... by this answer */
};

struct moved {
    struct figures seconds, client_cpu, nodes_cpu, peak_mb;
};

/* ---- Commands ---- */

/* Returns the answer if it is a number, 0 for any other answer, and -1 for an error. */
static long ask(int port, const char *format, ...)
{
    redisContext *context = redisConnect("127.0.0.1", port);
    va_list values;
    va_start(values, format);
    redisReply *reply = redisvCommand(context, format, values);
    va_end(values);
    long number = reply == NULL || reply->type == REDIS_REPLY_ERROR ? -1 : (long)reply->integer;
    freeReplyObject(reply);
    redisFree(context);
    return number;
}

static void tell_redis(const struct field *field, const char *command)
{
    if (ask(field->redis.port, command) < 0)
        bench_die("redis-server has refused %s", command);
}

/* ---- The sources ---- */

/* Writes the commands that load_fill() sends. */
static void write_commands(const struct field *field)
{
    char path[PATH_MAX], value[LOAD_VALUE_BYTES + 1] = "";
    snprintf(path, sizeof path, "%s/" PIPED_NAME, field->redis.folder);
    memset(value, 'v', LOAD_VALUE_BYTES);
    FILE *file = fopen(path, "w");
    for (long i = 0; file != NULL && i < field->count; i++)
        fprintf(file, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012ld\r\n$%d\r\n%s\r\n", i, LOAD_VALUE_BYTES, value);
    if (file == NULL || ferror(file) || fclose(file) != 0)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
}

static void make_keys(struct field *field, long count)
{
    field->counter = "DBSIZE";
    field->count = count;
    load_fill(count, field->redis.port);
    tell_redis(field, "SAVE");
    write_commands(field);
}

static void make_list(struct field *field, long count)
{
    field->counter = "LLEN list";
    field->count = count;
    tell_redis(field, "FLUSHALL");
    for (long done = 0; done < count; done += PUSHED)
        if (ask(field->redis.port, "EVAL %s 0 %d %d", PUSH_SCRIPT, PUSHED, ELEMENT_BYTES) < 0)
            bench_die("Couldn't make the list in redis-server");
    tell_redis(field, "SAVE");
}

/* ---- Turns ---- */

/* Starts a new cluster, and returns its leader's port when it has the feature level that the mover needs. */
static int open_target(struct nodes *nodes, const struct workplace *workplace)
{
    nodes_open(nodes, workplace, &SETTINGS, NODES);
    nodes_start_all(nodes);
    int port = nodes->list[nodes_settle(nodes) - 1].client_port;
    for (int64_t deadline_us = clock_now_us() + NODES_WAIT_US; ask(port, "DUMP absent") < 0;) {
        if (clock_now_us() > deadline_us)
            nodes_die_stuck(nodes, "the feature level of DUMP");
        nodes_watch(nodes, clock_now_us() + 10000);
    }
    return port;
}

static double nodes_cpu_seconds(const struct nodes *nodes)
{
    double seconds = 0;
    for (int i = 0; i < NODES; i++)
        seconds += process_cpu_seconds(nodes->list[i].pid);
    return seconds;
}

static struct child_usage run_client(const struct field *field, enum way way, int port)
{
    char source[40] = "dump.rdb", target[40], line[100];
    if (way == FROM_REDIS)
        snprintf(source, sizeof source, "redis://127.0.0.1:%d", field->redis.port);
    snprintf(target, sizeof target, "redis://127.0.0.1:%d", port);
    snprintf(line, sizeof line, "exec redis-cli -h 127.0.0.1 -p %d --pipe <" PIPED_NAME, port);
    const char *folder = field->redis.folder;
    const struct program pipe = {"sh", folder, "client.log", {"sh", "-c", line}};
    const struct program mover = {field->workplace->mover, folder, "client.log", {"mailraft-move", source, target}};
    return child_measure(way == BY_PIPE ? &pipe : &mover);
}

static void take_turn(const struct field *field, enum way way, struct moved *moved)
{
    struct nodes nodes;
    int port = open_target(&nodes, field->workplace);
    double cpu_before = nodes_cpu_seconds(&nodes);
    struct child_usage usage = run_client(field, way, port);
    figures_add(&moved->nodes_cpu, nodes_cpu_seconds(&nodes) - cpu_before);
    figures_add(&moved->seconds, usage.seconds);
    figures_add(&moved->client_cpu, usage.cpu_seconds);
    figures_add(&moved->peak_mb, (double)usage.peak_kib * 1024 / 1e6);
    long count = ask(port, field->counter);
    if (count != field->count)
        bench_die("After %s, %s says %ld instead of %ld", WAYS[way], field->counter, count, field->count);
    nodes_close(&nodes);
    fprintf(stderr, "bench: %s: %.2f s\n", WAYS[way], usage.seconds);
}

/* ---- The report ---- */

/* Begins a row, and returns its seconds. */
static double print_moved(enum way way, struct moved *moved)
{
    double seconds = figures_take_median(&moved->seconds);
    printf("| %s | %.2f | %.2f | %.2f | %.1f |", WAYS[way], seconds, figures_take_median(&moved->client_cpu),
           figures_take_median(&moved->nodes_cpu), figures_rank(&moved->peak_mb, 1000));
    figures_fini(&moved->peak_mb);
    return seconds;
}

#define COLUMNS "seconds | processor seconds: the client | all nodes | peak memory of the client, MB"

static void report_keys(struct field *field, long count, int turns)
{
    struct moved moved[WAY_COUNT] = {0};
    make_keys(field, count);
    for (int turn = 0; turn < turns; turn++)
        for (int i = 0; i < WAY_COUNT; i++)
            take_turn(field, (enum way)((turn + i) % WAY_COUNT), &moved[(turn + i) % WAY_COUNT]);
    double pipe_seconds = figures_rank(&moved[BY_PIPE].seconds, 500);
    printf("| %ld keys | " COLUMNS " | speed / that of the pipe |\n|---|---|---|---|---|---|\n", count);
    for (enum way way = BY_PIPE; way < WAY_COUNT; way++)
        printf(" %.2f |\n", pipe_seconds / print_moved(way, &moved[way]));
}

static void report_list(struct field *field, long count)
{
    make_list(field, count);
    printf("\n| a list of %ld | " COLUMNS " |\n|---|---|---|---|---|\n", count);
    for (enum way way = FROM_FILE; way < WAY_COUNT; way++) {
        struct moved moved = {0};
        take_turn(field, way, &moved);
        print_moved(way, &moved);
        printf("\n");
    }
}

void moves_report(bool quick, const struct workplace *workplace)
{
    struct field field = {.workplace = workplace};
    int turns = quick ? 1 : 3;
    redis_start(&field.redis, workplace);
    tell_redis(&field, "CONFIG SET appendonly no rdbcompression no repl-diskless-sync-delay 0");
    bench_say("\n## Moving data\n\n"
              "Each turn writes to the leader of three new nodes, and lasts from the start of the client to its end. "
              "Keys have 16 bytes, values %d, and the elements of the list %d. The pipe reads a file of `SET` "
              "commands. Redis does not compress its RDB, and begins to send it at once (`repl-diskless-sync-delay "
              "0`; by default it waits 5 seconds). The three ways take %d turns each. The table shows their medians, "
              "the ratio of these, and the highest peak of resident memory. The list moves once in each way.\n",
              LOAD_VALUE_BYTES, ELEMENT_BYTES, turns);
    report_keys(&field, quick ? 100000 : 1000000, turns);
    report_list(&field, quick ? 1000000 : 10000000);
    redis_stop(&field.redis);
}
