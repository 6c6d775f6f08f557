/* Tests that a client without a password gets nothing from a node in any state. The clusters have users, and no
 * requirepass. The name of each user and key, and each value, begins with "hidden".
 *
 * Node 1 is the only voter. Node 2 gets each row of the command table over a connection of its own, because a command
 * may wait until the node knows its users. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lib/serving.h"
#include "store/users/users_file.h"

#define SHORT_LOG "\"segment_bytes\":65536,\"log_keep_bytes\":0"
#define PATIENT   SHORT_LOG ",\"client_timeout_ms\":120000" /* commands wait until the node knows its users */
#define HASTY     SHORT_LOG ",\"client_timeout_ms\":1000"   /* for a node that gets no leader */

#define PASSWORD   "sesame"
#define FILLERS    CHECK_MANY(50000) /* keys, so that loading takes a while */
#define PROBES_MAX 600

TestSuite(strangers, IS_SLOW, .timeout = 240 * CHECK_PATIENCE);

/* ---- What a stranger sends ---- */

/* Only these commands may succeed. The list does not come from the table's flags, so that a wrong flag is found. */
static const char OPEN[] = " auth hello ping echo quit reset select readonly multi exec discard unwatch info role "
                           " unsubscribe punsubscribe sunsubscribe "
                           " command command|docs client|reply client|setinfo client|setname raft|members raft|why "
                           " sentinel|ckquorum sentinel|get-master-addr-by-name sentinel|master sentinel|masters "
                           " sentinel|myid sentinel|replicas sentinel|sentinels sentinel|slaves ";

/* Requests that need real arguments, or that follow open commands. Only the last answer must be a refusal. */
static const char *const SEQUENCES[] = {
    "KEYS *",
    "ACL GETUSER hidden-user",
    "ACL SETUSER default nopass",
    "ACL SETUSER intruder on nopass ~* +@all",
    "ACL DELUSER hidden-user",
    "CONFIG SET notify-keyspace-events KEA",
    "CLIENT TRACKING on BCAST",
    "PSUBSCRIBE *",
    "SUBSCRIBE +switch-master hidden-channel",
    "EVAL \"return redis.call('GET', 'hidden-key')\" 0",
    "INFO everything\nINFO keyspace\nDBSIZE",
    "AUTH default guess\nRAFT FETCH 1 0",
    "HELLO 2 AUTH default guess\nGET hidden-key",
    "RESET\nACL USERS",
    "MULTI\nGET hidden-key\nEXEC\nDBSIZE",
    "MULTI\nACL USERS\nEXEC\nDBSIZE",
    "REPLCONF capa eof rdb-only 1\nSYNC",
};

static struct probe {
    char lines[100]; /* inline commands */
    bool is_open;
    redisContext *connection;
} probes[PROBES_MAX];
static size_t probe_count;

static struct probe *add_probe(const char *lines)
{
    cr_assert_lt(probe_count, PROBES_MAX);
    struct probe *probe = &probes[probe_count++];
    snprintf(probe->lines, sizeof probe->lines, "%s", lines);
    return probe;
}

/* Adds a row of COMMAND, and its subcommands. */
static void add_row(const redisReply *row)
{
    enum { NAME = 0, ARITY = 1, FIRST_KEY = 3, SUBCOMMANDS = 9 };
    const redisReply *subcommands = row->element[SUBCOMMANDS];
    long long word_count = llabs(row->element[ARITY]->integer);
    for (size_t i = 0; i < subcommands->elements; i++)
        add_row(subcommands->element[i]);
    if (subcommands->elements > 0 && word_count > 1)
        return; /* it needs a subcommand */

    char name[64];
    snprintf(name, sizeof name, " %s ", row->element[NAME]->str);
    struct probe *probe = add_probe(row->element[NAME]->str);
    probe->is_open = strstr(OPEN, name) != NULL;
    char *bar = strchr(probe->lines, '|'), *end = strchr(probe->lines, '\0');
    if (bar != NULL)
        *bar = ' ';
    for (int i = bar != NULL ? 2 : 1; i < word_count; i++)
        end = stpcpy(end, i == row->element[FIRST_KEY]->integer ? " hidden-key" : " 0");
    if (strcmp(probe->lines, "command docs") == 0)
        stpcpy(end, " get"); /* the whole answer is nested too deeply for hiredis */
}

static void make_probes(redisContext *connection)
{
    redisReply *rows = redisCommand(connection, "COMMAND");
    cr_assert(rows != NULL && rows->elements > 200);
    for (size_t i = 0; i < rows->elements; i++)
        add_row(rows->element[i]);
    freeReplyObject(rows);
    for (size_t i = 0; i < sizeof SEQUENCES / sizeof *SEQUENCES; i++)
        add_probe(SEQUENCES[i]);
}

/* Node 2 is paused meanwhile, so that it finds all requests in the state in which the test has left it. */
static void send_probes(struct cluster *cluster)
{
    cluster_pause(cluster, 2);
    for (struct probe *probe = probes; probe < probes + probe_count; probe++) {
        probe->connection = serving_connect(cluster, 2);
        cr_assert_gt(dprintf(probe->connection->fd, "%s\n", probe->lines), 0);
    }
    cluster_resume(cluster, 2);
}

/* ---- What it gets ---- */

static bool reveals(const redisReply *reply, const char *text)
{
    for (size_t i = 0; i < reply->elements; i++)
        if (reveals(reply->element[i], text))
            return true;
    return reply->str != NULL && memmem(reply->str, reply->len, text, strlen(text)) != NULL;
}

/* Other errors do not count, because they show that the command has begun to run. */
static bool is_refusal(const char *answer)
{
    return strncmp(answer, "-NOAUTH ", 8) == 0 || is_clusterdown(answer);
}

/* Returns whether the node has sent all answers. A node without a leader may close the connection instead. */
static bool check_probe(const struct probe *probe)
{
    const char *answer = "";
    for (const char *line = probe->lines; line != NULL; line = strchr(line + 1, '\n')) {
        void *reply = NULL;
        if (redisGetReply(probe->connection, &reply) != REDIS_OK) {
            cr_expect(probe->connection->err == REDIS_ERR_EOF || errno == ECONNRESET, "%s: %s", probe->lines,
                      probe->connection->errstr);
            return false;
        }
        answer = answer_text(reply);
        cr_expect(!reveals(reply, "hidden") && !reveals(reply, "db0:"), "%s reveals data: %.200s", probe->lines,
                  answer);
        freeReplyObject(reply);
    }
    cr_expect(probe->is_open || is_refusal(answer), "%s: %.200s", probe->lines, answer);
    return true;
}

static void check_probes(void)
{
    size_t answered = 0;
    for (struct probe *probe = probes; probe < probes + probe_count; probe++) {
        answered += check_probe(probe);
        redisFree(probe->connection);
    }
    cr_log_info("%zu of %zu probes were answered", answered, probe_count);
}

static void probe_node(struct cluster *cluster)
{
    send_probes(cluster);
    check_probes();
}

/* ---- The cluster ---- */

static redisContext *admin; /* at node 1 */

static void log_in(struct cluster *cluster, int id)
{
    redisFree(admin);
    admin = serving_connect(cluster, id);
    assert_answer(admin, "OK", "AUTH " PASSWORD);
}

/* Starts node 1, and gives it users, data and a snapshot. */
static struct cluster *found(void)
{
    struct cluster *cluster = serving_new(2, PATIENT);
    cluster->listed = 1;
    cluster_write_config_of(cluster, 1, PATIENT);
    cluster->listed = 2;
    cluster_start_node(cluster, 1, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "ACL SETUSER default >" PASSWORD);
    log_in(cluster, 1);
    make_probes(admin);
    assert_answer(admin, "OK", "ACL SETUSER hidden-user on >hidden-password ~* +@all");
    assert_answer(admin, "OK", "SET hidden-key hidden-value");
    for (int first = 0; first < FILLERS; first += 1000)
        assert_answer(admin, "nil", "EVAL %s 0 %d",
                      "for i = 1, 1000 do redis.call('SET', 'hidden' .. ARGV[1] + i, 'hidden') end", first);
    assert_answer(admin, "OK", "SAVE");
    return cluster;
}

static bool listens(struct cluster *cluster, void *context)
{
    (void)context;
    for (int tries = 0; tries < 1000; tries++) { /* without a rest, because loading is over soon */
        redisContext *connection = redisConnect("127.0.0.1", cluster_node(cluster, 2)->client_port);
        bool is_connected = connection->err == 0;
        redisFree(connection);
        if (is_connected)
            return true;
    }
    return false;
}

/* Returns as soon as node 2 has opened its port for clients. */
static void start_probed(struct cluster *cluster, const char *settings)
{
    cluster_write_config_of(cluster, 2, settings);
    cluster_start_node(cluster, 2, NULL);
    cluster_wait(cluster, "the port for clients", listens, NULL);
}

static bool has_users_file(struct cluster *cluster, void *context)
{
    char path[CLUSTER_PATH_MAX];
    (void)context;
    cluster_path(cluster, "data2/" USERS_FILE, path);
    return access(path, F_OK) == 0;
}

/* Makes node 2 a learner with all data, and stops it. */
static struct cluster *found_with_learner(void)
{
    struct cluster *cluster = found();
    start_probed(cluster, PATIENT);
    assert_answer(admin, "OK", "RAFT ADD 2 LEARNER");
    log_in(cluster, 2);
    assert_answer(admin, "OK", "SAVE");
    log_in(cluster, 1);
    cluster_wait(cluster, "the file of users", has_users_file, NULL);
    cluster_stop(cluster, 2);
    return cluster;
}

static void remove_users_file(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "data2/" USERS_FILE, path);
    cr_assert_eq(unlink(path), 0);
}

/* Checks that the strangers have changed nothing, and ends the test. */
static void finish(struct cluster *cluster)
{
    cr_assert_eq(atoi(serving_ask(admin, "DBSIZE")), FILLERS + 1);
    assert_answer(admin, "\"hidden-value\"", "GET hidden-key");
    assert_answer(admin, "-1", "TTL hidden-key");
    assert_answer(admin, "[\"default\", \"hidden-user\"]", "ACL USERS");
    cr_assert_null(strstr(serving_ask(admin, "ACL LIST"), "nopass"));
    assert_answer(admin, "[\"notify-keyspace-events\", \"\"]", "CONFIG GET notify-keyspace-events");
    cluster_assert_never(cluster, 2, "A client sent FLUSH");
    redisFree(admin);
    cluster_free(cluster);
}

/* ---- The states of a node ---- */

Test(strangers, get_nothing_from_a_new_node)
{
    struct cluster *cluster = found();
    start_probed(cluster, HASTY);
    probe_node(cluster);
    cluster_expect(cluster, 2, "This node is not a member yet");
    probe_node(cluster);
    finish(cluster);
}

static bool has_joined_under_probes(struct cluster *cluster, void *context)
{
    (void)context;
    bool has_joined = has_users_file(cluster, NULL);
    probe_node(cluster);
    return has_joined;
}

Test(strangers, get_nothing_from_a_node_that_joins)
{
    struct cluster *cluster = found();
    start_probed(cluster, PATIENT);
    send_probes(cluster);
    redisAppendCommand(admin, "RAFT ADD 2 LEARNER");
    serving_flush(admin);
    check_probes();
    cluster_wait(cluster, "the users at the new node", has_joined_under_probes, NULL);
    cr_assert_str_eq(serving_take(admin), "OK");
    cluster_expect(cluster, 2, "Got a snapshot of the leader ");
    finish(cluster);
}

Test(strangers, get_nothing_from_a_node_that_loads_its_snapshot_with_or_without_its_file_of_users)
{
    struct cluster *cluster = found_with_learner();
    start_probed(cluster, PATIENT);
    probe_node(cluster);
    cluster_kill(cluster, 2);
    remove_users_file(cluster);
    start_probed(cluster, PATIENT);
    probe_node(cluster);
    finish(cluster);
}

Test(strangers, get_nothing_from_a_node_that_is_restarted_without_a_leader_with_or_without_its_file_of_users)
{
    struct cluster *cluster = found_with_learner();
    cluster_pause(cluster, 1);
    for (int has_file = 1; has_file >= 0; has_file--) {
        start_probed(cluster, HASTY);
        probe_node(cluster);
        cluster_expect(cluster, 2, EVENT_NO_LEADER_ANSWERS);
        probe_node(cluster);
        cluster_kill(cluster, 2);
        if (has_file)
            remove_users_file(cluster);
    }
    cluster_resume(cluster, 1);
    finish(cluster);
}

/* The restored node holds back while node 1 serves. So it has the data for a long time, and no leader. */
Test(strangers, get_nothing_from_a_node_that_is_restored_from_a_backup)
{
    char config[CLUSTER_PATH_MAX], backup[CLUSTER_PATH_MAX], address[32];
    struct cluster *cluster = found();
    cluster_path(cluster, "backup.snap", backup);
    snprintf(address, sizeof address, "127.0.0.1:%d", cluster_node(cluster, 1)->client_port);
    setenv("REDISCLI_AUTH", PASSWORD, 1);
    process_run((const char *[]){getenv("MAILRAFT_TOOL"), "backup", backup, "--node", address, NULL});
    cluster_path(cluster, "node2.json", config);
    process_run((const char *[]){getenv("MAILRAFT_TOOL"), "restore", backup, "--config", config, NULL});
    start_probed(cluster, HASTY);
    probe_node(cluster);
    cluster_expect(cluster, 2, "Holding back");
    probe_node(cluster);

    cluster_kill(cluster, 1);
    cluster_kill(cluster, 2);
    cluster->first_term = cluster_node(cluster, 2)->term; /* a restored cluster begins with a far higher term */
    memset(cluster->leader_of, 0, sizeof cluster->leader_of);
    start_probed(cluster, PATIENT);
    probe_node(cluster);
    log_in(cluster, 2);
    finish(cluster);
}

/* Starts the learner, and returns when it follows the leader. */
static void start_learner(struct cluster *cluster)
{
    start_probed(cluster, HASTY);
    cluster_settle(cluster);
}

Test(strangers, get_nothing_from_a_node_that_is_cut_off)
{
    struct cluster *cluster = found_with_learner();
    start_learner(cluster);
    cluster_pause(cluster, 1);
    probe_node(cluster);
    cluster_expect(cluster, 2, EVENT_NO_LEADER_ANSWERS);
    probe_node(cluster);
    cluster_resume(cluster, 1);
    finish(cluster);
}

Test(strangers, get_nothing_from_a_node_that_is_removed)
{
    struct cluster *cluster = found_with_learner();
    start_learner(cluster);
    assert_answer(admin, "OK", "RAFT REMOVE 2");
    cluster_expect(cluster, 2, "This node was removed from the cluster");
    probe_node(cluster);
    cluster_kill(cluster, 2);
    remove_users_file(cluster);
    start_probed(cluster, HASTY);
    probe_node(cluster);
    finish(cluster);
}
