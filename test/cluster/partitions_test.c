/* Tests with partial partitions: a follower that is cut off, two nodes that do not reach each other but a third one,
 * and leaders with links in only one direction. */
#include "check.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"

#include <stdlib.h>
#include <string.h>

TestSuite(partitions, IS_TIMED);

static struct proxy *proxy;

static struct cluster *open(int count)
{
    struct cluster *cluster = serving_new(count, TOLERANT);
    proxy = proxy_start(cluster, TOLERANT);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    int leader = cluster_settle(cluster);
    assert_answer_of(cluster, leader, "1", "INCR n");
    return cluster;
}

static void end(struct cluster *cluster)
{
    cluster_free(cluster);
    proxy_stop(proxy);
}

/* etcd 14893. */
Test(partitions, a_follower_that_was_alone_for_many_timeouts_comes_back_and_deposes_nobody)
{
    struct cluster *cluster = open(3);
    int leader = cluster->leader, alone = leader % 3 + 1;
    uint64_t term = cluster->leader_term;
    proxy_isolate(proxy, alone, true);
    for (int i = 0; i < 3; i++)
        cluster_expect(cluster, alone, EVENT_STILL_NO_LEADER); /* logged once per second after three failed rounds */
    assert_answer_of(cluster, leader, "2", "INCR n");
    proxy_isolate(proxy, alone, false);
    cr_assert_eq(cluster_settle(cluster), leader);
    cr_assert_eq(cluster->leader_term, term);
    assert_answer_of(cluster, alone, "3", "INCR n");
    end(cluster);
}

/* Cloudflare, "A Byzantine failure in the real world" (2020). */
Test(partitions, writes_go_on_while_the_leader_and_a_follower_do_not_see_each_other)
{
    struct cluster *cluster = open(3);
    int leader = cluster->leader, follower = leader % 3 + 1, bridge = follower % 3 + 1;
    uint64_t term = cluster->leader_term;
    char value[24];
    long n = 1;
    proxy_cut(proxy, leader, follower);
    for (int i = 0; i < 3; i++) {
        cluster_expect(cluster, follower, EVENT_STILL_NO_LEADER);
        snprintf(value, sizeof value, "%ld", ++n);
        assert_answer_of(cluster, leader, value, "INCR n");
        snprintf(value, sizeof value, "%ld", ++n);
        assert_answer_of(cluster, bridge, value, "INCR n");
    }
    cr_assert_eq(cluster->leader_term, term);
    proxy_mend(proxy, leader, follower);
    cr_assert_eq(cluster_settle(cluster), leader);
    cr_assert_eq(cluster->leader_term, term);
    cr_assert_eq(serving_number(cluster, follower, "n"), n);
    end(cluster);
}

/* The leader is cut off in one direction. Its clients must get correct answers. Another node must lead, and stay the
 * leader when the old one is back. */
static void expect_replaced(struct cluster *cluster, const char *cut)
{
    int old = cluster->leader, other = old % 3 + 1;
    uint64_t term = cluster->leader_term;
    redisContext *client = serving_connect_as_tool(cluster, old);
    assert_answer(client, "2", "INCR n");
    proxy_order(proxy, cut, old);
    redisAppendCommand(client, "INCR n");
    serving_flush(client);
    cr_assert_neq(cluster_later_leader(cluster, term), old);
    cluster_expect(cluster, old, EVENT_LEADER_TO_FOLLOWER);
    char answer[200];
    snprintf(answer, sizeof answer, "%s", serving_take(client));
    cr_assert(is_clusterdown(answer) || is_uncertain(answer), "INCR was answered %s", answer);
    bool uncertain = is_uncertain(answer);
    long n = atol(serving_ask_node(cluster, other, "INCR n"));
    cr_assert(n == 3 || (n == 4 && uncertain), "%ld, after %s", n, answer);
    proxy_order(proxy, "heal all all");
    term = cluster->leader_term;
    int next = cluster_settle(cluster);
    cr_assert_neq(next, old);
    cr_assert_eq(cluster->leader_term, term);
    snprintf(answer, sizeof answer, "%s", serving_ask(client, "INCR n"));
    /* The first INCR may have been forwarded to the next leader, and have waited on the link that was cut. */
    bool came_late = n == 3 && uncertain && atol(answer) == 5;
    cr_assert(atol(answer) == n + 1 || came_late, "INCR was answered %s after %ld", answer, n);
    redisFree(client);
}

Test(partitions, a_leader_that_hears_nobody_and_is_heard_by_all_is_replaced_and_its_clients_are_answered)
{
    struct cluster *cluster = open(3);
    expect_replaced(cluster, "cut all %d oneway");
    end(cluster);
}

Test(partitions, a_leader_that_hears_all_and_is_heard_by_nobody_is_replaced_and_its_clients_are_answered)
{
    struct cluster *cluster = open(3);
    expect_replaced(cluster, "cut %d all oneway");
    end(cluster);
}
