#include "load.h"

#include <hiredis/hiredis.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "bench.h"

#define FILL_AT_ONCE 1000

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
