#include "load.h"

#include <hiredis/hiredis.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "child.h"

#define FILL_AT_ONCE   1000
#define OUTPUT_NAME    "load.out"
#define EVAL_ARGUMENTS "return redis.call('incr', KEYS[1])", "1", "counter:__rand_int__"

/* ---- redis-benchmark ---- */

/* Reads the last line. Its columns are the test, requests per second, and the mean, minimum and median of the
 * latencies. */
static void parse_csv(struct loaded *loaded, const char *text)
{
    const char *line = strstr(text, "\n\"");
    while (line != NULL && strstr(line + 1, "\n\"") != NULL)
        line = strstr(line + 1, "\n\"");
    if (line == NULL ||
        sscanf(line, "\n\"%*[^\"]\",\"%lf\",\"%*f\",\"%*f\",\"%lf\"", &loaded->per_second, &loaded->median_ms) != 2)
        bench_die("redis-benchmark said: %.500s", text);
}

bool load_redis(struct loaded *loaded, const struct load *load, int port, const struct workplace *workplace)
{
    char number[12], clients[12], pipeline[12], requests[24], keys[12], bytes[12];
    const char *test = load->test != NULL ? load->test : load->writes ? "set" : "get";
    const char *command = strcmp(test, "eval") == 0 ? "EVAL" : NULL; /* replaces the test; NULL ends the arguments */
    snprintf(number, sizeof number, "%d", port);
    snprintf(clients, sizeof clients, "%d", load->clients);
    snprintf(pipeline, sizeof pipeline, "%d", load->pipeline);
    snprintf(requests, sizeof requests, "%ld", load->requests);
    snprintf(keys, sizeof keys, "%d", LOAD_KEYS);
    snprintf(bytes, sizeof bytes, "%d", load->value_bytes > 0 ? load->value_bytes : LOAD_VALUE_BYTES);
    const struct program program = {.file = "redis-benchmark",
                                    .folder = workplace->folder,
                                    .output = OUTPUT_NAME,
                                    .arguments = {"redis-benchmark", "-p", number, "-t", test, "-c", clients, "-P",
                                                  pipeline, "-n", requests, "-r", keys, "-d", bytes, "--csv", command,
                                                  EVAL_ARGUMENTS}};
    char *text = child_run(&program);
    if (text == NULL)
        return false;
    parse_csv(loaded, text);
    memory_free(text);
    return true;
}

static void ask_to_set(redisContext *context, long number, const char *format)
{
    char command[2 * LOAD_VALUE_BYTES];
    snprintf(command, sizeof command, format, number, number * 2654435761 % 1000000007);
    redisAppendCommand(context, command);
}

static void await_set(redisContext *context)
{
    redisReply *reply;
    if (redisGetReply(context, (void **)&reply) != REDIS_OK)
        bench_die("Couldn't set a key: %s", context->errstr);
    if (reply->type == REDIS_REPLY_ERROR)
        bench_die("Couldn't set a key: %s", reply->str);
    freeReplyObject(reply);
}

static redisContext *connect_to(int port)
{
    redisContext *context = redisConnect("127.0.0.1", port);
    if (context == NULL || context->err != 0)
        bench_die("Couldn't connect to port %d", port);
    return context;
}

double load_pipeline(bool mixed, long requests, int port)
{
    static const char VALUE[LOAD_VALUE_BYTES];
    redisContext *context = connect_to(port);
    int64_t began_us = clock_now_us();
    for (long i = 1; i <= requests; i++) {
        redisAppendCommand(context, mixed && i % 2 == 1 ? "GET key:%012ld" : "SET key:%012ld %b", i % LOAD_KEYS, VALUE,
                           sizeof VALUE);
        for (int j = 0; i % 16 == 0 && j < 16; j++)
            await_set(context);
    }
    redisFree(context);
    return (double)requests * 1e6 / (double)(clock_now_us() - began_us);
}

void load_repeat(const char *format, long count, int port)
{
    redisContext *context = connect_to(port);
    for (long asked = 0, done = 0; done < count;) {
        while (asked < count && asked < done + FILL_AT_ONCE)
            ask_to_set(context, asked++, format);
        while (done < asked) {
            await_set(context);
            done++;
        }
    }
    redisFree(context);
}

void load_fill(long keys, int port)
{
    char format[2 * LOAD_VALUE_BYTES] = "SET key:%012ld ";
    memset(format + strlen(format), 'v', LOAD_VALUE_BYTES);
    load_repeat(format, keys, port);
}
