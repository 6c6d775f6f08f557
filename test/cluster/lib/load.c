#include "cluster/lib/load.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "check.h"
#include "cluster/lib/serving.h"

#define CLIENTS_MAX 256

enum answer_kind { DONE, NOT_DONE, UNKNOWN, BROKEN };

struct client {
    struct load *load;
    int number, node;
    pthread_t thread;
    redisContext *context; /* NULL: not connected */
    long set;              /* number of keys that it has tried to set */
    uint8_t *outcomes;     /* enum answer_kind for each key */
    size_t room;
    atomic_long added;  /* acknowledged additions */
    long count;         /* the counter's last known value */
    long uncertain;     /* later additions that may have been executed */
    long late;          /* additions that may still be executed, because their connection broke */
    atomic_bool failed; /* the client has ended because of a failure */
    char failure[300];  /* the reason */
};

struct load {
    struct cluster *cluster;
    int count;
    int strict_id; /* the node at which the clients stay, and accept no error; 0: none */
    bool has_scripts;
    const char *_Atomic password; /* NULL: none */
    atomic_bool ending;
    struct client clients[CLIENTS_MAX];
};

/* ---- One client ---- */

static void client_disconnect(struct client *client)
{
    if (client->context != NULL)
        redisFree(client->context);
    client->context = NULL;
}

/* Connects to the next node. Returns false if that is not possible. */
static bool client_connect(struct client *client)
{
    const struct timeval patience = {.tv_sec = PROCESS_WAIT_MS / 1000};
    const struct timespec moment = {.tv_nsec = 5000000}; /* lets others run before all nodes have been tried again */
    if (client->load->strict_id == 0)
        client->node = client->node % client->load->cluster->count + 1;
    client->context = redisConnect("127.0.0.1", client->load->cluster->nodes[client->node - 1].client_port);
    /* The descriptor is closed on exec, so that nodes that are started later do not keep the connection open. */
    if (client->context != NULL && client->context->err == 0 &&
        redisSetTimeout(client->context, patience) == REDIS_OK && fcntl(client->context->fd, F_SETFD, FD_CLOEXEC) == 0)
        return true;
    client_disconnect(client);
    nanosleep(&moment, NULL);
    return false;
}

static void fail(struct client *client, const char *command, const char *answer)
{
    snprintf(client->failure, sizeof(client->failure), "client %d at node %d: %s was answered %s", client->number,
             client->node, command, answer);
    atomic_store(&client->failed, true);
}

/* Says what became of a command. DONE: the answer is no error. */
static enum answer_kind outcome_of(struct client *client, const redisReply *reply)
{
    char error[200];
    if (client->load->strict_id != 0 && (reply == NULL || reply->type == REDIS_REPLY_ERROR))
        fail(client, "a command", reply != NULL ? reply->str : "by a broken connection");
    if (reply == NULL) {
        client_disconnect(client);
        return BROKEN;
    }
    snprintf(error, sizeof(error), "-%s", reply->type == REDIS_REPLY_ERROR ? reply->str : "");
    return is_uncertain(error) ? UNKNOWN : is_clusterdown(error) ? NOT_DONE : DONE;
}

static enum answer_kind client_ask(struct client *client, const char *command, const char *expected)
{
    redisReply *reply = redisCommand(client->context, command);
    enum answer_kind outcome = outcome_of(client, reply);
    if (outcome == DONE && (reply->str == NULL || strcmp(reply->str, expected) != 0))
        fail(client, command, reply->str != NULL ? reply->str : "something else");
    freeReplyObject(reply);
    return outcome;
}

/* Returns false if the connection broke. */
static bool client_log_in(struct client *client)
{
    char command[100];
    const char *password = atomic_load(&client->load->password);
    if (password == NULL)
        return true;
    snprintf(command, sizeof(command), "AUTH %s", password);
    return client_ask(client, command, "OK") != BROKEN;
}

static void client_set(struct client *client)
{
    char command[80];
    size_t key = (size_t)++client->set;
    if (key >= client->room) {
        client->room = client->room > 0 ? 2 * client->room : 1024;
        client->outcomes = realloc(client->outcomes, client->room);
    }
    snprintf(command, sizeof(command), "SET load:%d:%zu value:%zu", client->number, key, key);
    client->outcomes[key] = (uint8_t)client_ask(client, command, "OK");
}

static void client_read_back(struct client *client)
{
    char command[80], value[40];
    if (client->context == NULL || client->outcomes[client->set] != DONE)
        return;
    snprintf(command, sizeof(command), "GET load:%d:%ld", client->number, client->set);
    snprintf(value, sizeof(value), "value:%ld", client->set);
    client_ask(client, command, value);
}

/* Only this client adds to the counter. So the value shows how many earlier additions were executed: uncertain ones,
 * which must have been executed before this one or never, and those that a dead node had forwarded. */
static void check_count(struct client *client, long count)
{
    char text[100];
    long unexpected = count - (client->count + 1);
    long late = unexpected > client->uncertain ? unexpected - client->uncertain : 0;
    snprintf(text, sizeof(text), "%ld after %ld, %ld uncertain, %ld late", count, client->count, client->uncertain,
             client->late);
    if (unexpected < 0 || late > client->late)
        fail(client, "INCR", text);
    client->count = count;
    client->uncertain = 0;
    client->late -= late;
}

static void client_add(struct client *client)
{
    if (client->context == NULL)
        return;
    redisReply *reply = client->load->has_scripts && client->set % 2 == 0
                            ? redisCommand(client->context, "EVAL %s 1 load:%d:count",
                                           "return redis.call('INCR', KEYS[1])", client->number)
                            : redisCommand(client->context, "INCR load:%d:count", client->number);
    enum answer_kind outcome = outcome_of(client, reply);
    client->uncertain += outcome == UNKNOWN;
    client->late += outcome == BROKEN;
    if (outcome == DONE) {
        check_count(client, (long)reply->integer);
        atomic_fetch_add(&client->added, 1);
    }
    freeReplyObject(reply);
}

static void *client_run(void *context)
{
    struct client *client = context;
    while (!atomic_load(&client->load->ending) && !atomic_load(&client->failed)) {
        if (client->context == NULL && !(client_connect(client) && client_log_in(client)))
            continue;
        client_set(client);
        client_read_back(client);
        client_add(client);
    }
    client_disconnect(client);
    return NULL;
}

/* ---- All clients ---- */

static struct load *start(struct cluster *cluster, int clients, int strict_id, bool has_scripts, const char *password)
{
    static int started; /* clients of all loads, so that each has its own keys */
    struct load *load = calloc(1, sizeof(*load));
    cr_assert(load != NULL && clients <= CLIENTS_MAX);
    load->cluster = cluster;
    load->count = clients;
    load->strict_id = strict_id;
    load->has_scripts = has_scripts;
    load_change_password(load, password);
    for (int i = 0; i < clients; i++) {
        struct client *client = &load->clients[i];
        client->load = load;
        client->number = ++started;
        client->node = strict_id != 0 ? strict_id : i % cluster->count + 1;
        cr_assert_eq(pthread_create(&client->thread, NULL, client_run, client), 0);
    }
    return load;
}

struct load *load_start(struct cluster *cluster, int clients)
{
    return start(cluster, clients, 0, false, NULL);
}

struct load *load_start_with_scripts(struct cluster *cluster, int clients)
{
    return start(cluster, clients, 0, true, NULL);
}

struct load *load_start_strict(struct cluster *cluster, int clients, int id)
{
    return start(cluster, clients, id, false, NULL);
}

struct load *load_start_with_password(struct cluster *cluster, int clients, const char *password)
{
    return start(cluster, clients, 0, false, password);
}

void load_change_password(struct load *load, const char *password)
{
    atomic_store(&load->password, password);
}

struct load_goal {
    struct load *load;
    long additions[CLIENTS_MAX];
};

static bool have_added(struct cluster *cluster, void *context)
{
    const struct load_goal *goal = context;
    (void)cluster;
    for (int i = 0; i < goal->load->count; i++) {
        struct client *client = &goal->load->clients[i];
        if (!atomic_load(&client->failed) && atomic_load(&client->added) < goal->additions[i])
            return false;
    }
    return true;
}

void load_await(struct load *load, long additions)
{
    struct load_goal goal = {.load = load};
    for (int i = 0; i < load->count; i++)
        goal.additions[i] = atomic_load(&load->clients[i].added) + additions;
    cluster_wait(load->cluster, "acknowledged additions", have_added, &goal);
}

/* Checks that acknowledged keys exist, and that refused ones do not. */
static void check_keys(const struct client *client, redisContext *context)
{
    char value[40];
    for (long key = 1; key <= client->set; key++)
        redisAppendCommand(context, "GET load:%d:%ld", client->number, key);
    for (long key = 1; key <= client->set; key++) {
        const char *answer = serving_take(context);
        snprintf(value, sizeof(value), "\"value:%ld\"", key);
        if (client->outcomes[key] == DONE)
            cr_assert_str_eq(answer, value, "client %d was told that it has set key %ld", client->number, key);
        if (client->outcomes[key] == NOT_DONE)
            cr_assert_str_eq(answer, "nil", "client %d was told that it has not set key %ld", client->number, key);
    }
}

static void check_counter(const struct client *client, redisContext *context)
{
    redisAppendCommand(context, "GET load:%d:count", client->number);
    const char *answer = serving_take(context);
    cr_assert(answer[0] == '"' || strcmp(answer, "nil") == 0, "%s", answer);
    long count = atol(answer + 1);
    cr_assert(count >= client->count && count <= client->count + client->uncertain + client->late,
              "client %d finds %ld; it was told %ld, %ld are uncertain, %ld late", client->number, count, client->count,
              client->uncertain, client->late);
}

void load_end(struct load *load, int id)
{
    atomic_store(&load->ending, true);
    for (int i = 0; i < load->count; i++)
        pthread_join(load->clients[i].thread, NULL);
    redisContext *context = serving_connect(load->cluster, id);
    const char *password = atomic_load(&load->password);
    if (password != NULL)
        assert_answer(context, "OK", "AUTH %s", password);
    for (int i = 0; i < load->count; i++) {
        if (load->clients[i].failure[0] != '\0')
            cluster_print_logs(load->cluster);
        cr_assert_str_empty(load->clients[i].failure);
        check_keys(&load->clients[i], context);
        check_counter(&load->clients[i], context);
        free(load->clients[i].outcomes);
    }
    redisFree(context);
    free(load);
}
