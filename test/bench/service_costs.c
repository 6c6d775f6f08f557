#include "service_costs.h"

#include <stdio.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "bench/lib/figures.h"
#include "jobs.h"
#include "bench/lib/nodes.h"
#include "bench/lib/process.h"
#include "bench/lib/redis.h"

#define NODES   3
#define PAIRS   400    /* of commands in the pipeline */
#define REST_US 200000 /* before a job's first turn, so that the servers can free what the last job has left */

/* The timeouts are long, because an election or a stopped script would spoil a turn. A million elements take 13 MB. */
#define MORE                                                                                                           \
    ", \"client_timeout_ms\": 30000, \"machine_stall_ms\": 40000, \"script_timeout_ms\": 20000, "                      \
    "\"max_request_bytes\": 16000000"
static const struct settings SETTINGS = {"costs", 1000, 2000, 50, true, true, MORE};

struct field {
    struct nodes nodes;
    struct redis redis;
    int turns;
};

static const struct bench_node *find_leader(struct field *field)
{
    return &field->nodes.list[nodes_settle(&field->nodes) - 1];
}

/* Returns the processor time of one step, in milliseconds. */
static double take_turn(const struct job *job, struct job_site *site, pid_t server, struct figures *ms)
{
    double before = process_cpu_seconds(server);
    job_take_turn(site);
    double step_ms = (process_cpu_seconds(server) - before) * 1000 / job->steps;
    figures_add(ms, step_ms);
    return step_ms;
}

static void report_job(struct field *field, const struct job *job, long size)
{
    struct figures our_ms = {0}, redis_ms = {0}, ratio = {0};
    const struct bench_node *leader = find_leader(field);
    struct job_site *ours = job_open(job, size, leader->client_port.number);
    struct job_site *theirs = job_open(job, size, field->redis.port.number);
    nodes_watch(&field->nodes, clock_now_us() + REST_US);
    for (int turn = 0; turn < field->turns; turn++) {
        double ms = take_turn(job, ours, leader->pid, &our_ms);
        figures_add(&ratio, ms / take_turn(job, theirs, field->redis.pid, &redis_ms));
    }
    job_close(ours);
    job_close(theirs);
    printf("| %s | %ld | %.3f | %.3f | %.2f |\n", job->name, size, figures_take_median(&our_ms),
           figures_take_median(&redis_ms), figures_take_median(&ratio));
    fflush(stdout);
}

static void report_pipeline(struct field *field)
{
    struct figures mixed_ms = {0}, sorted_ms = {0}, ratio = {0};
    int port = find_leader(field)->client_port.number;
    for (int turn = 0; turn < 3 * field->turns; turn++) {
        double mixed = job_time_pipeline(true, PAIRS, port), sorted = job_time_pipeline(false, PAIRS, port);
        figures_add(&mixed_ms, mixed);
        figures_add(&sorted_ms, sorted);
        figures_add(&ratio, mixed / sorted);
    }
    printf("\n| time until the last answer, ms | in turns | sorted by kind | in turns / sorted |\n|---|---|---|---|\n"
           "| a pipeline of %d `EVALSHA` and %d `EXPIRE` | %.1f | %.1f | %.2f |\n",
           PAIRS, PAIRS, figures_take_median(&mixed_ms), figures_take_median(&sorted_ms), figures_take_median(&ratio));
}

/* Each waiting worker is a socket, here and in redis-server, which inherits the limit. */
static void allow_many_files(void)
{
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

void service_costs_report(bool quick, const struct workplace *workplace)
{
    struct field field = {.turns = quick ? 3 : 7};
    allow_many_files();
    redis_start(&field.redis, workplace);
    nodes_open(&field.nodes, workplace, &SETTINGS, NODES);
    nodes_start_all(&field.nodes);
    bench_say("\n### Large jobs\n\n"
              "One client is connected to the leader of three nodes, or to a redis-server that syncs before it "
              "answers. Each job runs at two sizes, which shows whether its cost grows faster than the job. The "
              "figures are the processor time of all threads of that server, as medians of %d turns. A JSON text has "
              "1 KB, and a loaded script 6 KB. The loaded scripts are called in one pipeline. A row for `XADD` "
              "includes the answer to one worker, and that worker's next `XREADGROUP`. The pending entries belong to "
              "100 consumers.\n",
              field.turns);
    printf("| processor time, ms | N | the leader | redis-server | the leader / redis-server |\n"
           "|---|---|---|---|---|\n");
    for (size_t i = 0; i < JOB_COUNT; i++) {
        report_job(&field, &JOBS[i], JOBS[i].size / 10);
        report_job(&field, &JOBS[i], JOBS[i].size);
    }
    report_pipeline(&field);
    nodes_close(&field.nodes);
    redis_stop(&field.redis);
}
