#include "cluster/lib/serving.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "store/feature.h"

#define ANSWER_SHOWN_MAX 32768
#define PASSWORD         "sesame"

/* ---- Nodes ---- */

struct cluster *serving_new(int count, const char *settings)
{
    struct cluster *cluster = cluster_new(count, settings);
    for (int i = 0; i < count; i++)
        cluster->nodes[i].client_port = port_hold(&cluster->nodes[i].client_port_holder);
    cluster_write_configs(cluster, settings);
    return cluster;
}

struct cluster *serving_start(int count, const char *settings)
{
    struct cluster *cluster = serving_new(count, settings);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    cluster_await_birth(cluster);
    return cluster;
}

struct cluster *serving_start_upgraded(int count, const char *settings)
{
    struct cluster *cluster = serving_start(count, settings);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    return cluster;
}

struct cluster *serving_start_guarded(int count)
{
    char authority[CLUSTER_PATH_MAX];
    struct cluster *cluster = serving_new(count, STEADY ",\"requirepass\":\"" PASSWORD "\"," WITH_TLS(""));
    cluster_make_certificates(cluster, NULL);
    cluster_path(cluster, "ca.crt", authority);
    setenv("SSL_CERT_FILE", authority, 1); /* each test is a process of its own */
    setenv("REDISCLI_AUTH", PASSWORD, 1);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    cr_assert_eq(serving_cli(cluster, "0", "INCR", "began"), 1);
    return cluster;
}

/* ---- Connections ---- */

long serving_cli(struct cluster *cluster, const char *database, const char *command, const char *key)
{
    char url[64];
    snprintf(url, sizeof(url), "%s://127.0.0.1:%d/%s", getenv("REDISCLI_AUTH") != NULL ? "rediss" : "redis",
             cluster_node(cluster, cluster_settle(cluster))->client_port, database);
    struct process cli = {0};
    process_start(&cli, "redis-cli", (const char *[]){"redis-cli", "-e", "-u", url, command, key, NULL}, NULL);
    int status = process_await_end(&cli);
    cr_assert_eq(status, 0, "%s", cli.printed[1].text);
    long number = strtol(cli.printed[0].text, NULL, 10);
    process_fini(&cli);
    return number;
}

redisContext *serving_connect(struct cluster *cluster, int id)
{
    const struct timeval patience = {.tv_sec = PROCESS_WAIT_MS / 1000};
    redisContext *context = redisConnect("127.0.0.1", cluster_node(cluster, id)->client_port);
    cr_assert(context != NULL && context->err == 0, "node %d: %s", id, context != NULL ? context->errstr : "no memory");
    cr_assert_eq(redisSetTimeout(context, patience), REDIS_OK);
    /* Otherwise nodes that are started later would keep the connection open. */
    cr_assert_eq(fcntl(context->fd, F_SETFD, FD_CLOEXEC), 0);
    return context;
}

redisContext *serving_connect_as_tool(struct cluster *cluster, int id)
{
    redisContext *context = serving_connect(cluster, id);
    assert_answer(context, "OK", "CLIENT SETNAME mailraft-tool");
    return context;
}

static void write_answer(FILE *out, const redisReply *reply)
{
    switch (reply->type) {
    case REDIS_REPLY_STRING:
        fprintf(out, "\"%s\"", reply->str);
        break;
    case REDIS_REPLY_INTEGER:
        fprintf(out, "%lld", reply->integer);
        break;
    case REDIS_REPLY_STATUS:
        fputs(reply->str, out);
        break;
    case REDIS_REPLY_ERROR:
        fprintf(out, "-%s", reply->str);
        break;
    case REDIS_REPLY_ARRAY:
        fputc('[', out);
        for (size_t i = 0; i < reply->elements; i++) {
            fputs(i > 0 ? ", " : "", out);
            write_answer(out, reply->element[i]);
        }
        fputc(']', out);
        break;
    default:
        fputs("nil", out);
    }
}

const char *answer_text(const redisReply *reply)
{
    static thread_local char text[ANSWER_SHOWN_MAX];
    FILE *out = fmemopen(text, sizeof(text), "w");
    cr_assert_not_null(out);
    write_answer(out, reply);
    fclose(out);
    text[sizeof(text) - 1] = '\0';
    return text;
}

void serving_flush(redisContext *context)
{
    int done = 0;
    while (!done)
        cr_assert_eq(redisBufferWrite(context, &done), REDIS_OK, "%s", context->errstr);
}

const char *serving_take(redisContext *context)
{
    void *reply = NULL;
    cr_assert_eq(redisGetReply(context, &reply), REDIS_OK, "no answer: %s", context->errstr);
    const char *text = answer_text(reply);
    freeReplyObject(reply);
    return text;
}

const char *serving_ask(redisContext *context, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    cr_assert_eq(redisvAppendCommand(context, format, values), REDIS_OK);
    va_end(values);
    return serving_take(context);
}

const char *serving_ask_node(struct cluster *cluster, int id, const char *format, ...)
{
    redisContext *context = serving_connect(cluster, id);
    va_list values;
    va_start(values, format);
    cr_assert_eq(redisvAppendCommand(context, format, values), REDIS_OK);
    va_end(values);
    const char *text = serving_take(context);
    redisFree(context);
    return text;
}

long serving_number(struct cluster *cluster, int id, const char *key)
{
    const char *text = serving_ask_node(cluster, id, "GET %s", key);
    if (strcmp(text, "nil") == 0)
        return 0;
    cr_assert_eq(text[0], '"', "%s holds %s", key, text);
    return strtol(text + 1, NULL, 10);
}

int serving_feature_level(struct cluster *cluster, int id)
{
    const char *info = serving_ask_node(cluster, id, "INFO raft");
    const char *at = strstr(info, "raft_feature_level:");
    cr_assert_not_null(at, "%s", info);
    return atoi(at + strlen("raft_feature_level:"));
}

static bool all_have_level(struct cluster *cluster, void *context)
{
    const int *level = context;
    for (int id = 1; id <= cluster->count; id++)
        if (cluster_node(cluster, id)->process.pid != 0 && serving_feature_level(cluster, id) != *level)
            return false;
    return true;
}

void serving_await_feature_level(struct cluster *cluster, int level)
{
    cluster_wait(cluster, "a feature level at all nodes", all_have_level, &level);
}

uint64_t serving_index(struct cluster *cluster, int id, const char *name)
{
    const char *field = strstr(serving_ask_node(cluster, id, "INFO raft"), name);
    cr_assert_not_null(field);
    return strtoull(field + strlen(name), NULL, 10);
}

struct applying {
    int id;
    uint64_t index; /* the applied index that the node last reported */
};

static bool has_applied_more(struct cluster *cluster, void *context)
{
    struct applying *node = context;
    uint64_t before = node->index;
    node->index = serving_index(cluster, node->id, "raft_applied_index:");
    return node->index > before;
}

void serving_await_applied(struct cluster *cluster)
{
    uint64_t last_index = serving_index(cluster, cluster_settle(cluster), "raft_last_index:");
    for (int id = 1; id <= cluster->count; id++)
        for (struct applying node = {id, 0}; cluster_node(cluster, id)->process.pid != 0 && node.index < last_index;)
            cluster_wait(cluster, "a node to catch up", has_applied_more, &node);
}

static bool takes_the_lead(struct cluster *cluster, void *context)
{
    int id = *(const int *)context;
    return strcmp(serving_ask_node(cluster, id, "RAFT TRANSFER %d", id), "OK") == 0 && cluster_settle(cluster) == id;
}

void serving_make_leader(struct cluster *cluster, int id)
{
    cluster_wait(cluster, "a node to take the lead", takes_the_lead, &id);
}

bool is_clusterdown(const char *answer)
{
    return strncmp(answer, "-CLUSTERDOWN ", 13) == 0;
}

bool is_uncertain(const char *answer)
{
    return strncmp(answer, "-UNCERTAIN ", 11) == 0;
}
