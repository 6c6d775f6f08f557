/* zone_load.c - the benchmark's clients in several zones. redis-benchmark takes only one port, and one command.
 *
 *     zone-load set|zadd|get|getset CLIENTS AT_ONCE REQUESTS KEYS VALUE_BYTES WAITS PORT...
 *
 * The clients take the ports in turn, and each sends an equal share of the requests. Of five requests of getset, four
 * are a GET and one is a SET. With WAITS 1, a WAITAOF follows the writes that a client sends at once.
 * Prints the requests per second, and the 99th percentile in milliseconds. */
#include <err.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"

enum argument { COMMAND = 1, CLIENTS, AT_ONCE, REQUESTS, KEYS, VALUE_BYTES, WAITS, FIRST_PORT };

#define EVENTS_MAX 256

struct client {
    redisContext *context;
    long sends_left, replies_left;
    int64_t sent_us;
};

static const char *command;
static long given[FIRST_PORT];
static char value[4096];

static void send_next(struct client *client)
{
    bool waits = false;
    for (long i = 0; i < given[AT_ONCE]; i++) {
        long key = random() % given[KEYS];
        const char *name = strcmp(command, "getset") != 0 ? command : random() % 5 == 0 ? "set" : "get";
        waits |= given[WAITS] != 0 && strcmp(name, "get") != 0;
        if (strcmp(name, "set") == 0)
            redisAppendCommand(client->context, "SET key:%012ld %b", key, value, (size_t)given[VALUE_BYTES]);
        else if (strcmp(name, "zadd") == 0)
            redisAppendCommand(client->context, "ZADD myzset %ld element:%012ld", random() % given[KEYS], key);
        else
            redisAppendCommand(client->context, "GET key:%012ld", key);
    }
    if (waits)
        redisAppendCommand(client->context, "WAITAOF 1 1 0");
    client->replies_left = given[AT_ONCE] + waits;
    client->sends_left--;
    client->sent_us = clock_now_us();
    for (int done = 0; !done;)
        if (redisBufferWrite(client->context, &done) != REDIS_OK)
            errx(1, "%s", client->context->errstr);
}

/* Returns whether the client has all its replies. */
static bool take_replies(struct client *client)
{
    if (redisBufferRead(client->context) != REDIS_OK)
        errx(1, "%s", client->context->errstr);
    for (void *taken; redisGetReplyFromReader(client->context, &taken) == REDIS_OK && taken != NULL;) {
        const redisReply *reply = taken;
        if (reply->type == REDIS_REPLY_ERROR)
            errx(1, "%s", reply->str);
        freeReplyObject(taken);
        client->replies_left--;
    }
    return client->replies_left == 0;
}

static int compare_times(const void *a, const void *b)
{
    return (*(const int64_t *)a > *(const int64_t *)b) - (*(const int64_t *)a < *(const int64_t *)b);
}

/* The rate leaves out the last twentieth, because the last WAITAOF of a run may take a second. */
static void run(struct client *clients, int epoll)
{
    size_t count = (size_t)(clients->sends_left * given[CLIENTS]), counted = count - count / 20;
    double rate = 0;
    int64_t *times_us = memory_new(count * sizeof *times_us), began_us = clock_now_us();
    for (long i = 0; i < given[CLIENTS]; i++)
        send_next(&clients[i]);
    for (size_t done = 0; done < count;) {
        struct epoll_event events[EVENTS_MAX];
        for (int i = 0, ready = epoll_wait(epoll, events, EVENTS_MAX, -1); i < ready; i++) {
            struct client *client = events[i].data.ptr;
            if (!take_replies(client))
                continue;
            times_us[done++] = clock_now_us() - client->sent_us;
            if (done == counted)
                rate = 1e6 * (double)done * (double)given[AT_ONCE] / (double)(clock_now_us() - began_us);
            if (client->sends_left > 0)
                send_next(client);
        }
    }
    qsort(times_us, count, sizeof *times_us, compare_times);
    int64_t tail_us = times_us[count * 99 / 100];
    printf("%f %f\n", rate, (double)tail_us / 1000);
    memory_free(times_us);
}

int main(int count, char **arguments)
{
    for (int i = CLIENTS; i < FIRST_PORT && i < count; i++)
        given[i] = strtol(arguments[i], NULL, 10);
    if (count <= FIRST_PORT || given[CLIENTS] < 1 || given[AT_ONCE] < 1 || given[KEYS] < 1 ||
        (size_t)given[VALUE_BYTES] > sizeof value)
        errx(2, "usage: zone-load set|zadd|get|getset CLIENTS AT_ONCE REQUESTS KEYS VALUE_BYTES WAITS PORT...");
    command = arguments[COMMAND];
    srandom((unsigned)getpid()); /* otherwise each later turn of ZADD would change nothing */
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (char)('0' + random() % 64);
    struct client *clients = memory_new((size_t)given[CLIENTS] * sizeof *clients);
    int epoll = epoll_create1(0);
    for (long i = 0; i < given[CLIENTS]; i++) {
        const char *port = arguments[FIRST_PORT + i % (count - FIRST_PORT)];
        redisContext *context = redisConnect("127.0.0.1", (int)strtol(port, NULL, 10));
        if (context == NULL || context->err != 0)
            errx(1, "Couldn't connect to port %s", port);
        freeReplyObject(redisCommand(context, "PING")); /* a relay connects only now */
        clients[i] =
            (struct client){.context = context, .sends_left = given[REQUESTS] / given[CLIENTS] / given[AT_ONCE] + 1};
        epoll_ctl(epoll, EPOLL_CTL_ADD, context->fd, &(struct epoll_event){EPOLLIN, {.ptr = &clients[i]}});
    }
    run(clients, epoll);
    return 0;
}
