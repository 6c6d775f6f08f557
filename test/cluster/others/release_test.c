/* Clusters that change between today's program and the real program of the previous release, while clients write
 * and wait. The Makefile builds that program from the git history. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lib/damage.h"
#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "sockets.h"
#include "storage/identity.h"
#include "store/feature.h"
#include "store/users/users_file.h"

TestSuite(release, NEEDS("earlier releases"));

#define NEW   "MAILRAFTD"
#define NODES 3

/* The log is short, so that a node that was away needs a snapshot. No client is sent away during an election. */
#define SEGMENT_BYTES 65536
#define SETTINGS                                                                                                       \
    TOLERANT ",\"segment_bytes\":65536,\"snapshot_log_bytes\":1000000000,\"log_keep_bytes\":0,\"client_timeout_ms\":"  \
             "60000"

struct release {
    const char *program; /* the environment variable with its path */
    int level;
};

static const struct release V1_4 = {"MAILRAFTD_98b29ba7", FEATURE_SETTINGS};

static const struct release *old; /* the one that this test has started */

/* ---- Clients that wait ---- */

/* Each node has a subscriber and a blocked client, which stay until that node is replaced. So they outlast changes of
 * the leader, of its program, and of the level. */
static struct waiting {
    redisContext *subscriber, *worker; /* NULL: the node has none */
} waiting[NODES + 1];

static void begin_waiting(struct cluster *cluster, int id)
{
    waiting[id] = (struct waiting){serving_connect(cluster, id), serving_connect(cluster, id)};
    redisAppendCommand(waiting[id].worker, "BLPOP jobs%d 0", id);
    serving_flush(waiting[id].worker);
    assert_answer(waiting[id].subscriber, "[\"subscribe\", \"news\", 1]", "SUBSCRIBE news");
}

/* Publishes a message at a node. It must be the next one that each subscriber hears. */
static void publish(struct cluster *cluster, int at)
{
    static int number;
    char expected[64];
    snprintf(expected, sizeof expected, "[\"message\", \"news\", \"%d\"]", ++number);
    cr_assert_neq(serving_ask_node(cluster, at, "PUBLISH news %d", number)[0], '-');
    for (int id = 1; id <= NODES; id++)
        if (waiting[id].subscriber != NULL)
            cr_assert_str_eq(serving_take(waiting[id].subscriber), expected, "at node %d", id);
}

/* Gives a job to the node's blocked client, which must get it exactly once. */
static void end_waiting(struct cluster *cluster, int id)
{
    char expected[64];
    if (waiting[id].worker == NULL)
        return;
    snprintf(expected, sizeof expected, "[\"jobs%d\", \"job\"]", id);
    assert_answer_of(cluster, id == 1 ? 2 : 1, "1", "RPUSH jobs%d job", id);
    cr_assert_str_eq(serving_take(waiting[id].worker), expected, "at node %d", id);
    assert_answer(waiting[id].worker, "0", "LLEN jobs%d", id);
    redisFree(waiting[id].worker);
    redisFree(waiting[id].subscriber);
    waiting[id] = (struct waiting){NULL, NULL};
}

static bool counts_living_subscribers(struct cluster *cluster, void *context)
{
    (void)context;
    return strcmp(serving_ask_node(cluster, 1, "PUBSUB NUMSUB news"), "[\"news\", 2]") == 0;
}

/* Kills the last node, and waits until its lease has ended. The leases of the others must go on. */
static void outlast_a_lease(struct cluster *cluster)
{
    if (waiting[NODES].subscriber == NULL)
        return;
    cluster_kill(cluster, NODES);
    redisFree(waiting[NODES].worker);
    redisFree(waiting[NODES].subscriber);
    waiting[NODES] = (struct waiting){NULL, NULL};
    cluster_settle(cluster);
    cluster_wait(cluster, "the end of a dead node's lease", counts_living_subscribers, NULL);
    publish(cluster, 1);
}

/* ---- Node by node ---- */

/* Returns the path of a release's program. Skips the test if there is none. */
static const char *find_program(const struct release *release)
{
    const char *program = getenv(release->program);
    if (program == NULL || access(program, X_OK) != 0)
        cr_skip_test("skipped: the earlier release is not built (make release-program needs the git history)");
    return program;
}

static struct cluster *start_old_cluster(const struct release *release)
{
    find_program(release);
    old = release;
    struct cluster *cluster = serving_new(NODES, SETTINGS);
    cluster->program = old->program;
    for (int id = 1; id <= NODES; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    cluster_await_birth(cluster);
    serving_await_feature_level(cluster, old->level);
    return cluster;
}

static struct load *start_clients(struct cluster *cluster)
{
    for (int id = 1; id <= NODES; id++)
        begin_waiting(cluster, id);
    return load_start_with_scripts(cluster, NODES);
}

/* Makes the leader drop the entries that a stopped node would need next. */
static void shorten_log(struct cluster *cluster)
{
    char filler[SEGMENT_BYTES / 4] = "";
    memset(filler, 'x', sizeof filler - 1);
    int leader = cluster_settle(cluster);
    for (int i = 0; i < 12; i++)
        assert_answer_of(cluster, leader, "OK", "SET filler %s", filler);
    assert_answer_of(cluster, leader, "OK", "SAVE");
}

/* Lets each node lead once, with a client at every node. So each program forwards to the other, and follows it. */
static void let_each_lead(struct cluster *cluster)
{
    struct load *load = load_start_with_scripts(cluster, NODES);
    for (int id = 1; id <= NODES; id++) {
        assert_answer_of(cluster, id, "OK", "RAFT TRANSFER %d", id);
        load_await(load, 10);
        publish(cluster, id % NODES + 1);
    }
    load_end(load, 1);
}

/* Restarts a node with another program. That program must read a snapshot and a log that the former one has written.
 * Then it gets a snapshot from the leader, and at last it must recover from a crash. */
static void replace(struct cluster *cluster, struct load *load, int id, const char *program)
{
    serving_make_leader(cluster, id % NODES + 1); /* a leader would drop entries that a subscriber's node still needs */
    assert_answer_of(cluster, id, "OK", "SAVE");
    serving_await_applied(cluster);
    let_each_lead(cluster);
    end_waiting(cluster, id);
    cluster_stop(cluster, id);
    shorten_log(cluster);
    cluster->program = program;
    cluster_start_node(cluster, id, NULL);
    cluster_expect(cluster, id, "Got a snapshot of the leader ");
    cluster_settle(cluster);
    let_each_lead(cluster);

    assert_answer_of(cluster, id, "OK", "RAFT TRANSFER %d", id);
    load_await(load, 10);
    cluster_kill(cluster, id);
    load_await(load, 10);
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    serving_number(cluster, id, "began"); /* returns when the node has caught up */
    begin_waiting(cluster, id);
}

/* Ends the test. No node may have found that its data differs from the leader's. */
static void finish(struct cluster *cluster, struct load *load, int id)
{
    outlast_a_lease(cluster);
    for (int other = 1; other <= NODES; other++)
        end_waiting(cluster, other);
    load_end(load, id);
    for (int other = 1; other <= NODES; other++)
        cluster_assert_never(cluster, other, "Our data is wrong");
    cluster_free(cluster);
}

/* The format rises independently of the level, and only the format makes an old program refuse before it writes. */
static bool node_3_has_highest_format(struct cluster *cluster, void *context)
{
    char path[CLUSTER_PATH_MAX];
    struct identity identity;
    struct mailraft_error ignored;
    (void)context;
    cluster_path(cluster, "data3/identity", path);
    return identity_read(path, &identity, &ignored) && identity.format == IDENTITY_FORMAT_HIGHEST;
}

static void assert_no_way_back(struct cluster *cluster)
{
    end_waiting(cluster, 3);
    cluster_stop(cluster, 3);
    cluster->program = old->program;
    damage_assert_refused(cluster, 3, "written by a newer mailraft");
    cluster->program = NEW;
    cluster_start_node(cluster, 3, NULL);
    cluster_settle(cluster);
    begin_waiting(cluster, 3);
}

Test(release, v1_4_is_upgraded_node_by_node_and_keeps_every_acknowledged_write_and_waiting_client)
{
    struct cluster *cluster = start_old_cluster(&V1_4);
    struct load *load = start_clients(cluster);
    for (int id = 1; id <= NODES; id++) {
        cr_assert_eq(serving_feature_level(cluster, id), old->level);
        replace(cluster, load, id, NEW);
    }
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    let_each_lead(cluster);
    cluster_wait(cluster, "the highest format", node_3_has_highest_format, NULL);
    assert_no_way_back(cluster);
    finish(cluster, load, 1);
}

/* Gives node 2 a config that keeps the cluster at the level of the old release, or takes that setting out again. */
static void hold_level(struct cluster *cluster, bool holds)
{
    char settings[sizeof SETTINGS + 32];
    snprintf(settings, sizeof settings, SETTINGS ",\"feature_level_max\":%d", old->level);
    cluster_write_config_of(cluster, 2, holds ? settings : SETTINGS);
}

Test(release, v1_4_comes_back_node_by_node_while_the_cluster_has_its_level)
{
    struct cluster *cluster = start_old_cluster(&V1_4);
    hold_level(cluster, true);
    struct load *load = start_clients(cluster);
    for (int id = 1; id <= NODES; id++)
        replace(cluster, load, id, NEW);
    for (int id = 1; id <= NODES; id++) {
        cr_assert_eq(serving_feature_level(cluster, id), old->level);
        replace(cluster, load, id, old->program);
    }
    finish(cluster, load, 1);
}

#define HELD "Node 1 serves no clients, because node 2 holds"

static bool node_1_names_the_holder(struct cluster *cluster, void *context)
{
    (void)context;
    return strstr(serving_ask_node(cluster, 1, "RAFT SURVEY"), HELD) != NULL;
}

/* Without this file, a node cannot authorize RAFT SURVEY until it serves clients. */
static bool node_1_has_saved_its_users(struct cluster *cluster, void *context)
{
    (void)context;
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "data1/" USERS_FILE, path);
    return access(path, F_OK) == 0;
}

/* The probes read a status that is published at intervals, so they lag behind the survey. */
static bool node_1_fails_probe_for_level(struct cluster *cluster, void *path)
{
    char text[4096];
    int fd = plain_connect((uint16_t)cluster_node(cluster, 1)->admin_port);
    dprintf(fd, "GET %s HTTP/1.1\r\n\r\n", (const char *)path);
    text[plain_read(fd, text, sizeof text - 1)] = '\0';
    close(fd);
    return strstr(text, "HTTP/1.1 503") != NULL && strstr(text, "[-]level failed") != NULL;
}

static void assert_status_names_the_holder(struct cluster *cluster, int id)
{
    char config[CLUSTER_PATH_MAX], name[32];
    snprintf(name, sizeof name, "node%d.json", id);
    cluster_path(cluster, name, config);
    struct process tool = {0};
    const char *const words[] = {getenv("MAILRAFT_TOOL"), "status", "--config", config, NULL};
    process_start(&tool, "tool", words, NULL);
    cr_assert_neq(process_await_end(&tool), 0);
    cr_assert_not_null(strstr(tool.printed[0].text, HELD), "%s%s", tool.printed[0].text, tool.printed[1].text);
    process_fini(&tool);
}

Test(release, v1_4_below_its_own_level_keeps_an_upgraded_node_from_serving_until_the_hold_ends)
{
    struct cluster *cluster = serving_new(NODES, SETTINGS);
    find_program(&V1_4);
    cluster->program = V1_4.program;
    cluster->nodes[0].admin_port = port_hold(&cluster->nodes[0].admin_port_holder);
    cluster_write_configs(cluster, SETTINGS);
    cluster_write_config_of(cluster, 2, SETTINGS ",\"feature_level_max\":10");
    for (int id = 1; id <= NODES; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    serving_make_leader(cluster, 3);
    assert_answer_of(cluster, 1, "OK", "SET key held");
    cluster_wait(cluster, "the file of users", node_1_has_saved_its_users, NULL);

    cluster_stop(cluster, 1);
    cluster->program = NEW;
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Serving no clients: node 2 holds the cluster below feature level 11. Remove");
    cluster_wait(cluster, "the trouble", node_1_names_the_holder, NULL);
    cluster_wait(cluster, "/readyz to fail", node_1_fails_probe_for_level, (char[]){"/readyz"});
    cluster_wait(cluster, "/healthz to fail", node_1_fails_probe_for_level, (char[]){"/healthz"});
    assert_status_names_the_holder(cluster, 3);
    cluster_stop(cluster, 3);
    cluster_start_node(cluster, 3, NULL);
    cr_assert_eq(cluster_settle(cluster), 2);
    assert_answer_of(cluster, 2, "\"held\"", "GET key");
    cr_assert_eq(serving_feature_level(cluster, 2), 10);

    cluster_stop(cluster, 2);
    cluster_write_config_of(cluster, 2, SETTINGS);
    cluster_start_node(cluster, 2, NULL);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    assert_answer_of(cluster, 1, "\"held\"", "GET key");
    cluster_free(cluster);
}

/* A node sends only a few files at once, so each backup must free its place. */
static void make_backups_in_a_row(const struct release *release)
{
    char config[CLUSTER_PATH_MAX], file[CLUSTER_PATH_MAX];
    const char *program = find_program(release);
    struct cluster *cluster = serving_start(1, TOLERANT);
    cluster_path(cluster, "node1.json", config);
    cluster_path(cluster, "backup.snap", file);
    for (int i = 0; i < 20; i++)
        process_run((const char *[]){program, "--backup", file, config, NULL});
    process_run((const char *[]){getenv(NEW), "--verify", file, NULL});
    cluster_free(cluster);
}

Test(release, v1_4_makes_backups_in_a_row_from_a_node_of_today)
{
    make_backups_in_a_row(&V1_4);
}

/* ---- Folders that the programs have laid out ---- */

static const struct release TODAY = {NEW, FEATURE_HIGHEST}, TODAY_AT_LEVEL_11 = {NEW, FEATURE_SETTINGS};

static void carry_between(const struct release *from, const struct release *to, const char *function)
{
    char *first = realpath(find_program(from), NULL), *second = realpath(find_program(to), NULL);
    struct cluster *cluster = serving_new(4, NULL); /* only for its folder and its ports */
    cluster_shell(cluster, "test/cluster/others/release.sh", "%s %s %d %s %d", function, first, from->level, second,
                  to->level);
    cluster_free(cluster);
    free(second);
    free(first);
}

Test(release, v1_4_opens_the_folder_of_a_lone_node_of_today)
{
    carry_between(&TODAY_AT_LEVEL_11, &V1_4, "open_a_lone_node");
}

Test(release, v1_4_has_left_a_lone_node_that_rises_to_the_highest_level)
{
    carry_between(&V1_4, &TODAY, "open_a_lone_node");
}

Test(release, v1_4_runs_and_grows_the_folders_of_todays_init)
{
    carry_between(&TODAY_AT_LEVEL_11, &V1_4, "run_and_grow_the_folders_of_init");
}

Test(release, v1_4_knows_each_setting_that_todays_init_writes)
{
    carry_between(&TODAY, &V1_4, "check_the_configs_of_init");
}

Test(release, v1_4_restores_a_backup_of_today)
{
    carry_between(&TODAY_AT_LEVEL_11, &V1_4, "restore_a_backup");
}

/* ---- Users ---- */

#define ADMIN_PASSWORD "sesame"

static int user_round; /* how often change_users() has run */

/* Sends a command as a user, over a connection of its own. Returns the answer, or the refusal of the login. */
static const char *ask_as(struct cluster *cluster, int id, const char *login, const char *command)
{
    redisContext *client = serving_connect(cluster, id);
    cr_assert_gt(dprintf(client->fd, "AUTH %s\n%s\n", login, command), 0);
    const char *answer = serving_take(client);
    if (strcmp(answer, "OK") == 0)
        answer = serving_take(client);
    redisFree(client);
    return answer;
}

/* Copies a text. If it has a #, the number takes its place. */
static void fill_in(char *out, size_t size, const char *text, int number)
{
    const char *mark = strchr(text, '#');
    if (mark == NULL)
        snprintf(out, size, "%s", text);
    else
        snprintf(out, size, "%.*s%d%s", (int)(mark - text), text, number, mark + 1);
}

/* Checks the beginning of an answer. The login and the command may each have a # for the number. */
static void assert_as(struct cluster *cluster, int id, const char *expected, const char *login, const char *command,
                      int number)
{
    char full_login[64], full_command[128];
    fill_in(full_login, sizeof full_login, login, number);
    fill_in(full_command, sizeof full_command, command, number);
    const char *answer = ask_as(cluster, id, full_login, full_command);
    cr_assert_eq(strncmp(answer, expected, strlen(expected)), 0, "node %d, as %s: %s: %s", id, full_login, full_command,
                 answer);
}

/* Checks the users of the old release, and those of the last round. */
static void assert_users(struct cluster *cluster, int id)
{
    static const char SCRIPT[] = "EVAL \"return redis.call('GET', 'began')\" 0";
    assert_answer_of(cluster, id, "-NOAUTH Authentication required.", "GET began");
    assert_as(cluster, id, "OK", "shop first", "SET shop:a 1", 0);
    assert_as(cluster, id, "nil", "shop second", "GET report:a", 0);
    assert_as(cluster, id, "-NOPERM ", "shop first", "SET report:a 1", 0);
    assert_as(cluster, id, "-NOPERM ", "shop first", "FLUSHALL", 0);
    assert_as(cluster, id, "-NOPERM ", "shop first", "PUBLISH news 1", 0);
    assert_as(cluster, id, "-ERR ACL failure in script", "shop first", SCRIPT, 0);
    assert_as(cluster, id, "-WRONGPASS ", "former first", "PING", 0);

    assert_as(cluster, id, "OK", "changing password#", "SET key# 1", user_round);
    assert_as(cluster, id, "-NOPERM ", "changing password#", "SET key0 1", user_round);
    assert_as(cluster, id, "-WRONGPASS ", "changing password#", "PING", user_round - 1);
    assert_as(cluster, id, "PONG", "guest# any", "PING", user_round);
    assert_as(cluster, id, "-WRONGPASS ", "guest# any", "PING", user_round - 1);
}

/* Makes, changes and deletes a user through each node, and checks the result at the next node. */
static void change_users(struct cluster *cluster)
{
    for (int through = 1; through <= NODES; through++) {
        int round = ++user_round;
        assert_as(cluster, through, "OK", ADMIN_PASSWORD, "ACL SETUSER guest# on nopass +ping", round);
        assert_as(cluster, through, "1", ADMIN_PASSWORD, "ACL DELUSER guest#", round - 1);
        assert_as(cluster, through, "OK", ADMIN_PASSWORD, "ACL SETUSER changing resetpass >password#", round);
        assert_as(cluster, through, "OK", ADMIN_PASSWORD, "ACL SETUSER changing resetkeys ~key#", round);
        assert_users(cluster, through % NODES + 1);
    }
}

static bool leads_as_admin(struct cluster *cluster, void *context)
{
    char command[32];
    int id = *(const int *)context;
    snprintf(command, sizeof command, "RAFT TRANSFER %d", id);
    return strcmp(ask_as(cluster, id, ADMIN_PASSWORD, command), "OK") == 0 && cluster_settle(cluster) == id;
}

static bool has_level_as_admin(struct cluster *cluster, void *context)
{
    char field[40];
    snprintf(field, sizeof field, "raft_feature_level:%d\r", *(const int *)context);
    for (int id = 1; id <= NODES; id++)
        if (strstr(ask_as(cluster, id, ADMIN_PASSWORD, "INFO raft"), field) == NULL)
            return false;
    return true;
}

/* Restarts each node with a program. Then users are changed under that node as the leader, and under another one. Node
 * 2 starts from a snapshot. */
static void replace_under_users(struct cluster *cluster, const char *program)
{
    cluster->program = program;
    for (int id = 1; id <= NODES; id++) {
        if (id == 2)
            assert_as(cluster, id, "OK", ADMIN_PASSWORD, "SAVE", 0);
        cluster_stop(cluster, id);
        cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
        assert_users(cluster, id);
        for (int i = 0; i < 2; i++) {
            int leader = i == 0 ? id : id % NODES + 1;
            cluster_wait(cluster, "a node to take the lead", leads_as_admin, &leader);
            change_users(cluster);
        }
    }
}

static void carry_users(const struct release *release)
{
    struct cluster *cluster = start_old_cluster(release);
    assert_answer_of(cluster, 1, "OK", "ACL SETUSER shop on >first >second ~shop:* &shop:* +@all -@dangerous %s",
                     "(%R~report:* +get)");
    assert_answer_of(cluster, 2, "OK", "ACL SETUSER former off >first ~* +@all");
    assert_answer_of(cluster, 3, "OK", "ACL SETUSER changing on +set");
    assert_answer_of(cluster, 1, "OK", "ACL SETUSER guest0");
    assert_answer_of(cluster, 1, "OK", "ACL SETUSER default >" ADMIN_PASSWORD);
    change_users(cluster);
    char *shop = strdup(ask_as(cluster, 1, ADMIN_PASSWORD, "ACL GETUSER shop"));

    hold_level(cluster, true);
    replace_under_users(cluster, NEW);
    int level = old->level;
    cr_assert(has_level_as_admin(cluster, &level));
    replace_under_users(cluster, old->program);

    hold_level(cluster, false);
    replace_under_users(cluster, NEW);
    level = FEATURE_HIGHEST;
    cluster_wait(cluster, "the highest level", has_level_as_admin, &level);
    change_users(cluster);
    replace_under_users(cluster, NEW);
    for (int id = 1; id <= NODES; id++) {
        cr_assert_str_eq(ask_as(cluster, id, ADMIN_PASSWORD, "ACL GETUSER shop"), shop);
        cluster_assert_never(cluster, id, "Our data is wrong");
    }
    free(shop);
    cluster_free(cluster);
}

Test(release, v1_4_has_stored_users_that_survive_the_upgrade_the_way_back_and_the_next_level)
{
    carry_users(&V1_4);
}
