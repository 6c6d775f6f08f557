#include "redis.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

#include "child.h"
#include "writer.h"

static void await_service(const struct redis *redis)
{
    struct write_client writer;
    writer_init(&writer, &RESP_DIALECT, &redis->port, 1);
    writer_persist(&writer);
    writer_fini(&writer);
}

/* redis-server never rewrites its file here, although our nodes write snapshots. */
static void start(struct redis *redis)
{
    char number[12];
    snprintf(number, sizeof number, "%d", redis->port);
    const struct program program = {.file = "redis-check-rdb",
                                    .folder = redis->folder,
                                    .output = "redis.log",
                                    .arguments = {"redis-server", "--port", number, "--bind", "127.0.0.1",
                                                  "--appendonly", "yes", "--appendfsync", "always", "--save", "",
                                                  "--auto-aof-rewrite-percentage", "0"}};
    redis->pid = child_start(&program);
    await_service(redis);
}

void redis_start(struct redis *redis, const struct workplace *workplace)
{
    *redis = (struct redis){0};
    redis->port = port_hold(&redis->port_holder);
    snprintf(redis->folder, sizeof redis->folder, "%s/redis-%d", workplace->folder, redis->port);
    folder_make(redis->folder);
    start(redis);
}

void redis_switch_to_tls(const struct redis *redis, const char *certificate, const char *key)
{
    redisContext *context = redisConnect("127.0.0.1", redis->port);
    redisReply *reply =
        redisCommand(context, "CONFIG SET port 0 tls-cert-file %s tls-key-file %s tls-auth-clients no tls-port %d",
                     certificate, key, redis->port);
    if (reply == NULL || reply->type == REDIS_REPLY_ERROR)
        bench_die("Couldn't switch redis-server to TLS: %s", reply != NULL ? reply->str : context->errstr);
    freeReplyObject(reply);
    redisFree(context);
}

void redis_stop(struct redis *redis)
{
    child_kill(redis->pid);
    close(redis->port_holder);
    folder_remove(redis->folder);
}
