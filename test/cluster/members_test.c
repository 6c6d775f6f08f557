/* Tests of members that change, with real processes. As with an operator, a new node gets a config with itself added,
 * and the others keep their files. */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"

/* The log is short, so new members often need a snapshot. */
#define SETTINGS                                                                                                       \
    STEADY ",\"client_timeout_ms\":20000,\"segment_bytes\":65536,\"snapshot_log_bytes\":65536,\"log_keep_bytes\":0"
/* For tests in which no client may see an error. A node that needs a snapshot cannot find lost answers in its log. */
#define LONG_LOG STEADY ",\"client_timeout_ms\":20000"
#define REMOVED  "This node was removed from the cluster"

static const char *chosen = SETTINGS;

/* ---- Nodes ---- */

/* Starts a cluster of the first nodes, which node 1 leads. */
static struct cluster *found(int founders)
{
    struct cluster *cluster = serving_new(CLUSTER_NODES_MAX, chosen);
    cluster->listed = founders;
    cluster_write_configs(cluster, chosen);
    for (int id = 1; id <= founders; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    assert_answer_of(cluster, 1, "OK", "SET began 1");
    cluster_await_birth(cluster);
    assert_answer_of(cluster, 1, "OK", "RAFT TRANSFER 1");
    return cluster;
}

static void start_newcomer(struct cluster *cluster, int id)
{
    cluster->listed = id;
    cluster_write_config_of(cluster, id, chosen);
    cluster_start_node(cluster, id, NULL);
    cluster_expect(cluster, id, "This node is not a member yet; to add it, tell a member: redis-cli RAFT ADD %d", id);
}

/* ---- Commands ---- */

/* Sends a command without waiting. finish() returns its answer. */
static redisContext *begin(struct cluster *cluster, int id, const char *command)
{
    redisContext *context = serving_connect(cluster, id);
    redisAppendCommand(context, command);
    serving_flush(context);
    return context;
}

static const char *finish(redisContext *context)
{
    const char *answer = serving_take(context);
    redisFree(context);
    return answer;
}

struct question {
    int id;
    const char *command;
    char part[200];
};

static bool is_answered(struct cluster *cluster, void *context)
{
    const struct question *question = context;
    return strstr(finish(begin(cluster, question->id, question->command)), question->part) != NULL;
}

/* Repeats a command until its answer contains a text. */
__attribute__((format(printf, 4, 5))) static void await_answer(struct cluster *cluster, int id, const char *command,
                                                               const char *format, ...)
{
    struct question question = {.id = id, .command = command};
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(question.part, sizeof question.part, format, arguments);
    va_end(arguments);
    cluster_wait(cluster, question.part, is_answered, &question);
}

/* Checks RAFT MEMBERS. expected: the ids, with an L behind each learner, such as "1234L". No change may be under
 * way. */
static void assert_members(struct cluster *cluster, int id, const char *expected)
{
    char ids[2 * CLUSTER_NODES_MAX + 1] = "", *next = ids;
    const char *answer = serving_ask_node(cluster, id, "RAFT MEMBERS");
    for (const char *role = answer; (role = strstr(role, " role=")) != NULL; role++) {
        *next++ = role[-1];
        if (strstr(role, " role=learner") == role)
            *next++ = 'L';
    }
    cr_assert_str_eq(ids, expected, "%s", answer);
    cr_assert_null(strstr(answer, "change="), "%s", answer);
}

/* ---- Changes while clients write ---- */

Test(members, grow_from_one_to_seven_and_shrink_to_one_without_an_error_at_any_client, IS_SLOW)
{
    chosen = LONG_LOG;
    struct cluster *cluster = found(1);
    struct load *staying[8] = {[1] = load_start_strict(cluster, 2, 1)};
    for (int id = 2; id <= 7; id++) {
        start_newcomer(cluster, id);
        cluster_expect(cluster, id - 1, "Node %d is connected, but is not a member; to add it: redis-cli RAFT ADD %d",
                       id, id);
        assert_answer_of(cluster, id - 1, "OK", "RAFT ADD %d", id);
        staying[id] = load_start_strict(cluster, 2, id);
        load_await(staying[id], 10);
    }
    assert_members(cluster, 1, "1234567");
    struct load *moving = load_start(cluster, 7); /* these clients are also at the nodes that are removed */
    for (int id = 1; id < 7; id++) {
        assert_answer_of(cluster, 7, "OK", "RAFT TRANSFER %d",
                         id + id % 2); /* every other node leads when it has to go */
        load_await(moving, 10);
        load_end(staying[id], 7);
        assert_answer_of(cluster, 7, "OK", "RAFT REMOVE %d", id);
        cluster_expect(cluster, id, REMOVED);
        cluster_stop(cluster, id);
    }
    assert_members(cluster, 7, "7");
    load_await(staying[7], 10);
    load_end(staying[7], 7);
    load_end(moving, 7);
    cluster_free(cluster);
}

/* The victim is killed when the leader logs the event. The change must be completed without it. */
Test(members, are_replaced_in_turn_while_a_node_is_killed_at_each_step, IS_SLOW)
{
    static const struct turn {
        const char *command, *event, *members;
        int leader, victim;
    } TURNS[] = {
        {"RAFT REPLACE 1 4", "Giving node 4 a vote", "234", .leader = 1, .victim = 1},
        {"RAFT REPLACE 2 5", "Removing node 2", "345", .leader = 3, .victim = 3},
        {"RAFT REPLACE 3 6", "Adding node 6", "456", .leader = 4, .victim = 4},
        {"RAFT REPLACE 4 7", "Giving node 7 a vote", "567", .leader = 4, .victim = 7},
    };
    struct cluster *cluster = found(3);
    struct load *load = load_start(cluster, 3);
    for (int old = 1; old <= 4; old++) {
        const struct turn *turn = &TURNS[old - 1];
        int asked = old + 2;
        load_await(load, 10);
        start_newcomer(cluster, old + 3);
        assert_answer_of(cluster, asked, "OK", "RAFT TRANSFER %d", turn->leader);
        redisContext *change = begin(cluster, asked, turn->command);
        cluster_expect(cluster, turn->leader, "%s", turn->event);
        cluster_kill(cluster, turn->victim);
        cr_assert_str_eq(finish(change), "OK");
        assert_members(cluster, asked, turn->members);
        cluster_start_node(cluster, turn->victim, NULL);
        cluster_expect(cluster, old, REMOVED);
        cluster_stop(cluster, old);
        cluster_settle(cluster);
    }
    load_await(load, 10);
    load_end(load, 7);
    cluster_free(cluster);
}

Test(members, hand_over_again_and_again_without_an_error_at_any_client)
{
    chosen = LONG_LOG;
    struct cluster *cluster = found(3);
    struct load *loads[3];
    for (int i = 0; i < 3; i++)
        loads[i] = load_start_strict(cluster, 3, i + 1);
    for (int i = 0; i < 9; i++) { /* each node asks for each successor */
        int asked = i / 3 + 1, next = (i + 1) % 3 + 1;
        load_await(loads[i % 3], 5);
        assert_answer_of(cluster, asked, "OK", "RAFT TRANSFER %d", next);
        char address[40];
        snprintf(address, sizeof address, "[\"127.0.0.1\", \"%d\"]", cluster_node(cluster, next)->client_port);
        assert_answer_of(cluster, asked, address, "SENTINEL GET-MASTER-ADDR-BY-NAME test");
    }
    assert_answer_of(cluster, 1, "OK", "RAFT TRANSFER");
    cr_assert_null(strstr(serving_ask_node(cluster, 1, "RAFT MEMBERS"), "id=1 role=leader"));
    for (int i = 0; i < 3; i++)
        load_end(loads[i], i + 1);
    cluster_free(cluster);
}

/* ---- Learners ---- */

static void add_learner(struct cluster *cluster, int id)
{
    start_newcomer(cluster, id);
    assert_answer_of(cluster, 1, "OK", "RAFT ADD %d LEARNER", id);
    cluster_expect(cluster, id, "This node is a member now");
    await_answer(cluster, id, "GET began", "\"1\"");
}

Test(members, without_a_vote_serve_clients_and_sentinel_and_info_follow_each_change)
{
    struct cluster *cluster = found(1);
    int port = cluster_node(cluster, 2)->client_port;
    add_learner(cluster, 2);
    assert_answer_of(cluster, 2, "1", "INCR a");
    assert_members(cluster, 2, "12L");
    assert_answer_of(cluster, 2, "-ERR node 2 is not a voter", "RAFT TRANSFER 2");
    await_answer(cluster, 1, "SENTINEL REPLICAS test", "\"port\", \"%d\"", port);
    await_answer(cluster, 1, "SENTINEL MASTER test", "\"quorum\", \"1\"");
    assert_answer_of(cluster, 2, "OK", "RAFT ADD 2");
    assert_answer_of(cluster, 1, "OK", "RAFT TRANSFER");
    await_answer(cluster, 1, "SENTINEL MASTER test", "\"quorum\", \"2\"");
    await_answer(cluster, 1, "INFO raft", "raft_leader_addr:127.0.0.1:%d", port); /* its config does not say that */
    assert_answer_of(cluster, 2, "OK", "RAFT REMOVE 1");
    assert_answer_of(cluster, 2, "[]", "SENTINEL SENTINELS test");
    await_answer(cluster, 2, "INFO raft", "raft_members:1");
    cluster_free(cluster);
}

Test(members, keep_their_roles_over_a_restart_with_old_configs_and_in_a_snapshot)
{
    struct cluster *cluster = found(1);
    add_learner(cluster, 2);
    add_learner(cluster, 3);
    assert_answer_of(cluster, 1, "OK", "RAFT ADD 2");
    for (int i = 0; i < 20; i++) /* fills several files of the log */
        assert_answer_of(cluster, 1, "OK", "SET filler %015000d", i);
    for (int id = 3; id >= 1; id--)
        await_answer(cluster, id, "SAVE", "OK");
    for (int id = 3; id >= 1; id--)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_expect(cluster, 1, "The config lists other members than the cluster has");
    cluster_settle(cluster);
    start_newcomer(cluster, 4);
    assert_answer_of(cluster, 3, "OK", "RAFT ADD 4");
    cluster_expect(cluster, 4, "Got a snapshot of the leader");
    for (int id = 1; id <= 4; id++)
        cluster_expect(cluster, id, " voters=1,2,4 learners=3");
    cluster_assert_never(cluster, 4, REMOVED);
    cluster_free(cluster);
}

/* ---- Mistakes ---- */

/* Node 2 reaches node 1, but does not listen at the address that its config names. */
Test(members, with_a_mistyped_address_get_no_vote_and_can_be_taken_back)
{
    struct cluster *cluster = found(1);
    struct load *load = load_start_strict(cluster, 1, 1);
    char settings[300];
    const int ports[] = {cluster_node(cluster, 1)->port, cluster_node(cluster, 3)->port};
    snprintf(settings, sizeof settings, SETTINGS ",\"listen\":{\"peer\":\"127.0.0.1:%d\"}",
             cluster_node(cluster, 2)->port);
    cluster->listed = 2;
    cluster_write_config(cluster, 2, ports, settings);
    cluster_start_node(cluster, 2, NULL);
    cluster_expect(cluster, 1, "Node 2 is connected, but is not a member");
    redisContext *addition = begin(cluster, 1, "RAFT ADD 2");
    await_answer(cluster, 1, "RAFT MEMBERS", "change=joining");
    load_await(load, 10);
    assert_answer_of(cluster, 1, "OK", "RAFT CANCEL");
    cr_assert_str_eq(finish(addition), "-ERR the change was cancelled");
    assert_members(cluster, 1, "1");
    cluster_stop(cluster, 2);
    start_newcomer(cluster, 2);
    assert_answer_of(cluster, 1, "OK", "RAFT ADD 2");
    load_end(load, 2);
    cluster_free(cluster);
}

Test(members, are_not_removed_if_too_few_of_the_others_answer, IS_SLOW)
{
    struct cluster *cluster = found(3);
    cluster_kill(cluster, 3);
    await_answer(cluster, 1, "RAFT MEMBERS", "state=down");
    assert_answer_of(cluster, 2, "-ERR too few voters answer: the cluster would have no majority after this change",
                     "RAFT REMOVE 2");
    assert_members(cluster, 2, "123");
    assert_answer_of(cluster, 2, "OK", "RAFT REMOVE 3");
    cluster_start_node(cluster, 3, NULL);
    cluster_expect(cluster, 3, REMOVED);
    assert_members(cluster, 2, "12");
    cluster_free(cluster);
}

/* First a follower is removed, and then the leader. */
Test(members, confirm_their_own_removal_close_their_clients_and_stay_out_after_a_restart)
{
    struct cluster *cluster = found(3);
    for (int id = 2; id >= 1; id--) {
        redisContext *idle = serving_connect(cluster, id);
        assert_answer(idle, "PONG", "PING");
        assert_answer_of(cluster, id, "OK", "RAFT REMOVE %d", id);
        cluster_expect(cluster, id, REMOVED);
        /* After client_timeout_ms, any node without a leader would close the connection. */
        redisSetTimeout(idle, (struct timeval){.tv_sec = 10});
        cr_assert_eq(read(idle->fd, &(char){0}, 1), 0);
        redisFree(idle);
        cluster_stop(cluster, id);
    }
    cr_assert_eq(cluster_settle(cluster), 3);
    uint64_t term = cluster->leader_term;
    for (int id = 1; id <= 2; id++) /* they are a majority of their configs */
        cluster_start_node(cluster, id, NULL);
    for (int id = 1; id <= 2; id++) {
        cluster_expect(cluster, id, REMOVED);
        redisContext *context = serving_connect(cluster, id);
        redisReply *reply = redisCommand(context, "GET began"); /* NULL: the node was just closing all connections */
        cr_assert(reply == NULL || is_clusterdown(answer_text(reply)));
        freeReplyObject(reply);
        redisFree(context);
    }
    assert_members(cluster, 3, "3");
    cr_assert_eq(cluster->leader_term, term);
    cluster_free(cluster);
}

/* ---- Addresses ---- */

/* Changes only what later configs say. */
static void swap_addresses(struct cluster *cluster, int id, int other_id)
{
    struct cluster_node *node = cluster_node(cluster, id), *other = cluster_node(cluster, other_id);
    int port = node->port, client_port = node->client_port;
    node->port = other->port;
    node->client_port = other->client_port;
    other->port = port;
    other->client_port = client_port;
}

/* Waits until the three first nodes serve clients, and until node 1 knows their addresses. */
static void await_addresses(struct cluster *cluster)
{
    for (int id = 1; id <= 3; id++) {
        const struct cluster_node *node = cluster_node(cluster, id);
        await_answer(cluster, 1, "INFO raft", "id=%d,peer=127.0.0.1:%d,client=127.0.0.1:%d,connected=1", id, node->port,
                     node->client_port);
        assert_answer_of(cluster, id, "\"1\"", "GET began");
    }
}

Test(members, all_move_to_new_addresses_at_once_and_keep_their_roles)
{
    struct cluster *cluster = found(2);
    add_learner(cluster, 3);
    for (int id = 1; id <= 3; id++) {
        cluster_kill(cluster, id);
        swap_addresses(cluster, id, id + 3);
    }
    cluster_write_configs(cluster, SETTINGS);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    await_addresses(cluster);
    assert_members(cluster, 3, "123L");
    cluster_free(cluster);
}

/* Node 1 keeps running, with the old addresses in its config. */
Test(members, that_swap_their_addresses_are_not_taken_for_each_other)
{
    struct cluster *cluster = found(3);
    cluster_kill(cluster, 2);
    cluster_kill(cluster, 3);
    swap_addresses(cluster, 2, 3);
    cluster_write_configs(cluster, SETTINGS);
    cluster_start_node(cluster, 2, NULL);
    cluster_expect(cluster, 2, "it wants to reach member 3, but this is member 2");
    await_answer(cluster, 1, "SET a 1", "OK"); /* node 1 must find node 2 without node 3 */
    cluster_start_node(cluster, 3, NULL);
    cluster_settle(cluster);
    await_addresses(cluster);
    cluster_free(cluster);
}

/* At the old address, a socket takes connections and never answers. */
Test(members, are_reached_when_their_name_gets_a_new_address)
{
    struct cluster *cluster = serving_new(2, STEADY);
    struct sockaddr_in old = {.sin_family = AF_INET,
                              .sin_port = htons((uint16_t)cluster_node(cluster, 2)->port),
                              .sin_addr.s_addr = inet_addr("127.0.0.2")};
    int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert(bind(silent, (struct sockaddr *)&old, sizeof old) == 0 && listen(silent, 1) == 0);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "old_names");
    bad_machine_arm(&bad);
    cluster_node(cluster, 2)->host = "localhost";
    cluster_write_configs(cluster, STEADY);
    cluster_start_node(cluster, 1, bad.environment);
    cluster_start_node(cluster, 2, NULL);
    cluster_expect(cluster, 1, "Can't reach 2");
    bad_machine_disarm(&bad);
    cluster_settle(cluster);
    assert_answer_of(cluster, 2, "OK", "SET a 1");
    close(silent);
    cluster_free(cluster);
}
