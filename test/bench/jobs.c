#include "jobs.h"

#include <hiredis/hiredis.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "bench/lib/bench.h"
#include "bench/lib/load.h"

#define TEXT_BYTES   1000 /* of a JSON text */
#define SCRIPT_LINES 120  /* of a loaded script, as large as those of queue libraries */
#define CONSUMERS    100  /* that share the pending entries */
#define WAIT_MS      30000

struct job_site {
    const struct job *job;
    long size, steps_done;
    int port;
    redisContext *client;
    redisReply **shas;      /* `size` of them, or NULL */
    redisContext **workers; /* likewise ... */
    struct pollfd *sockets; /* ... and their sockets */
    struct mailraft_buffer request;
};

/* ---- Requests ---- */

static redisContext *connect_to(int port)
{
    redisContext *context = redisConnect("127.0.0.1", port);
    if (context == NULL || context->err != 0)
        bench_die("Couldn't connect to port %d: %s", port, context != NULL ? context->errstr : "no memory");
    return context;
}

/* Sends what was appended, and returns the next answer. The caller frees it. */
static redisReply *take_answer(redisContext *context)
{
    redisReply *reply;
    if (redisGetReply(context, (void **)&reply) != REDIS_OK)
        bench_die("A job got no answer: %s", context->errstr);
    if (reply->type == REDIS_REPLY_ERROR)
        bench_die("A job failed: %s", reply->str);
    return reply;
}

static void drop_answers(redisContext *context, long count)
{
    for (long i = 0; i < count; i++)
        freeReplyObject(take_answer(context));
}

/* Sends a command, and waits for its answer. format: for redisCommand(). */
static void ask(const struct job_site *site, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    redisvAppendCommand(site->client, format, values);
    va_end(values);
    drop_answers(site->client, 1);
}

static redisReply *load_script(redisContext *context, const char *script)
{
    redisAppendCommand(context, "SCRIPT LOAD %s", script);
    return take_answer(context);
}

static void ask_command(struct job_site *site)
{
    ask(site, site->job->command, site->size);
}

/* ---- Scripts ---- */

/* The texts differ only in a number near their beginning, as the descriptions of jobs of one kind do. */
static void push_texts(struct job_site *site)
{
    char format[2 * TEXT_BYTES] = "RPUSH texts {\"class\":\"WelcomeMailJob\",\"args\":[%06ld],\"body\":\"";
    memset(format + strlen(format), 'x', TEXT_BYTES - strlen(format));
    strcat(format, "\"}");
    load_repeat(format, site->size, site->port);
}

static void read_texts(struct job_site *site)
{
    ask(site, "EVAL %s 1 texts", "return #redis.call('LRANGE', KEYS[1], 0, -1)");
}

static void load_scripts(struct job_site *site)
{
    site->shas = memory_new((size_t)site->size * sizeof(redisReply *));
    for (long i = 0; i < site->size; i++) {
        struct mailraft_buffer script = {.bytes = NULL};
        buffer_print(&script, "local sum = %ld\n", i);
        for (int line = 0; line < SCRIPT_LINES; line++)
            buffer_print(&script, "if ARGV[%d] then sum = sum + tonumber(ARGV[%d]) end\n", line + 1, line + 1);
        buffer_print(&script, "return redis.call('INCRBY', KEYS[1], sum)");
        mailraft_buffer_put(&script, "", 1);
        site->shas[i] = load_script(site->client, (const char *)script.bytes);
        buffer_fini(&script);
    }
}

static void call_scripts(struct job_site *site)
{
    for (long i = 0; i < site->size; i++)
        redisAppendCommand(site->client, "EVALSHA %s 1 sum", site->shas[i]->str);
    drop_answers(site->client, site->size);
}

double job_time_pipeline(bool mixed, int pairs, int port)
{
    redisContext *context = connect_to(port);
    redisReply *sha = load_script(context, "return redis.call('INCR', KEYS[1])");
    for (int i = 0; i < 2 * pairs; i++)
        if (mixed ? i % 2 == 0 : i < pairs)
            redisAppendCommand(context, "EVALSHA %s 1 hits", sha->str);
        else
            redisAppendCommand(context, "EXPIRE cache 100");
    int64_t began_us = clock_now_us();
    drop_answers(context, 2L * pairs);
    double ms = (double)(clock_now_us() - began_us) / 1000;
    freeReplyObject(sha);
    redisFree(context);
    return ms;
}

/* ---- Waiting workers ---- */

static void let_wait(const struct job_site *site, long worker)
{
    redisAppendCommand(site->workers[worker], "XREADGROUP GROUP group worker%ld COUNT 1 BLOCK 0 STREAMS jobs >",
                       worker);
    for (int is_done = 0; !is_done;)
        if (redisBufferWrite(site->workers[worker], &is_done) != REDIS_OK)
            bench_die("A worker couldn't send: %s", site->workers[worker]->errstr);
}

static void await_blocked(const struct job_site *site, long count)
{
    char line[40];
    snprintf(line, sizeof line, "blocked_clients:%ld\r", count);
    int64_t deadline_us = clock_now_us() + WAIT_MS * 1000;
    for (bool is_reached = false; !is_reached;) {
        if (clock_now_us() > deadline_us)
            bench_die("The server did not report %ld blocked clients", count);
        redisAppendCommand(site->client, "INFO clients");
        redisReply *info = take_answer(site->client);
        is_reached = strstr(info->str, line) != NULL;
        freeReplyObject(info);
    }
}

static void start_workers(struct job_site *site)
{
    site->workers = memory_new((size_t)site->size * sizeof(redisContext *));
    site->sockets = memory_new((size_t)site->size * sizeof *site->sockets);
    ask(site, "XGROUP CREATE jobs group $ MKSTREAM");
    for (long i = 0; i < site->size; i++) {
        site->workers[i] = connect_to(site->port);
        site->sockets[i] = (struct pollfd){site->workers[i]->fd, POLLIN, 0};
        let_wait(site, i);
    }
    await_blocked(site, site->size);
}

static void stop_workers(struct job_site *site)
{
    for (long i = 0; i < site->size; i++)
        redisFree(site->workers[i]);
    await_blocked(site, 0);
}

/* Adds an entry. The worker that gets it waits again, so the number of workers stays the same. */
static void feed_worker(struct job_site *site)
{
    ask(site, site->job->command, "return redis.call('XADD', KEYS[1], '*', 'job', 1)");
    if (poll(site->sockets, (nfds_t)site->size, WAIT_MS) != 1)
        bench_die("An entry did not go to exactly one worker");
    long worker = 0;
    while (site->sockets[worker].revents == 0)
        worker++;
    drop_answers(site->workers[worker], 1);
    let_wait(site, worker);
}

/* ---- Pending entries ---- */

/* The consumers take ten entries at a time, in turn. */
static void make_pending(struct job_site *site)
{
    ask(site, "XGROUP CREATE jobs group $ MKSTREAM");
    load_repeat("XADD jobs * job %ld", site->size, site->port);
    for (long i = 0; i < site->size / 10; i++)
        redisAppendCommand(site->client, "XREADGROUP GROUP group worker%ld COUNT 10 STREAMS jobs >", i % CONSUMERS);
    drop_answers(site->client, site->size / 10);
}

static void claim_all(struct job_site *site)
{
    ask(site, "XAUTOCLAIM jobs group heir%ld 0 - COUNT %ld", site->steps_done, site->size);
}

/* ---- Many elements ---- */

/* Writes the command's arguments behind its key: N different numbers of 7 digits. */
static void write_elements(struct job_site *site)
{
    for (long i = 0; i < site->size; i++)
        buffer_print(&site->request, "$7\r\n%ld\r\n", 1000000 + i);
}

/* Sends the elements to a new key. */
static void send_elements(struct job_site *site)
{
    char head[80];
    const char *command = site->job->command;
    int size = snprintf(head, sizeof head, "*%ld\r\n$%zu\r\n%s\r\n$8\r\nkey:%04ld\r\n", site->size + 2, strlen(command),
                        command, site->steps_done);
    redisAppendFormattedCommand(site->client, head, (size_t)size);
    redisAppendFormattedCommand(site->client, (const char *)site->request.bytes, site->request.size);
    drop_answers(site->client, 1);
}

/* ---- The table ---- */

const struct job JOBS[] = {
    {"a script reads N similar JSON texts", 20000, 1, push_texts, read_texts, NULL},
    {"N loaded scripts are called in turn", 1000, 3, load_scripts, call_scripts, NULL},
    {"`XADD`, N workers of one group wait", 2000, 50, start_workers, feed_worker, "XADD jobs * job 1"},
    {"`XADD` in a script, N workers wait", 2000, 50, start_workers, feed_worker, "EVAL %s 1 jobs"},
    {"`XLEN` of N entries: what any query costs", 50000, 100, make_pending, ask_command, "XLEN jobs"},
    {"`XPENDING`, summary of N entries", 50000, 100, make_pending, ask_command, "XPENDING jobs group"},
    {"`XPENDING`, all N entries", 50000, 1, make_pending, ask_command, "XPENDING jobs group - + %ld"},
    {"`XPENDING`, one consumer's share of N entries", 50000, 20, make_pending, ask_command,
     "XPENDING jobs group - + %ld worker7"},
    {"`XPENDING`, none of N entries is `IDLE`", 50000, 5, make_pending, ask_command,
     "XPENDING jobs group IDLE 3600000 - + 10"},
    {"`XINFO CONSUMERS`, N entries are pending", 50000, 100, make_pending, ask_command, "XINFO CONSUMERS jobs group"},
    {"`XAUTOCLAIM` of N entries", 50000, 1, make_pending, claim_all, NULL},
    {"one `SADD` of N members", 200000, 1, write_elements, send_elements, "SADD"},
    {"one `HSET` of N / 2 fields", 200000, 1, write_elements, send_elements, "HSET"},
    {"one `ZADD` of N / 2 members", 200000, 1, write_elements, send_elements, "ZADD"},
    {"one `RPUSH` of N elements", 1000000, 1, write_elements, send_elements, "RPUSH"},
};
const size_t JOB_COUNT = sizeof JOBS / sizeof *JOBS;

struct job_site *job_open(const struct job *job, long size, int port)
{
    struct job_site *site = memory_new(sizeof *site);
    *site = (struct job_site){job, size, .port = port, .client = connect_to(port)};
    job->prepare(site);
    return site;
}

void job_take_turn(struct job_site *site)
{
    for (int i = 0; i < site->job->steps; i++, site->steps_done++)
        site->job->step(site);
}

void job_close(struct job_site *site)
{
    if (site->workers != NULL)
        stop_workers(site);
    for (long i = 0; site->shas != NULL && i < site->size; i++)
        freeReplyObject(site->shas[i]);
    ask(site, "FLUSHALL");
    ask(site, "SCRIPT FLUSH");
    redisFree(site->client);
    buffer_fini(&site->request);
    memory_free(site->shas);
    memory_free(site->workers);
    memory_free(site->sockets);
    memory_free(site);
}
