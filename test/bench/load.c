#include "load.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "child.h"
#include "figures.h"

#define FILL_AT_ONCE    1000
#define PUT_BYTES_LEAST 5 /* size of gRPC's head; errors have no body, not even this */
#define OUTPUT_NAME     "load.out"
#define BODY_NAME       "load.body"
#define EVAL_ARGUMENTS  "return redis.call('incr', KEYS[1])", "1", "counter:__rand_int__"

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

/* ---- h2load ---- */

/* First comes gRPC's head: 0 (not compressed) and the length. Then comes protobuf. Each field has its number and kind,
 * its length, and its bytes. Key and value are the fields 1 and 2 of PutRequest. The key is also field 1 of
 * RangeRequest. */
#define KEY_FIELD                                                                                                      \
    "\x0a\x10"                                                                                                         \
    "key:000000000000"
#define VALUE_FIELD "\x12\x80\x02" /* 256 bytes follow */

static void write_body(bool writes, const struct workplace *workplace)
{
    char path[PATH_MAX], value[LOAD_VALUE_BYTES];
    uint8_t size = sizeof KEY_FIELD - 1;
    snprintf(path, sizeof path, "%s/%s", workplace->folder, BODY_NAME);
    FILE *file = fopen(path, "w");
    if (file == NULL)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
    memset(value, 'v', sizeof value);
    if (writes) {
        const uint8_t PUT_HEAD[] = {0, 0, 0, 1, size + sizeof VALUE_FIELD - 1}; /* 256 bytes plus the rest */
        fwrite(PUT_HEAD, 1, sizeof PUT_HEAD, file);
        fwrite(KEY_FIELD VALUE_FIELD, 1, sizeof(KEY_FIELD VALUE_FIELD) - 1, file);
        fwrite(value, 1, sizeof value, file);
    } else {
        const uint8_t RANGE_HEAD[] = {0, 0, 0, 0, size};
        fwrite(RANGE_HEAD, 1, sizeof RANGE_HEAD, file);
        fwrite(KEY_FIELD, 1, size, file);
    }
    if (fclose(file) != 0)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
}

/* Returns whether all requests have an answer with a body. Errors have none. The answer to a read has the value. */
static bool check_answers(const struct load *load, const char *text)
{
    const char *requests = strstr(text, "\nrequests: "), *traffic = strstr(text, "\ntraffic: ");
    long succeeded, bytes, least = load->writes ? PUT_BYTES_LEAST : LOAD_VALUE_BYTES;
    if (requests != NULL && traffic != NULL &&
        sscanf(requests, "\nrequests: %*d total, %*d started, %*d done, %ld succeeded", &succeeded) == 1 &&
        sscanf(traffic, "\ntraffic: %*[^(](%*d) total, %*[^(](%*d) headers (space savings %*[^)]), %*[^(](%ld) data",
               &bytes) == 1 &&
        succeeded == load->requests && bytes >= least * load->requests)
        return true;
    fprintf(stderr, "bench: h2load did not get %ld good answers: %.1500s\n", load->requests, text);
    return false;
}

/* Each line has the start of a request, its status, and its duration in microseconds. */
static double read_median_ms(const char *path)
{
    struct figures us = {0};
    double took_us;
    FILE *file = fopen(path, "r");
    if (file == NULL)
        bench_die("Couldn't read %s: %s", path, strerror(errno));
    while (fscanf(file, "%*d %*d %lf", &took_us) == 1)
        figures_add(&us, took_us);
    fclose(file);
    unlink(path); /* h2load would append to it */
    double median_ms = figures_rank(&us, 500) / 1000;
    figures_fini(&us);
    return median_ms;
}

static double parse_per_second(const char *text)
{
    double per_second = 0;
    const char *finished = strstr(text, "\nfinished in ");
    if (finished == NULL || sscanf(finished, "\nfinished in %*[^,], %lf req/s", &per_second) != 1)
        bench_die("h2load said: %.1500s", text);
    return per_second;
}

bool load_etcd(struct loaded *loaded, const struct load *load, int port, const struct workplace *workplace)
{
    char clients[12], streams[12], requests[24], times[PATH_MAX], address[100];
    snprintf(clients, sizeof clients, "%d", load->clients);
    snprintf(streams, sizeof streams, "%d", load->pipeline);
    snprintf(requests, sizeof requests, "%ld", load->requests);
    snprintf(times, sizeof times, "%s/load.times", workplace->folder);
    snprintf(address, sizeof address, "http://127.0.0.1:%d/etcdserverpb.KV/%s", port, load->writes ? "Put" : "Range");
    write_body(load->writes, workplace);
    const struct program program = {.file = "h2load",
                                    .folder = workplace->folder,
                                    .output = OUTPUT_NAME,
                                    .arguments = {"h2load", "-c", clients, "-m", streams, "-n", requests, "-d",
                                                  BODY_NAME, "-H", "content-type: application/grpc", "-H",
                                                  "te: trailers", "--log-file", times, address}};
    char *text = child_run(&program);
    if (text == NULL)
        return false;
    bool good = check_answers(load, text);
    *loaded = (struct loaded){.per_second = parse_per_second(text), .median_ms = read_median_ms(times)};
    memory_free(text);
    return good;
}
