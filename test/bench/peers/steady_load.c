/* steady_load.c - the clients of steady.py. They send SET and GET, half each, at random moments.
 *
 *     steady-load PORT PER_SECOND KEYS VALUE_BYTES
 *
 * No request waits for an earlier reply. The load ends with the standard input, which must be a pipe. Each request
 * gives a line: when it was due on the monotonic clock, its wait since then, and 1 for SET or 0 for GET. The times are
 * in microseconds. An error reply or a missing key ends the program with status 1. */
#include <err.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum argument { PORT = 1, PER_SECOND, KEYS, VALUE_BYTES, ARGUMENT_COUNT };

#define CLIENT_COUNT 64
#define WAITING_MAX  1024 /* requests of one client */
#define MILLION      1000000

/* The number of an event is the index of a client, or one of these. */
enum { TIMER = CLIENT_COUNT, INPUT, EVENT_COUNT };

static struct client {
    redisContext *context;
    size_t sent, answered;
    int64_t due_us[WAITING_MAX]; /* a ring of the requests that wait for a reply */
} clients[CLIENT_COUNT];

static long given[ARGUMENT_COUNT], waiting_count;
static char value[4096];

static int64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * MILLION + now.tv_nsec / 1000;
}

/* Uses the client with the fewest open requests, so that a GET rarely waits behind a SET. */
static void send_request(int64_t due_us)
{
    struct client *client = clients;
    for (struct client *other = clients; other < clients + CLIENT_COUNT; other++)
        if (other->sent - other->answered < client->sent - client->answered)
            client = other;
    if (client->sent - client->answered == WAITING_MAX)
        errx(1, "Too many requests wait for a reply");
    long key = random() % given[KEYS];
    if (random() % 2 == 0)
        redisAppendCommand(client->context, "SET key:%012ld %b", key, value, (size_t)given[VALUE_BYTES]);
    else
        redisAppendCommand(client->context, "GET key:%012ld", key);
    client->due_us[client->sent++ % WAITING_MAX] = due_us;
    waiting_count++;
    for (int done = 0; !done;)
        if (redisBufferWrite(client->context, &done) != REDIS_OK)
            errx(1, "%s", client->context->errstr);
}

static void take_replies(struct client *client)
{
    if (redisBufferRead(client->context) != REDIS_OK)
        errx(1, "%s", client->context->errstr);
    for (void *taken; redisGetReplyFromReader(client->context, &taken) == REDIS_OK && taken != NULL;) {
        const redisReply *reply = taken;
        if (reply->type != REDIS_REPLY_STATUS && reply->type != REDIS_REPLY_STRING)
            errx(1, "%s", reply->type == REDIS_REPLY_ERROR ? reply->str : "A key is missing");
        int64_t due_us = client->due_us[client->answered++ % WAITING_MAX];
        printf("%" PRId64 " %" PRId64 " %d\n", due_us, now_us() - due_us, reply->type == REDIS_REPLY_STATUS);
        freeReplyObject(taken);
        waiting_count--;
    }
}

/* Nothing reads the timer or the input, so each of their events must be reported only once. */
static void watch(int epoll, int fd, uint32_t number)
{
    struct epoll_event event = {number < CLIENT_COUNT ? EPOLLIN : EPOLLIN | EPOLLET, {.u32 = number}};
    if (epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) != 0)
        err(1, "Couldn't watch descriptor %d", fd);
}

/* The gaps between requests are exponential, as those of many independent users are. */
static void run(int epoll, int timer)
{
    bool goes_on = true;
    for (int64_t due_us = now_us(); goes_on || waiting_count > 0;) {
        while (goes_on && due_us <= now_us()) {
            send_request(due_us);
            due_us += llround(-log(1 - drand48()) * MILLION / (double)given[PER_SECOND]);
        }
        struct itimerspec alarm = {.it_value = {due_us / MILLION, due_us % MILLION * 1000}};
        if (goes_on)
            timerfd_settime(timer, TFD_TIMER_ABSTIME, &alarm, NULL);
        struct epoll_event events[EVENT_COUNT];
        for (int i = 0, ready = epoll_wait(epoll, events, EVENT_COUNT, -1); i < ready; i++)
            if (events[i].data.u32 == INPUT)
                goes_on = false;
            else if (events[i].data.u32 != TIMER)
                take_replies(&clients[events[i].data.u32]);
    }
}

int main(int count, char **arguments)
{
    static char output[16 << 20]; /* holds ten minutes at 1,000 a second, because steady.py reads only at the end */
    setvbuf(stdout, output, _IOFBF, sizeof output);
    for (int i = PORT; i < ARGUMENT_COUNT && i < count; i++)
        given[i] = strtol(arguments[i], NULL, 10);
    if (count != ARGUMENT_COUNT || given[PER_SECOND] < 1 || given[KEYS] < 1 ||
        (size_t)given[VALUE_BYTES] > sizeof value)
        errx(2, "usage: steady-load PORT PER_SECOND KEYS VALUE_BYTES");
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (char)random();
    int epoll = epoll_create1(0), timer = timerfd_create(CLOCK_MONOTONIC, 0);
    watch(epoll, timer, TIMER);
    watch(epoll, STDIN_FILENO, INPUT);
    for (uint32_t i = 0; i < CLIENT_COUNT; i++) {
        clients[i].context = redisConnect("127.0.0.1", (int)given[PORT]);
        if (clients[i].context == NULL || clients[i].context->err != 0)
            errx(1, "Couldn't connect to port %ld", given[PORT]);
        watch(epoll, clients[i].context->fd, i);
    }
    run(epoll, timer);
    return 0;
}
