/* Clients whose own node lives see a failover only as a pause.
 *
 * Clients: each sends pipelines over one connection, and has keys of its own. So it knows the exact answer to every
 *          command in advance. Any other answer, and any broken connection, fails the test.
 * Threads: one for each client. A client notes its failure, and the test's thread reports it.
 * Length:  the environment variable KILLS says how many leaders are killed (make test-failovers). */
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

/* Elections are fast, and the test does not mind one that it has not caused. Snapshots keep restarts short. The kept
 * log is long enough that the clients' node never needs a snapshot. */
#ifdef CHECK_PLAIN_RUNNER
#define ELECTIONS "\"election_timeout_ms\":{\"min\":600,\"max\":1200},\"heartbeat_ms\":100"
#else
#define ELECTIONS "\"election_timeout_ms\":{\"min\":200,\"max\":400}"
#endif
#define SETTINGS                                                                                                       \
    ELECTIONS ",\"client_timeout_ms\":20000,\"segment_bytes\":1048576,\"snapshot_log_bytes\":2097152,"                 \
              "\"log_keep_bytes\":4194304"

#define VOTERS      3
#define STEPS_MAX   16              /* in one pipeline */
#define ANSWERS_MAX (4 * STEPS_MAX) /* a step sends up to four commands */
#define ANY_NUMBER  "a number"
#define LAST_WORD   "end" /* tells a listener that nothing more will come */

#define ADDING_SCRIPT   "return redis.call('INCR', KEYS[1])"
#define READING_SCRIPT  "return tonumber(redis.call('GET', KEYS[1]) or 0)"
#define REFUSING_SCRIPT "return redis.error_reply('REFUSED on purpose')"

struct client;
typedef void step_function(struct client *client);

/* A sender draws the commands of its pipelines from `steps`. A listener repeats `listen` until that returns false. */
struct habit {
    const char *name;        /* also the key of the client's counter */
    step_function *steps[9]; /* ends with NULL */
    bool (*listen)(struct client *client);
};

struct client {
    const struct habit *habit;
    struct application *application;
    pthread_t thread;
    redisContext *context;
    unsigned seed;
    long count;          /* the value of its counter after all commands that it has sent */
    long pushed, popped; /* elements of its own list, which are the numbers from 1 on */
    int waiting;         /* commands that are not answered yet */
    char expected[ANSWERS_MAX][64];
    atomic_long rounds; /* answered pipelines, or what a listener has received */
    atomic_bool failed; /* the client has ended, and `failure` says why */
    char failure[400];
};

#define CLIENT_COUNT 10

/* All clients of a test. */
struct application {
    struct cluster *cluster;
    int home;          /* the node to which all clients are connected */
    const char *fault; /* the newest one, for messages */
    atomic_bool ending;
    atomic_long published, offered, taken; /* messages, and jobs for the blocked client */
    struct client clients[CLIENT_COUNT];
};

/* ---- Commands and their answers ---- */

/* Notes the answer that the next command must get. */
__attribute__((format(printf, 2, 3))) static void expect(struct client *client, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    vsnprintf(client->expected[client->waiting++], sizeof client->expected[0], format, values);
    va_end(values);
}

/* Sends the pipeline, and compares its answers. Returns false if the client has failed, or has got `last`. */
static bool collect(struct client *client, const char *last)
{
    for (int i = 0; i < client->waiting; i++) {
        redisReply *reply = NULL;
        bool is_answered = redisGetReply(client->context, (void **)&reply) == REDIS_OK;
        const char *answer = is_answered ? answer_text(reply) : client->context->errstr;
        bool is_number = is_answered && reply->type == REDIS_REPLY_INTEGER;
        freeReplyObject(reply);
        if (last != NULL && strcmp(answer, last) == 0)
            return false;
        if (strcmp(client->expected[i], answer) == 0 || (is_number && strcmp(client->expected[i], ANY_NUMBER) == 0))
            continue;
        snprintf(client->failure, sizeof client->failure, "answer %d of %d should be %s, but %s: %.200s", i + 1,
                 client->waiting, client->expected[i], is_answered ? "is" : "the connection broke", answer);
        atomic_store(&client->failed, true);
        return false;
    }
    client->waiting = 0;
    atomic_fetch_add(&client->rounds, 1);
    return true;
}

static void add(struct client *client)
{
    redisAppendCommand(client->context, "INCR %s", client->habit->name);
    expect(client, "%ld", ++client->count);
}

static void get(struct client *client)
{
    redisAppendCommand(client->context, "GET %s", client->habit->name);
    expect(client, "\"%ld\"", client->count);
}

static void add_by_script(struct client *client)
{
    redisAppendCommand(client->context, "EVAL %s 1 %s", ADDING_SCRIPT, client->habit->name);
    expect(client, "%ld", ++client->count);
}

/* A script that changes nothing needs no entry in the log. If it were repeated too late, it would see later writes. */
static void get_by_script(struct client *client)
{
    redisAppendCommand(client->context, "EVAL %s 1 %s", READING_SCRIPT, client->habit->name);
    expect(client, "%ld", client->count);
}

static void refuse_by_script(struct client *client)
{
    redisAppendCommand(client->context, "EVAL %s 0", REFUSING_SCRIPT);
    expect(client, "-REFUSED on purpose");
}

/* Adds two in a transaction, the second one by a script in half of the cases. */
static void add_in_transaction(struct client *client)
{
    const char *key = client->habit->name;
    redisAppendCommand(client->context, "MULTI");
    redisAppendCommand(client->context, "INCR %s", key);
    if (rand_r(&client->seed) % 2 == 0)
        redisAppendCommand(client->context, "INCR %s", key);
    else
        redisAppendCommand(client->context, "EVAL %s 1 %s", ADDING_SCRIPT, key);
    redisAppendCommand(client->context, "EXEC");
    expect(client, "OK");
    expect(client, "QUEUED");
    expect(client, "QUEUED");
    expect(client, "[%ld, %ld]", client->count + 1, client->count + 2);
    client->count += 2;
}

static void push(struct client *client)
{
    redisAppendCommand(client->context, "RPUSH %s:list %ld", client->habit->name, ++client->pushed);
    expect(client, "%ld", client->pushed - client->popped);
}

static void pop(struct client *client)
{
    redisAppendCommand(client->context, "LPOP %s:list", client->habit->name);
    if (client->popped < client->pushed)
        expect(client, "\"%ld\"", ++client->popped);
    else
        expect(client, "nil");
}

/* The answer is not checked, because the count of subscribers may be too low after a time without a leader. */
static void publish(struct client *client)
{
    redisAppendCommand(client->context, "PUBLISH news %ld", atomic_fetch_add(&client->application->published, 1) + 1);
    expect(client, ANY_NUMBER);
}

static bool hear(struct client *client)
{
    expect(client, "[\"message\", \"news\", \"%ld\"]", atomic_load(&client->rounds) + 1);
    return collect(client, "[\"message\", \"news\", \"" LAST_WORD "\"]");
}

/* Pushes a job only when the last one was taken, so that the worker really blocks. A lost job stops the worker. */
static void offer_job(struct client *client)
{
    struct application *application = client->application;
    if (atomic_load(&application->taken) < atomic_load(&application->offered)) {
        add(client);
        return;
    }
    redisAppendCommand(client->context, "RPUSH jobs %ld", atomic_fetch_add(&application->offered, 1) + 1);
    expect(client, "1");
}

static bool take_job(struct client *client)
{
    redisAppendCommand(client->context, "BLPOP jobs 0");
    expect(client, "[\"jobs\", \"%ld\"]", atomic_load(&client->application->taken) + 1);
    if (!collect(client, "[\"jobs\", \"" LAST_WORD "\"]"))
        return false;
    atomic_fetch_add(&client->application->taken, 1);
    return true;
}

enum { SUBSCRIBER, WORKER, FIRST_SENDER };

static const struct habit HABITS[CLIENT_COUNT] = {
    [SUBSCRIBER] = {"subscriber", .listen = hear},
    [WORKER] = {"worker", .listen = take_job},
    {"adder", .steps = {add}},
    {"scripter", .steps = {add_by_script}},
    {"reader", .steps = {add_by_script, get_by_script, get_by_script}},
    {"transactor", .steps = {add_in_transaction}},
    {"popper", .steps = {push, pop}},
    {"publisher", .steps = {publish}},
    {"employer", .steps = {offer_job}},
    {"mixer", .steps = {add, get, add_by_script, get_by_script, refuse_by_script, add_in_transaction, push, pop}},
};

static bool send_pipeline(struct client *client)
{
    int kinds = 1;
    while (client->habit->steps[kinds] != NULL)
        kinds++;
    for (int steps = 1 + rand_r(&client->seed) % STEPS_MAX; steps > 0; steps--)
        client->habit->steps[rand_r(&client->seed) % kinds](client);
    return collect(client, NULL) && !atomic_load(&client->application->ending);
}

static void *client_run(void *context)
{
    struct client *client = context;
    while (client->habit->listen != NULL ? client->habit->listen(client) : send_pipeline(client))
        continue;
    return NULL;
}

/* ---- All clients ---- */

static void assert_no_failure(struct application *application)
{
    for (int i = 0; i < CLIENT_COUNT; i++) {
        struct client *client = &application->clients[i];
        if (!atomic_load(&client->failed))
            continue;
        cluster_print_logs(application->cluster);
        cr_assert_fail("the %s, after %s: %s", client->habit->name, application->fault, client->failure);
    }
}

struct goal {
    struct application *application;
    long rounds[CLIENT_COUNT];
};

static bool is_reached(struct cluster *cluster, void *context)
{
    struct goal *goal = context;
    (void)cluster;
    assert_no_failure(goal->application);
    for (int i = 0; i < CLIENT_COUNT; i++)
        if (atomic_load(&goal->application->clients[i].rounds) < goal->rounds[i])
            return false;
    return true;
}

/* Waits until each client has ended the round that it is in, and one more. */
static void application_await(struct application *application)
{
    struct goal goal = {.application = application};
    char what[100];
    for (int i = 0; i < CLIENT_COUNT; i++)
        goal.rounds[i] = atomic_load(&application->clients[i].rounds) + 2;
    snprintf(what, sizeof what, "all clients to go on after %s", application->fault);
    cluster_wait(application->cluster, what, is_reached, &goal);
}

static struct application *application_start(struct cluster *cluster, int home)
{
    struct application *application = calloc(1, sizeof *application);
    cr_assert_not_null(application);
    application->cluster = cluster;
    application->home = home;
    application->fault = "the start";
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    for (int i = 0; i < CLIENT_COUNT; i++) {
        struct client *client = &application->clients[i];
        client->habit = &HABITS[i];
        client->application = application;
        client->seed = (unsigned)i;
        client->context = serving_connect(cluster, home);
        assert_answer(client->context, "OK", "SET %s 0", client->habit->name);
    }
    assert_answer(application->clients[SUBSCRIBER].context, "[\"subscribe\", \"news\", 1]", "SUBSCRIBE news");
    for (int i = 0; i < CLIENT_COUNT; i++)
        cr_assert_eq(pthread_create(&application->clients[i].thread, NULL, client_run, &application->clients[i]), 0);
    application_await(application);
    return application;
}

/* Ends the clients, and checks that the data is exactly what they were told. */
static void application_end(struct application *application)
{
    struct cluster *cluster = application->cluster;
    struct client *clients = application->clients;
    redisContext *context = serving_connect(cluster, application->home);
    atomic_store(&application->ending, true);
    for (int i = FIRST_SENDER; i < CLIENT_COUNT; i++)
        pthread_join(clients[i].thread, NULL);
    serving_ask(context, "PUBLISH news " LAST_WORD);
    serving_ask(context, "RPUSH jobs " LAST_WORD);
    for (int i = 0; i < FIRST_SENDER; i++)
        pthread_join(clients[i].thread, NULL);
    assert_no_failure(application);

    cr_assert_eq(atomic_load(&clients[SUBSCRIBER].rounds), atomic_load(&application->published));
    cr_assert_eq(atomic_load(&application->taken), atomic_load(&application->offered));
    assert_answer(context, "0", "LLEN jobs");
    for (int i = 0; i < CLIENT_COUNT; i++) {
        cr_assert_eq(serving_number(cluster, application->home, HABITS[i].name), clients[i].count);
        cr_assert_eq(atol(serving_ask(context, "LLEN %s:list", HABITS[i].name)), clients[i].pushed - clients[i].popped);
        redisFree(clients[i].context);
    }
    redisFree(context);
    free(application);
}

/* ---- Faults: each ends with all nodes running and connected ---- */

/* Asks for the transfer again if another election has come in between. */
static bool has_taken_over(struct cluster *cluster, void *context)
{
    int id = *(int *)context;
    if (cluster_is_settled(cluster) && cluster->leader != id)
        serving_ask_node(cluster, id, "RAFT TRANSFER %d", id);
    return cluster_is_settled(cluster) && cluster->leader == id;
}

static void let_lead(struct cluster *cluster, int id)
{
    cluster_wait(cluster, "the transfer", has_taken_over, &id);
}

static void kill_node(struct application *application, int id)
{
    cluster_kill(application->cluster, id);
    cluster_settle(application->cluster);
    application_await(application);
    cluster_start_node(application->cluster, id, NULL);
}

static void kill_leader(struct application *application, struct proxy *proxy, int leader)
{
    (void)proxy;
    kill_node(application, leader);
}

static void stop_leader(struct application *application, struct proxy *proxy, int leader)
{
    (void)proxy;
    cluster_stop(application->cluster, leader);
    application_await(application);
    cluster_start_node(application->cluster, leader, NULL);
}

static void transfer(struct application *application, struct proxy *proxy, int leader)
{
    (void)proxy;
    let_lead(application->cluster, leader % VOTERS + 1);
}

static void pause_leader(struct application *application, struct proxy *proxy, int leader)
{
    (void)proxy;
    cluster_pause(application->cluster, leader);
    cluster_settle(application->cluster);
    application_await(application);
    cluster_resume(application->cluster, leader);
}

static bool is_replaced(struct cluster *cluster, void *context)
{
    return cluster->leader != *(int *)context;
}

static void cut_off_leader(struct application *application, struct proxy *proxy, int leader)
{
    proxy_isolate(proxy, leader, true);
    cluster_wait(application->cluster, "another leader", is_replaced, &leader);
    application_await(application);
    proxy_isolate(proxy, leader, false);
}

static bool follows_nobody(struct cluster *cluster, void *context)
{
    return cluster_node(cluster, *(int *)context)->follows == 0;
}

static void cut_off_home(struct application *application, struct proxy *proxy, int leader)
{
    (void)leader;
    proxy_isolate(proxy, application->home, true);
    cluster_wait(application->cluster, "the clients' node to miss its leader", follows_nobody, &application->home);
    proxy_isolate(proxy, application->home, false);
}

static void depose_home(struct application *application, struct proxy *proxy, int leader)
{
    (void)leader;
    let_lead(application->cluster, application->home);
    application_await(application);
    proxy_isolate(proxy, application->home, true);
    cluster_wait(application->cluster, "another leader", is_replaced, &application->home);
    proxy_isolate(proxy, application->home, false);
}

/* The delay makes sure that requests and answers are on their way, and so get lost. */
static void break_connections(struct application *application, struct proxy *proxy, int leader)
{
    proxy_order(proxy, "delay %d %d 5", application->home, leader);
    for (int i = 0; i < 3; i++) {
        application_await(application);
        proxy_order(proxy, "break %d %d", application->home, leader);
    }
    proxy_mend(proxy, application->home, leader);
}

static void silence_connections(struct application *application, struct proxy *proxy, int leader)
{
    proxy_vanish(proxy, application->home, leader);
}

struct fault {
    const char *name;
    void (*cause)(struct application *application, struct proxy *proxy, int leader); /* the leader is not the home */
};

static const struct fault KILL = {"a killed leader", kill_leader};
static const struct fault OTHER_FAULTS[] = {
    {"a stopped leader", stop_leader},
    {"a transfer", transfer},
    {"a paused leader", pause_leader},
    {"a leader that was cut off", cut_off_leader},
    {"their node was cut off", cut_off_home},
    {"their node was cut off as the leader", depose_home},
    {"broken connections to the leader", break_connections},
    {"silent connections to the leader", silence_connections},
};
#define OTHER_FAULT_COUNT ((int)(sizeof OTHER_FAULTS / sizeof OTHER_FAULTS[0]))
#define KILLS_PER_FAULT   2

static void suffer(struct application *application, struct proxy *proxy, const struct fault *fault)
{
    int leader = cluster_settle(application->cluster);
    if (leader == application->home) {
        leader = leader % VOTERS + 1;
        let_lead(application->cluster, leader);
        application_await(application);
    }
    application->fault = fault->name;
    fault->cause(application, proxy, leader);
    application_await(application);
}

static void start_voters(struct cluster *cluster)
{
    for (int id = 1; id <= VOTERS; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    cluster_await_birth(cluster);
}

Test(failovers, of_every_kind_are_only_pauses_for_the_clients_of_a_living_node, IS_SLOW)
{
    const char *wanted = getenv("KILLS");
    int kills = wanted != NULL ? atoi(wanted) : KILLS_PER_FAULT * OTHER_FAULT_COUNT;
    cr_assert_gt(kills, 0);
    struct cluster *cluster = serving_new(VOTERS, SETTINGS);
    struct proxy *proxy = proxy_start(cluster, SETTINGS);
    start_voters(cluster);
    struct application *application = application_start(cluster, 1);
    for (int killed = 1; killed <= kills; killed++) {
        suffer(application, proxy, &KILL);
        if (killed % KILLS_PER_FAULT == 0)
            suffer(application, proxy, &OTHER_FAULTS[killed / KILLS_PER_FAULT % OTHER_FAULT_COUNT]);
        if (killed % 50 == 0)
            fprintf(stderr, "%d of %d leaders killed\n", killed, kills);
    }
    application_end(application);
    cluster_free(cluster);
    proxy_stop(proxy);
}

/* ---- A node beside the application ---- */

static bool learner_is_ok(struct cluster *cluster, void *context)
{
    (void)context;
    const char *learner = strstr(serving_ask_node(cluster, 1, "RAFT MEMBERS"), "id=4 role=learner ");
    return learner != NULL && strstr(learner, " state=ok ") != NULL;
}

/* The steps are those of the manual. The voters keep their configs. */
Test(failovers, are_hidden_by_a_learner_beside_the_application_whichever_voter_dies)
{
    struct cluster *cluster = serving_new(VOTERS + 1, SETTINGS); /* the config of node 4 lists all four */
    cluster->listed = VOTERS;
    for (int id = 1; id <= VOTERS; id++)
        cluster_write_config_of(cluster, id, SETTINGS);
    start_voters(cluster);
    cluster_start_node(cluster, 4, NULL);
    cluster_expect(cluster, 4, "This node is not a member yet");
    assert_answer_of(cluster, 1, "OK", "RAFT ADD 4 LEARNER");
    cluster_wait(cluster, "the learner to catch up", learner_is_ok, NULL);

    struct application *application = application_start(cluster, 4);
    for (int id = 1; id <= VOTERS; id++) {
        let_lead(cluster, id);
        application_await(application);
        application->fault = "a killed leader";
        kill_node(application, id);
        let_lead(cluster, id % VOTERS + 1);
        application->fault = "a killed follower";
        kill_node(application, id);
    }
    application_end(application);
    cluster_free(cluster);
}
