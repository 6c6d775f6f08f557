/* Tests of blocking commands with real processes. The simulator checks their promise under all kinds of faults. */
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "check.h"
#include "cluster/lib/serving.h"

/* No client is sent away, even if votes are split or a disk is slow. */
#define PATIENT STEADY ",\"client_timeout_ms\":60000"

/* Waits until a node has this many blocked clients, and until their commands are in the log. */
static void await_blocked(redisContext *control, int count)
{
    char line[40];
    snprintf(line, sizeof line, "blocked_clients:%d", count);
    for (int64_t until_us = clock_now_us() + PROCESS_WAIT_MS * 1000;
         !strstr(serving_ask(control, "INFO clients"), line);)
        cr_assert_lt(clock_now_us(), until_us, "no %s", line);
    assert_answer(control, "OK", "SET string 1");
}

static redisContext *send_to(struct cluster *cluster, int id, const char *command)
{
    redisContext *client = serving_connect(cluster, id);
    redisAppendCommand(client, command);
    serving_flush(client);
    return client;
}

static void assert_gets(redisContext *client, const char *answer)
{
    cr_assert_str_eq(serving_take(client), answer);
    redisFree(client);
}

Test(blocking, each_kind_of_command_is_woken_by_whatever_fills_or_ends_its_key)
{
    static const struct {
        const char *before, *blocks, *wakes, *answer;
    } CASES[] = {
        {"PING", "BRPOP x q 0", "RPUSH q a b", "[\"q\", \"b\"]"},
        {"RPUSH r a b c", "BLMPOP 0 1 q LEFT COUNT 2", "RENAME r q", "[\"q\", [\"a\", \"b\"]]"},
        {"PING", "BLMOVE q r LEFT LEFT 0", "EVAL redis.call('lpush','q','a') 0", "\"a\""},
        {"PING", "BRPOPLPUSH q string 0", "RPUSH q a",
         "-WRONGTYPE Operation against a key holding the wrong kind of value"},
        {"PING", "BZPOPMAX q 0", "ZADD q 1 a 2 b", "[\"q\", \"b\", \"2\"]"},
        {"SADD r a", "BZMPOP 0 1 q MIN", "ZUNIONSTORE q 1 r", "[\"q\", [[\"a\", \"1\"]]]"},
        {"XADD q 1 f a", "XREAD BLOCK 0 STREAMS q $", "XADD q 2 f b", "[[\"q\", [[\"2-0\", [\"f\", \"b\"]]]]]"},
        {"XGROUP CREATE q g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS q >", "XADD q 1 f a",
         "[[\"q\", [[\"1-0\", [\"f\", \"a\"]]]]]"},
    };
    struct cluster *cluster = serving_start(3, PATIENT);
    int follower = cluster_settle(cluster) % 3 + 1;
    redisContext *control = serving_connect(cluster, follower);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        assert_answer(control, "OK", "FLUSHALL");
        freeReplyObject(redisCommand(control, CASES[i].before));
        redisContext *client = send_to(cluster, follower, CASES[i].blocks);
        await_blocked(control, 1);
        freeReplyObject(redisCommand(control, CASES[i].wakes));
        assert_gets(client, CASES[i].answer);
    }
    redisContext *reader = send_to(cluster, follower, "XREADGROUP GROUP g c BLOCK 0 STREAMS q >");
    await_blocked(control, 1);
    assert_answer(control, "OK", "FLUSHALL");
    const char *error = serving_take(reader); /* the second one, if the waiter has lapsed on a slow machine */
    cr_assert(strstr(error, "-NOGROUP") == error, "%s", error);
    assert_answer(reader, "nil", "BLPOP q 0.001");
    assert_answer(reader, "OK", "MULTI");
    assert_answer(reader, "QUEUED", "BLPOP q 0");
    assert_answer(reader, "[nil]", "EXEC");
    redisFree(reader);
    redisFree(control);
    cluster_free(cluster);
}

Test(blocking, a_blocked_client_that_is_killed_or_stops_sending_is_closed_without_a_reply)
{
    struct cluster *cluster = serving_start(3, PATIENT);
    int follower = cluster_settle(cluster) % 3 + 1;
    redisContext *control = serving_connect(cluster, follower);
    for (int is_killed = 0; is_killed <= 1; is_killed++) {
        redisContext *client = send_to(cluster, follower, "BLPOP q 0");
        char byte;
        await_blocked(control, 1);
        if (is_killed)
            assert_answer(control, "1", "CLIENT KILL TYPE normal");
        else
            cr_assert_eq(shutdown(client->fd, SHUT_WR), 0);
        cr_assert_eq(recv(client->fd, &byte, 1, 0), 0);
        assert_answer(control, "PONG", "PING");
        redisFree(client);
    }
    redisFree(control);
    cluster_free(cluster);
}

Test(blocking, a_client_that_stops_sending_gets_its_replies_until_a_command_has_to_wait)
{
    static const char *const CASES[][2] = {
        {"BLPOP q 0\r\n", "*2\r\n$1\r\nq\r\n$1\r\na\r\n"},
        {"BLMOVE q r LEFT LEFT 0\r\nINCR n\r\nBLPOP q 0\r\nINCR n\r\n", "$1\r\nb\r\n:1\r\n"},
        {"XREAD STREAMS block 0\r\nINCR n\r\n", "*-1\r\n:2\r\n"}};
    struct cluster *cluster = serving_start(3, PATIENT);
    int follower = cluster_settle(cluster) % 3 + 1;
    redisContext *control = serving_connect(cluster, follower);
    assert_answer(control, "2", "RPUSH q a b");
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        redisContext *client = serving_connect(cluster, follower);
        char replies[100] = "";
        cr_assert_gt(send(client->fd, CASES[i][0], strlen(CASES[i][0]), 0), 0);
        cr_assert_eq(shutdown(client->fd, SHUT_WR), 0);
        cr_assert_geq(recv(client->fd, replies, sizeof replies - 1, MSG_WAITALL), 0);
        cr_assert_str_eq(replies, CASES[i][1]);
        redisFree(client);
    }
    redisFree(control);
    cluster_free(cluster);
}

/* The first client in line hangs up behind a request that its node has not read, and the second one's node dies. */
Test(blocking, an_element_passes_clients_that_are_gone_and_reaches_one_that_has_waited_through_a_failover)
{
    struct cluster *cluster = serving_start(3, PATIENT);
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    redisContext *control = serving_connect(cluster, follower), *at_leader = serving_connect(cluster, leader);
    redisContext *leaves = send_to(cluster, follower, "BZPOPMIN q 0");
    await_blocked(control, 1);
    redisContext *dies = send_to(cluster, leader, "BZPOPMIN q 0");
    await_blocked(at_leader, 1);
    redisContext *stays = send_to(cluster, follower, "BZPOPMIN q 0");
    await_blocked(control, 2);
    redisAppendCommand(leaves, "PING");
    serving_flush(leaves);
    redisFree(leaves);
    await_blocked(control, 1);
    cluster_kill(cluster, leader);
    cluster_settle(cluster);
    assert_answer(control, "1", "ZADD q 0.5 job");
    assert_gets(stays, "[\"q\", \"job\", \"0.5\"]");
    assert_answer(control, "0", "EXISTS q");
    redisFree(dies);
    redisFree(at_leader);
    redisFree(control);
    cluster_free(cluster);
}

static bool third_takes_the_lead(struct cluster *cluster, void *context)
{
    (void)context;
    return strcmp(serving_ask_node(cluster, 1, "RAFT TRANSFER 3"), "OK") == 0 && cluster_settle(cluster) == 3;
}

/* Asks the port itself, because the line in the log comes a moment before it opens. */
static bool accepts_clients(struct cluster *cluster, void *id)
{
    redisContext *client = redisConnect("127.0.0.1", cluster_node(cluster, *(int *)id)->client_port);
    bool accepts = client != NULL && client->err == 0;
    redisFree(client);
    return accepts;
}

Test(blocking, a_leader_without_a_port_for_clients_takes_an_element_back_from_a_dead_node)
{
    struct cluster *cluster = serving_new(3, NULL);
    close(cluster_node(cluster, 3)->client_port_holder);
    cluster_node(cluster, 3)->client_port = 0;
    cluster_write_configs(cluster, PATIENT ",\"refuse_without_leader\":true");
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    cluster_expect(cluster, 1, "Accepting clients");
    cluster_expect(cluster, 2, "Accepting clients");
    cluster_wait(cluster, "an open port", accepts_clients, &(int){1});
    cluster_wait(cluster, "node 3 to take the lead", third_takes_the_lead, NULL);
    for (int id = 1; id <= 2; id++)
        cluster_wait(cluster, "an open port", accepts_clients, &id);
    redisContext *control = serving_connect(cluster, 1), *at_second = serving_connect(cluster, 2);
    redisContext *dies = send_to(cluster, 2, "BLPOP q 0");
    await_blocked(at_second, 1);
    cluster_kill(cluster, 2);
    assert_answer(control, "1", "RPUSH q job");
    assert_answer(control, "[\"q\", \"job\"]", "BLPOP q 0");
    cr_assert_eq(cluster_settle(cluster), 3);
    cluster_stop(cluster, 3);
    cluster_assert_never(cluster, 3, "Clients connect");
    cluster_assert_never(cluster, 3, " clients");
    redisFree(dies);
    redisFree(at_second);
    redisFree(control);
    cluster_free(cluster);
}
