/* Tests of scripts with real processes: through changes of the leader, in pipelines, and when they do not end. */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

#define CLIENTS 200
#define ROUNDS  18
#define COUNT   "local n = (redis.call('get', 'n') or 0) + 1 redis.call('set', 'n', n) return n"
#define ENDLESS "redis.call('set', 'trace', 1) redis.log(redis.LOG_WARNING, 'I\\nloop') while true do end"

/* As long as PROCESS_WAIT_MS is with a sanitizer, whose realloc(3) copies a growing buffer at each step. */
#define PATIENT STEADY ",\"script_timeout_ms\":150000,\"machine_stall_ms\":60000,\"client_timeout_ms\":150000"

static void load_counter(struct cluster *cluster, char sha[41])
{
    const char *answer = serving_ask_node(cluster, 1, "SCRIPT LOAD %s", COUNT);
    cr_assert_eq(sscanf(answer, "\"%40[0-9a-f]\"", sha), 1, "%s", answer);
}

struct tally {
    bool seen[CLIENTS * ROUNDS + 1];
    long counted, uncertain;
};

static void take_count(redisContext *client, struct tally *tally)
{
    void *reply = NULL;
    if (redisGetReply(client, &reply) != REDIS_OK || is_uncertain(answer_text(reply))) {
        tally->uncertain++;
    } else if (!is_clusterdown(answer_text(reply))) {
        long n = strtol(answer_text(reply), NULL, 10);
        cr_assert(n > 0 && n <= CLIENTS * ROUNDS && !tally->seen[n], "%s", answer_text(reply));
        tally->seen[n] = true;
        tally->counted++;
    }
    freeReplyObject(reply);
    redisFree(client);
}

/* Every tenth client uses INCR, so that trials conflict. Restarted nodes know the script only from their snapshots. */
Test(scripts, count_exactly_for_200_clients_while_leaders_die, IS_SLOW)
{
    static struct tally tally;
    char sha[41];
    redisContext *clients[CLIENTS];
    struct cluster *cluster = serving_start(3, STEADY);
    load_counter(cluster, sha);
    for (int id = 1; id <= 3; id++)
        assert_answer_of(cluster, id, "OK", "SAVE");
    for (int round = 0; round < ROUNDS; round++) {
        int leader = cluster_settle(cluster);
        for (int i = 0; i < CLIENTS; i++)
            clients[i] = serving_connect(cluster, i % 3 + 1);
        for (int i = 0; i < CLIENTS; i++) {
            redisAppendCommand(clients[i], i % 10 == 0 ? "INCR n" : "EVALSHA %s 0", sha);
            serving_flush(clients[i]);
        }
        if (round % 6 == 2) {
            cluster_kill(cluster, leader);
            cluster_start_node(cluster, leader, NULL);
        }
        for (int i = 0; i < CLIENTS; i++)
            take_count(clients[i], &tally);
    }
    long n = serving_number(cluster, 1, "n");
    cr_assert(tally.counted > CLIENTS && n >= tally.counted && n <= tally.counted + tally.uncertain, "%ld", n);
    cluster_free(cluster);
}

Test(scripts, keep_their_place_in_pipelines_and_transactions)
{
    char sha[41];
    struct cluster *cluster = serving_start(3, STEADY);
    load_counter(cluster, sha);
    for (int id = 1; id <= 3; id++) {
        redisContext *client = serving_connect(cluster, id);
        assert_answer(client, "OK", "SET n 0");
        assert_answer(client, "OK", "SCRIPT FLUSH");
        redisAppendCommand(client, "SCRIPT LOAD %s", COUNT);
        for (int i = 1; i <= 100; i++)
            redisAppendCommand(client, i % 7 > 4 ? "INCR n" : "EVALSHA %s 0", sha);
        redisAppendCommand(client, "GET n");
        serving_take(client);
        for (int i = 1; i <= 100; i++)
            cr_assert_eq(strtol(serving_take(client), NULL, 10), i);
        cr_assert_str_eq(serving_take(client), "\"100\"");
        for (int disturbed = 0; disturbed < 2; disturbed++) {
            assert_answer(client, "OK", "WATCH w");
            assert_answer_of(cluster, 1, "OK", "SET %s 1", disturbed ? "w" : "other");
            assert_answer(client, "OK", "MULTI");
            assert_answer(client, "QUEUED", "INCR n");
            assert_answer(client, "QUEUED", "EVALSHA %s 0", sha);
            assert_answer(client, "QUEUED", "PING");
            assert_answer(client, disturbed ? "nil" : "[101, 102, PONG]", "EXEC");
        }
        redisFree(client);
    }
    cluster_free(cluster);
}

static void begin_endless(struct cluster *cluster, redisContext *client)
{
    redisAppendCommand(client, "EVAL %s 0", ENDLESS);
    serving_flush(client);
    cluster_expect(cluster, cluster->leader, "text=\"I loop\"");
}

Test(scripts, functions_survive_a_restart_of_all_and_can_be_killed)
{
    const char *library = "#!lua name=l\nredis.register_function('count', function() " COUNT " end) "
                          "redis.register_function('endless', function() " ENDLESS " end)";
    struct cluster *cluster = serving_start(3, STEADY);
    cluster_settle(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    assert_answer_of(cluster, 1, "\"l\"", "FUNCTION LOAD %s", library);
    assert_answer_of(cluster, 2, "1", "FCALL count 0");
    for (int id = 1; id <= 3; id++)
        assert_answer_of(cluster, id, "OK", "SAVE");
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    redisContext *client = serving_connect(cluster, follower);
    assert_answer(client, "2", "FCALL count 0");
    /* A node that has just started needs an answer of the leader first, and that would wait behind the function. */
    assert_answer_of(cluster, follower % 3 + 1, "3", "FCALL count 0");
    redisAppendCommand(client, "FCALL ENDLESS 1 k v");
    serving_flush(client);
    cluster_expect(cluster, leader, "text=\"I loop\"");
    const char *running = "[\"running_script\", [\"name\", \"endless\", \"command\", [\"fcall\", \"ENDLESS\", \"1\", "
                          "\"k\", \"v\"], \"duration_ms\", ";
    const char *engines = "\"engines\", [\"LUA\", [\"libraries_count\", 1, \"functions_count\", 2]]]";
    for (long duration_ms = 0; duration_ms < 2;) {
        const char *stats = serving_ask_node(cluster, follower % 3 + 1, "FUNCTION STATS");
        cr_assert(strncmp(stats, running, strlen(running)) == 0 && strstr(stats, engines) != NULL, "%s", stats);
        duration_ms = strtol(stats + strlen(running), NULL, 10);
        cr_assert_lt(duration_ms, 60000);
    }
    assert_answer_of(cluster, follower % 3 + 1, "OK", "FUNCTION KILL");
    cr_assert_not_null(strstr(serving_take(client), "-ERR Script killed by user"));
    assert_answer(client, "0", "EXISTS trace");
    const char *stats = serving_ask(client, "FUNCTION STATS");
    cr_assert(strstr(stats, "[\"running_script\", nil, ") == stats && strstr(stats, engines) != NULL, "%s", stats);
    redisFree(client);
    cluster_free(cluster);
}

Test(scripts, may_change_more_than_an_entry_holds, IS_SLOW)
{
    const char *fill = "for i = 1, ARGV[1] do redis.call('RPUSH', 'jobs', string.rep('j', 10000)) end return 0";
    struct cluster *cluster = serving_start(3, PATIENT ",\"max_entry_bytes\":1048576,\"max_memory_bytes\":67108864");
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    redisContext *client = serving_connect(cluster, follower);
    redisSetTimeout(client, (struct timeval){.tv_sec = 150}); /* as the node waits */
    const char *refusal = serving_ask(client, "EVAL %s 0 1700", fill);
    cr_assert_not_null(strstr(refusal, "too large"), "%s", refusal);
    cr_assert_str_eq(serving_ask(client, "EVAL %s 0 1500", fill), "0");
    redisFree(client);
    cr_assert_eq(cluster_settle(cluster), leader);
    cluster_stop(cluster, leader);
    cluster_settle(cluster);
    assert_answer_of(cluster, follower, "1500", "LLEN jobs");
    cluster_free(cluster);
}

Test(scripts, that_are_endless_time_out_and_delay_no_heartbeat, IS_SLOW)
{
    struct cluster *cluster = serving_start(3, STEADY);
    int leader = cluster_settle(cluster);
    redisContext *client = serving_connect(cluster, leader % 3 + 1);
    begin_endless(cluster, client);
    cr_assert_str_eq(serving_take(client), "-ERR the script took too long, and was undone; script_timeout_ms is 5000");
    assert_answer(client, "0", "EXISTS trace");
    cr_assert_eq(cluster_settle(cluster), leader);
    redisFree(client);
    cluster_free(cluster);
}

Test(scripts, that_are_endless_let_a_leader_stop_and_are_killed_from_any_node)
{
    struct cluster *cluster = serving_start(3, PATIENT);
    int leader = cluster_settle(cluster);
    redisContext *client = serving_connect(cluster, leader % 3 + 1);
    for (int id = 1; id <= 3; id++) {
        assert_answer_of(cluster, id, "-NOTBUSY No scripts in execution right now.", "SCRIPT KILL");
        begin_endless(cluster, client);
        assert_answer_of(cluster, id, "OK", "SCRIPT KILL");
        cr_assert_not_null(strstr(serving_take(client), "-ERR Script killed by user"));
        cluster_expect(cluster, leader, "Stopped a script ");
    }
    assert_answer(client, "0", "EXISTS trace");
    begin_endless(cluster, client);
    cluster_stop(cluster, leader);
    redisFree(client);
    cluster_free(cluster);
}
