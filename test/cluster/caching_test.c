/* Tests with the client-side cache of node-redis (clients/cache.js). Its entries never expire, so a client that hears
 * no invalidation keeps its old value until the test's deadline. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

static void start_clients(struct process *clients, struct cluster *cluster, const char *library)
{
    char ports[3][8];
    for (int id = 1; id <= 3; id++)
        snprintf(ports[id - 1], sizeof ports[0], "%d", cluster_node(cluster, id)->client_port);
    process_start(
        clients, library,
        (const char *[]){"node", "test/cluster/clients/cache.js", library, ports[0], ports[1], ports[2], NULL}, NULL);
}

/* Waits until the clients of all running nodes have this value in their caches. */
static void await_cached(struct process *clients, struct cluster *cluster, const char *value)
{
    for (int id = 1; id <= 3; id++) {
        char line[40];
        if (cluster_node(cluster, id)->process.pid == 0)
            continue;
        snprintf(line, sizeof line, "%d color %s\n", id, value);
        process_write(clients, line);
        line[strlen(line) - 1] = '\0';
        process_expect(clients, line);
    }
}

static void cache_through_a_failover(const char *library)
{
    char path[CLUSTER_PATH_MAX];
    snprintf(path, sizeof path, "%s/node_modules/%s", getenv("CLIENTS") != NULL ? getenv("CLIENTS") : "", library);
    if (access(path, F_OK) != 0)
        cr_skip_test("skipped: %s is not installed (make test-cluster gets it with npm)", library);
    struct cluster *cluster = serving_start(3, STEADY);
    struct process clients = {0};
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    int old = cluster_settle(cluster);
    start_clients(&clients, cluster, library);
    await_cached(&clients, cluster, "nil");
    assert_answer_of(cluster, old % 3 + 1, "OK", "SET color red");
    await_cached(&clients, cluster, "red");

    cluster_kill(cluster, old);
    int leader = cluster_settle(cluster);
    assert_answer_of(cluster, leader, "OK", "SET color green");
    await_cached(&clients, cluster, "green");
    cluster_start_node(cluster, old, NULL);
    cluster_settle(cluster);
    await_cached(&clients, cluster, "green");

    assert_answer_of(cluster, leader, "OK", "EVAL %s 0", "return redis.call('SET', 'color', 'blue')");
    await_cached(&clients, cluster, "blue");
    assert_answer_of(cluster, leader, "1", "PEXPIRE color 50");
    await_cached(&clients, cluster, "nil");
    assert_answer_of(cluster, old, "OK", "SET color white");
    await_cached(&clients, cluster, "white");
    assert_answer_of(cluster, leader, "OK", "FLUSHALL");
    await_cached(&clients, cluster, "nil");
    process_close_input(&clients);
    cr_assert_eq(process_await_end(&clients), 0);
    process_fini(&clients);
    cluster_free(cluster);
}

/* Version 2 of the protocol sends invalidations as messages, to a second connection. */
Test(caching, a_client_of_a_follower_hears_of_a_change_that_follows_a_failover)
{
    struct cluster *cluster = serving_start_upgraded(3, STEADY);
    int old = cluster_settle(cluster), follower = old % 3 + 1;
    redisContext *listener = serving_connect(cluster, follower), *reader = serving_connect(cluster, follower);
    long id = strtol(serving_ask(listener, "CLIENT ID"), NULL, 10);
    assert_answer(listener, "[\"subscribe\", \"__redis__:invalidate\", 1]", "SUBSCRIBE __redis__:invalidate");
    assert_answer(reader, "OK", "CLIENT TRACKING ON REDIRECT %ld", id);
    assert_answer(reader, "nil", "GET color");
    cluster_kill(cluster, old);
    assert_answer_of(cluster, follower % 3 + 1, "OK", "SET color red");
    cr_assert_str_eq(serving_take(listener), "[\"message\", \"__redis__:invalidate\", [\"color\"]]");
    redisFree(reader);
    redisFree(listener);
    cluster_free(cluster);
}

Test(caching, the_cache_of_node_redis_5_follows_all_changes_through_a_failover, NEEDS("npm"))
{
    cache_through_a_failover("redis-5");
}

Test(caching, the_cache_of_node_redis_6_follows_all_changes_through_a_failover, NEEDS("npm"))
{
    cache_through_a_failover("redis-6");
}
