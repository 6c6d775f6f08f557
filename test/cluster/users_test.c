/* Tests of users with real processes: revocations at a node that is behind, many users, and libraries at a node that
 * does not know its users yet. strangers_test.c has the clients without a password. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lib/bad_machine.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

#define SETTINGS STEADY ",\"client_timeout_ms\":120000"

TestSuite(users, .timeout = 240 * CHECK_PATIENCE);

/* ---- Revocations ---- */

#define FOLLOWER   3
#define ALL_RIGHTS "on >old ~data:* &news +@all"
#define CLOSED     "-closed"

/* A client sends inline commands. The last answer would show or change data. */
static const char *const ATTEMPTS[] = {
    "SET data:written 1\n",
    "GET data:secret\n",
    "EVAL \"return redis.call('INCR', 'data:written')\" 0\n",
    "EVAL_RO \"return redis.call('GET', 'data:secret')\" 0\n",
    "MULTI\nSET data:written 1\nGET data:secret\nEXEC\n",
    "BLPOP data:jobs 0\n",
    "MONITOR\n",
    "RAFT FETCH 1 0\n",
    "SUBSCRIBE news\n", /* is last, because its answer needs the follower's disk */
};
#define ATTEMPT_COUNT (sizeof ATTEMPTS / sizeof *ATTEMPTS)

struct scene {
    struct cluster *cluster;
    struct bad_machine disk; /* of the follower */
    redisContext *admin;     /* at the leader */
};

/* Returns the next answer, or CLOSED. */
static const char *take_or_closed(redisContext *client, const char *request)
{
    void *reply = NULL;
    if (redisGetReply(client, &reply) != REDIS_OK) {
        cr_assert(client->err == REDIS_ERR_EOF || errno == ECONNRESET, "no answer to %s: %s", request, client->errstr);
        return CLOSED;
    }
    const char *answer = answer_text(reply);
    freeReplyObject(reply);
    return answer;
}

static const char *take_last_answer(redisContext *client, const char *lines)
{
    const char *answer = "";
    for (; *lines != '\0' && strcmp(answer, CLOSED) != 0; lines = strchr(lines, '\n') + 1)
        answer = take_or_closed(client, lines);
    return answer;
}

static redisContext *log_in(struct cluster *cluster, int id, const char *name, const char *password)
{
    redisContext *client = serving_connect(cluster, id);
    assert_answer(client, "OK", "AUTH %s %s", name, password);
    return client;
}

/* Starts three nodes without users. Node 1 leads. */
static void begin_scene(struct scene *scene)
{
    struct cluster *cluster = scene->cluster = serving_new(3, SETTINGS);
    bad_machine_init(&scene->disk, cluster, "stall", "stall");
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, id == FOLLOWER ? scene->disk.environment : NULL);
    cluster_settle(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    serving_make_leader(cluster, 1);
    scene->admin = serving_connect(cluster, 1);
    assert_answer(scene->admin, "OK", "SET data:secret 1");
    assert_answer_of(cluster, FOLLOWER, "OK", "SAVE"); /* for RAFT FETCH */
}

static void add_users(struct scene *scene)
{
    assert_answer(scene->admin, "OK", "ACL SETUSER app " ALL_RIGHTS);
    assert_answer(scene->admin, "OK", "ACL SETUSER default >sesame");
}

/* The follower's disk stalls, too. Otherwise its log would often bring the change before it reads any request. */
static void pause_follower(struct scene *scene)
{
    bad_machine_arm(&scene->disk);
    assert_answer(scene->admin, "OK", "SET data:secret 1");
    bad_machine_await(&scene->disk, scene->cluster);
    cluster_pause(scene->cluster, FOLLOWER);
}

/* Lets each client send a login, which may be empty, and one attempt. Then resumes the follower. */
static void assert_attempts_fail(struct scene *scene, redisContext **clients, const char *login)
{
    assert_answer(scene->admin, "1", "RPUSH data:jobs job");
    for (size_t i = 0; i < ATTEMPT_COUNT; i++)
        cr_assert_gt(dprintf(clients[i]->fd, "%s%s", login, ATTEMPTS[i]), 0);
    cluster_resume(scene->cluster, FOLLOWER);
    for (size_t i = 0; i < ATTEMPT_COUNT; i++) {
        if (i == ATTEMPT_COUNT - 1)
            bad_machine_disarm(&scene->disk);
        const char *answer = take_last_answer(clients[i], login);
        cr_expect(*login == '\0' || answer[0] == '-', "%s: %s", login, answer);
        answer = take_last_answer(clients[i], ATTEMPTS[i]);
        if (strcmp(answer, "[\"subscribe\", \"news\", 1]") == 0) { /* harmless, if no message follows */
            serving_ask(scene->admin, "PUBLISH news secret");
            answer = take_or_closed(clients[i], "the subscription");
        }
        cr_expect(answer[0] == '-' && !is_uncertain(answer), "%s: %.200s", ATTEMPTS[i], answer);
        redisFree(clients[i]);
    }
}

static void end_scene(struct scene *scene)
{
    assert_answer(scene->admin, "0", "EXISTS data:written");
    assert_answer(scene->admin, "[\"job\"]", "LRANGE data:jobs 0 -1");
    redisFree(scene->admin);
    cluster_free(scene->cluster);
}

/* Revokes the rights of clients that have logged in as app. Three of them wait already. commands: end with NULL. */
static void revoke_rights(const char *const *commands)
{
    struct scene scene;
    redisContext *clients[ATTEMPT_COUNT], *waiting[3];
    begin_scene(&scene);
    add_users(&scene);
    for (size_t i = 0; i < ATTEMPT_COUNT; i++)
        clients[i] = log_in(scene.cluster, FOLLOWER, "app", "old");
    for (size_t i = 0; i < 3; i++)
        waiting[i] = log_in(scene.cluster, FOLLOWER, "app", "old");
    cr_assert_gt(dprintf(waiting[0]->fd, "BLPOP data:jobs 0\n"), 0);
    assert_answer(waiting[1], "[\"subscribe\", \"news\", 1]", "SUBSCRIBE news");
    assert_answer(waiting[2], "OK", "MONITOR");

    pause_follower(&scene);
    for (; *commands != NULL; commands++) {
        redisAppendCommand(scene.admin, *commands);
        cr_assert_neq(serving_take(scene.admin)[0], '-');
    }
    serving_ask(scene.admin, "PUBLISH news secret");
    assert_attempts_fail(&scene, clients, "");
    cr_expect_eq(take_or_closed(waiting[0], "the earlier BLPOP")[0], '-');
    cr_expect_str_eq(take_or_closed(waiting[1], "the earlier SUBSCRIBE"), CLOSED);
    while (strcmp(take_or_closed(waiting[2], "the earlier MONITOR"), CLOSED) != 0)
        continue; /* the monitor may see the attempts before its node knows of the change */
    for (size_t i = 0; i < 3; i++)
        redisFree(waiting[i]);
    end_scene(&scene);
}

Test(users, a_deleted_user_gets_nothing_at_a_follower_that_was_paused)
{
    revoke_rights((const char *[]){"ACL DELUSER app", NULL});
}

Test(users, lost_keys_channels_and_commands_are_refused_at_a_follower_that_was_paused)
{
    revoke_rights((const char *[]){"ACL SETUSER app resetkeys ~other:* resetchannels -@admin", NULL});
}

Test(users, a_user_that_is_made_anew_loses_its_connections_at_a_follower_that_was_paused)
{
    revoke_rights((const char *[]){"ACL DELUSER app", "ACL SETUSER app " ALL_RIGHTS, NULL});
}

/* Lets new clients make their attempts. The kernel accepts their connections while the follower is paused. */
static void assert_newcomers_fail(struct scene *scene, const char *login)
{
    redisContext *clients[ATTEMPT_COUNT];
    for (size_t i = 0; i < ATTEMPT_COUNT; i++)
        clients[i] = serving_connect(scene->cluster, FOLLOWER);
    assert_attempts_fail(scene, clients, login);
}

Test(users, an_old_password_is_refused_at_a_follower_that_was_paused_but_an_earlier_login_stays)
{
    struct scene scene;
    begin_scene(&scene);
    add_users(&scene);
    redisContext *earlier = log_in(scene.cluster, FOLLOWER, "app", "old");
    pause_follower(&scene);
    assert_answer(scene.admin, "OK", "ACL SETUSER app resetpass >new");
    assert_newcomers_fail(&scene, "AUTH app old\n");
    assert_answer(earlier, "\"1\"", "GET data:secret");
    redisFree(earlier);
    redisFree(log_in(scene.cluster, FOLLOWER, "app", "new"));
    end_scene(&scene);
}

Test(users, the_first_password_of_the_default_user_holds_at_a_follower_that_was_paused_but_an_earlier_client_stays)
{
    struct scene scene;
    begin_scene(&scene);
    redisContext *earlier = serving_connect(scene.cluster, FOLLOWER);
    assert_answer(earlier, "\"1\"", "GET data:secret");
    pause_follower(&scene);
    assert_answer(scene.admin, "OK", "ACL SETUSER default >sesame");
    assert_newcomers_fail(&scene, "");
    assert_answer(earlier, "\"1\"", "GET data:secret");
    redisFree(earlier);
    end_scene(&scene);
}

/* ---- Many users ---- */

#define USERS            10000
#define SIMULTANEOUS     200
#define CHANGE_BYTES_MAX 1000 /* in the log, with a share of the padding */
#define OTHER_ENTRIES    20   /* the cluster may write some by itself, such as leases and checks of the state */
#define SHORT_LOG        SETTINGS ",\"segment_bytes\":65536,\"log_keep_bytes\":0"

static void append_user(redisContext *client, int number)
{
    redisAppendCommand(client, "ACL SETUSER user%d on >password%d ~key%d:* +@all -@dangerous", number, number, number);
}

static void make_all_users(struct cluster *cluster)
{
    redisContext *client = serving_connect(cluster, 1);
    int64_t start_ms = process_now_ms();
    for (int number = 0; number < USERS; number++)
        append_user(client, number);
    for (int number = 0; number < USERS; number++)
        cr_assert_str_eq(serving_take(client), "OK");
    cr_log_info("%d users took %" PRId64 " ms", USERS, process_now_ms() - start_ms);
    redisFree(client);
}

static void assert_all_users(struct cluster *cluster, int id)
{
    char password[32], name[32];
    redisContext *client = serving_connect(cluster, id);
    redisReply *names = redisCommand(client, "ACL USERS");
    cr_assert(names != NULL && names->elements == USERS + 1, "node %d has not all users", id);
    freeReplyObject(names);
    redisFree(client);
    for (int number = 0; number < USERS; number += USERS / 10 - 1) {
        snprintf(name, sizeof name, "user%d", number);
        snprintf(password, sizeof password, "password%d", number);
        client = log_in(cluster, id, name, password);
        assert_answer(client, "OK", "SET key%d:a 1", number);
        cr_assert_eq(strncmp(serving_ask(client, "GET key%d:a", number + 1), "-NOPERM ", 8), 0);
        redisFree(client);
    }
}

static uint64_t log_bytes(struct cluster *cluster)
{
    static const char METRIC[] = "\nmailraft_log_size_bytes ";
    char url[64];
    struct process curl = {0};
    snprintf(url, sizeof url, "http://127.0.0.1:%d/metrics", cluster_node(cluster, 1)->admin_port);
    process_start(&curl, "curl", (const char *[]){"curl", "-sSf", "--noproxy", "*", url, NULL}, NULL);
    cr_assert_eq(process_await_end(&curl), 0);
    const char *line = strstr(curl.printed[0].text, METRIC);
    cr_assert_not_null(line);
    uint64_t bytes = strtoull(line + strlen(METRIC), NULL, 10);
    process_fini(&curl);
    return bytes;
}

/* Changes some users in one pipeline. The log would pad each single change to a block. */
static void assert_changes_are_small(struct cluster *cluster)
{
    enum { CHANGES = 1000 };
    uint64_t entries = serving_index(cluster, 1, "raft_last_index:"), bytes = log_bytes(cluster);
    redisContext *client = serving_connect(cluster, 1);
    for (int number = 0; number < CHANGES; number++)
        redisAppendCommand(client, "ACL SETUSER user%d &news", number);
    for (int number = 0; number < CHANGES; number++)
        cr_assert_str_eq(serving_take(client), "OK");
    redisFree(client);
    entries = serving_index(cluster, 1, "raft_last_index:") - entries;
    bytes = log_bytes(cluster) - bytes;
    cr_log_info("%d changes took %" PRIu64 " entries and %" PRIu64 " bytes", CHANGES, entries, bytes);
    cr_assert_leq(entries, CHANGES + OTHER_ENTRIES);
    cr_assert_leq(bytes, CHANGES * CHANGE_BYTES_MAX);
}

Test(users, ten_thousand_are_changed_by_small_entries_and_reach_a_restarted_and_a_new_node, IS_SLOW)
{
    struct cluster *cluster = serving_new(2, SHORT_LOG);
    cluster->nodes[0].admin_port = port_hold(&cluster->nodes[0].admin_port_holder);
    cluster->listed = 1;
    cluster_write_config_of(cluster, 1, SHORT_LOG);
    cluster_start_node(cluster, 1, NULL);
    cluster_settle(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    make_all_users(cluster);
    assert_changes_are_small(cluster);

    for (int restarts = 0; restarts < 2; restarts++) { /* from the log, and then from the snapshot */
        cluster_kill(cluster, 1);
        cluster_start_node(cluster, 1, NULL);
        assert_all_users(cluster, cluster_settle(cluster));
        assert_answer_of(cluster, 1, "OK", "SAVE");
    }
    cluster_start_node(cluster, 2, NULL);
    assert_answer_of(cluster, 1, "OK", "RAFT ADD 2");
    cluster_expect(cluster, 2, "Got a snapshot of the leader ");
    assert_all_users(cluster, 2);
    serving_make_leader(cluster, 2); /* now its own data count, and not the answers of node 1 */
    assert_all_users(cluster, 2);
    cluster_free(cluster);
}

/* Makes users over many connections to all nodes. Returns how many entries that took. */
static uint64_t make_users_at_once(struct cluster *cluster, int first)
{
    redisContext *clients[SIMULTANEOUS];
    for (int i = 0; i < SIMULTANEOUS; i++) {
        clients[i] = serving_connect(cluster, i % 3 + 1);
        append_user(clients[i], first + i);
    }
    int leader = cluster_settle(cluster);
    uint64_t before = serving_index(cluster, leader, "raft_last_index:");
    cluster_pause(cluster, leader); /* so that the requests arrive together */
    for (int i = 0; i < SIMULTANEOUS; i++)
        serving_flush(clients[i]);
    cluster_resume(cluster, leader);
    for (int i = 0; i < SIMULTANEOUS; i++) {
        cr_assert_str_eq(serving_take(clients[i]), "OK");
        redisFree(clients[i]);
    }
    uint64_t entries = serving_index(cluster, leader, "raft_last_index:") - before;
    cr_log_info("%d users took %" PRIu64 " entries", SIMULTANEOUS, entries);
    return entries;
}

/* The first user of a cluster makes all requests without a stamp stale, so these are sent twice. */
Test(users, that_are_made_at_the_same_time_take_one_entry_each_or_two_in_a_cluster_without_users)
{
    struct cluster *cluster = serving_start_upgraded(3, SETTINGS);
    cr_assert_leq(make_users_at_once(cluster, 0), 2 * SIMULTANEOUS + OTHER_ENTRIES);
    cr_assert_leq(make_users_at_once(cluster, SIMULTANEOUS), SIMULTANEOUS + OTHER_ENTRIES);
    cluster_free(cluster);
}

/* ---- Libraries at a cluster that is being founded ---- */

/* Returns whether somebody has connected to node 1. The node cannot be asked, because it lists no clients yet. */
static bool has_had_a_client(struct cluster *cluster, void *context)
{
    char line[256];
    unsigned port, state;
    bool is_found = false;
    (void)context;
    FILE *sockets = fopen("/proc/net/tcp", "re");
    cr_assert_not_null(sockets);
    while (!is_found && fgets(line, sizeof line, sockets) != NULL)
        is_found = sscanf(line, "%*s %*s %*x:%x %x", &port, &state) == 2 && /* the remote port */
                   (int)port == cluster_node(cluster, 1)->client_port;
    fclose(sockets);
    return is_found;
}

/* Starts a program of cluster/clients/ while only one of three founders runs. library: for Node.js; NULL: redis-py. */
static void connect_before_the_birth(const char *library, const char *mode)
{
    char port[8], path[CLUSTER_PATH_MAX];
    const char *folder = getenv("CLIENTS") != NULL ? getenv("CLIENTS") : "";
    snprintf(path, sizeof path, "%s/node_modules/%s", folder, library != NULL ? library : "");
    if (library != NULL && access(path, F_OK) != 0)
        cr_skip_test("skipped: %s is not installed (make test-cluster gets it with npm)", library);
    struct cluster *cluster = serving_new(3, SETTINGS);
    snprintf(port, sizeof port, "%d", cluster_node(cluster, 1)->client_port);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_CLIENTS_CONNECT);

    const char *python[] = {"test/cluster/clients/client.py", mode, "test", port, NULL};
    const char *node[] = {"node", "test/cluster/clients/client.js", folder, library, mode, "test", port, NULL};
    struct process program = {0};
    process_start(&program, "the client", library != NULL ? node : python, NULL);
    cr_assert_str_eq(process_expect(&program, "state: "), "state: ready");
    cluster_wait(cluster, "the client's connection", has_had_a_client, NULL);
    cluster_start_node(cluster, 2, NULL);
    cluster_start_node(cluster, 3, NULL);
    process_expect(&program, "round 3");
    cr_assert(strcmp(mode, "sentinel") == 0 || strstr(program.printed[0].text, "failed: ") == NULL, "%s",
              program.printed[0].text);
    process_fini(&program);
    cluster_free(cluster);
}

Test(users, redis_py_may_connect_before_the_first_leader_exists)
{
    connect_before_the_birth(NULL, "plain");
}

Test(users, redis_py_may_ask_a_sentinel_before_the_first_leader_exists)
{
    connect_before_the_birth(NULL, "sentinel");
}

Test(users, ioredis_may_make_its_ready_check_before_the_first_leader_exists, NEEDS("npm"))
{
    connect_before_the_birth("ioredis-5", "plain");
}

Test(users, ioredis_may_ask_a_sentinel_before_the_first_leader_exists, NEEDS("npm"))
{
    connect_before_the_birth("ioredis-5", "sentinel");
}
