/* Tests with faults of links that must not cause an election: bridges, rings, delays, stalls and broken connections.
 * The death of a leader must cause one, also through a relay. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <poll.h>

#include "check.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"

/* Starts nodes that are connected through a relay, and waits until all follow one leader. */
static struct cluster *start_linked_with(int count, const char *settings, struct proxy **proxy)
{
    struct cluster *cluster = serving_new(count, settings);
    *proxy = proxy_start(cluster, settings);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    return cluster;
}

static struct cluster *start_linked(int count, struct proxy **proxy)
{
    return start_linked_with(count, marks_test_is_quick() ? STEADY : TOLERANT, proxy); /* the others count timeouts */
}

/* Returns the id that is n steps after id. After the last node comes the first one. */
static int other(const struct cluster *cluster, int id, int n)
{
    return (id - 1 + n) % cluster->count + 1;
}

/* Checks that all nodes still follow this leader, and that each node takes commands. */
static void assert_unmoved(struct cluster *cluster, int leader, uint64_t term)
{
    cr_assert_eq(cluster_settle(cluster), leader);
    for (int id = 1; id <= cluster->count; id++)
        assert_answer_of(cluster, id, "OK", "SET by %d", id);
    cr_assert_eq(cluster->leader, leader);
    cr_assert_eq(cluster->leader_term, term);
}

static void end(struct cluster *cluster, struct proxy *proxy)
{
    cluster_free(cluster);
    proxy_stop(proxy);
}

Test(links, the_death_of_a_leader_is_noticed_at_once_through_a_relay_too)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(3, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    cluster_kill(cluster, leader);
    cluster_expect(cluster, other(cluster, leader, 1), EVENT_LEADER_CLOSED, leader);
    cluster_expect(cluster, other(cluster, leader, 2), EVENT_LEADER_CLOSED, leader);
    cluster_later_leader(cluster, term);
    end(cluster, proxy);
}

/* Two pairs of nodes do not reach each other. A fifth node reaches all. The pair without the leader would have a
 * majority together with the fifth node. */
Test(links, a_leader_on_one_side_of_a_bridge_stays, IS_TIMED)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(5, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    int mate = other(cluster, leader, 1), far = other(cluster, leader, 3), farther = other(cluster, leader, 4);
    proxy_cut(proxy, leader, far);
    proxy_cut(proxy, leader, farther);
    proxy_cut(proxy, mate, far);
    proxy_cut(proxy, mate, farther);
    cluster_expect(cluster, far, EVENT_STILL_NO_LEADER);
    cluster_expect(cluster, farther, EVENT_STILL_NO_LEADER);
    assert_answer_of(cluster, mate, "OK", "SET bridge 1");
    cr_assert_eq(cluster->leader_term, term);
    proxy_order(proxy, "heal");
    assert_unmoved(cluster, leader, term);
    end(cluster, proxy);
}

/* Each node reaches only its two neighbours. So the leader has a majority of three. */
Test(links, in_a_ring_of_five_the_leader_stays, IS_TIMED)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(5, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    for (int id = 1; id <= 5; id++)
        proxy_cut(proxy, id, other(cluster, id, 2));
    cluster_expect(cluster, other(cluster, leader, 2), EVENT_STILL_NO_LEADER);
    cluster_expect(cluster, other(cluster, leader, 3), EVENT_STILL_NO_LEADER);
    assert_answer_of(cluster, other(cluster, leader, 1), "OK", "SET ring 1");
    cr_assert_eq(cluster->leader_term, term);
    proxy_order(proxy, "heal");
    assert_unmoved(cluster, leader, term);
    end(cluster, proxy);
}

Test(links, delays_below_the_timeouts_slow_commands_and_depose_nobody, IS_TIMED)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(3, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    proxy_order(proxy, "delay all all 40 40");
    for (int i = 0; i < 5; i++) {
        int64_t began_ms = process_now_ms();
        assert_answer_of(cluster, other(cluster, leader, 1), "OK", "SET slow %d", i);
        /* To the leader and back. The follower may then commit by itself (raft/vouch.h). */
        cr_assert_geq(process_now_ms(), began_ms + 2 * 40 - 1);
    }
    proxy_order(proxy, "heal");
    assert_unmoved(cluster, leader, term);
    end(cluster, proxy);
}

Test(links, a_follower_whose_connections_stall_follows_again_and_deposes_nobody, IS_TIMED)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(3, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    int follower = other(cluster, leader, 1);
    proxy_order(proxy, "stall %d %d", leader, follower);
    cluster_expect(cluster, follower, EVENT_STILL_NO_LEADER);
    proxy_order(proxy, "unstall %d %d", leader, follower);
    assert_unmoved(cluster, leader, term);
    end(cluster, proxy);
}

Test(links, a_connection_that_breaks_while_both_ends_live_costs_no_election)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(3, &proxy);
    int leader = cluster->leader;
    uint64_t term = cluster->leader_term;
    for (int n = 1; n <= 2; n++) {
        int follower = other(cluster, leader, n);
        proxy_order(proxy, "break %d %d", leader, follower);
        cluster_expect(cluster, follower, EVENT_LEADER_CLOSED, leader);
        cluster_expect(cluster, leader, EVENT_LOST_CONNECTION " %d", follower);
        cluster_expect(cluster, leader, EVENT_CONNECTED " %d", follower);
        assert_unmoved(cluster, leader, term);
    }
    end(cluster, proxy);
}

/* Both followers lose their connection to the leader at once, so the leader may change. */
Test(links, connections_that_break_again_and_again_lose_and_double_nothing)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked(3, &proxy);
    long done = 0, unsure = 0; /* unsure: it will never be known whether these were executed */
    for (int i = 0; i < 12; i++) {
        proxy_order(proxy, "break all all");
        redisContext *context = serving_connect_as_tool(cluster, 1 + i % 3);
        const char *answer = serving_ask(context, "INCR count");
        redisFree(context);
        done += answer[0] != '-';
        unsure += is_uncertain(answer);
        cr_assert(answer[0] != '-' || is_uncertain(answer) || is_clusterdown(answer), "INCR was answered %s", answer);
        cr_assert(answer[0] == '-' || (atol(answer) >= done && atol(answer) <= done + unsure), "%s is not %ld to %ld",
                  answer, done, done + unsure);
    }
    long count = serving_number(cluster, cluster_settle(cluster), "count");
    cr_assert_gt(done, 0);
    cr_assert(count >= done && count <= done + unsure, "%ld is not %ld to %ld", count, done, done + unsure);
    end(cluster, proxy);
}

static bool has_answer(const redisContext *context)
{
    struct pollfd answer = {.fd = context->fd, .events = POLLIN};
    return poll(&answer, 1, 0) > 0;
}

/* With the thread sanitizer, a busy machine needs a second just to copy 6 MB, and gives no sign of life meanwhile. So
 * the values are smaller there, and the link is slower by as much. */
#ifdef CHECK_PLAIN_RUNNER
#define SLOW_BYTES 500000 /* in a second */
#else
#define SLOW_BYTES 4000000
#endif
#define LARGE_BYTES (5 * SLOW_BYTES)

/* A value needs five seconds, over a link that also carries entries. Without a sign of life, clients wait for one. */
Test(links, a_large_value_on_a_slow_link_arrives_and_delays_no_entry, IS_SLOW)
{
    struct proxy *proxy;
    struct cluster *cluster = start_linked_with(
        3, TOLERANT ",\"client_timeout_ms\":1000,\"max_entry_bytes\":8000000,\"max_request_bytes\":7000000", &proxy);
    int leader = cluster->leader, follower = other(cluster, leader, 1);
    uint64_t term = cluster->leader_term;
    redisContext *reader = serving_connect(cluster, follower), *writer = serving_connect(cluster, leader);
    char size[20];
    snprintf(size, sizeof size, "%d", LARGE_BYTES);
    assert_answer(writer, size, "SETRANGE large %d x", LARGE_BYTES - 1);
    assert_answer(writer, "2", "WAIT 2 0");
    proxy_order(proxy, "slow %d %d %d", leader, follower, SLOW_BYTES);
    redisAppendCommand(reader, "SET small 0"); /* so that the leader answers the query */
    redisAppendCommand(reader, "GET large");
    cr_assert_str_eq(serving_take(reader), "OK");
    int writes = 0;
    for (; !has_answer(reader); writes++) {
        assert_answer(writer, "OK", "SET small %d", writes);
        assert_answer(writer, "2", "WAIT 2 0"); /* the slow follower has the entry, too */
    }
    cr_assert_gt(writes, 10, "only %d entries went past the value", writes);
    redisReply *reply;
    cr_assert_eq(redisGetReply(reader, (void **)&reply), REDIS_OK);
    cr_assert_eq(reply->type, REDIS_REPLY_STRING, "%s", answer_text(reply));
    cr_assert_eq(reply->len, (size_t)LARGE_BYTES);
    redisAppendCommand(reader, "SET back %b", reply->str, (size_t)(3 * SLOW_BYTES / 2));
    cr_assert_str_eq(serving_take(reader), "OK");
    freeReplyObject(reply);
    redisFree(reader);
    redisFree(writer);
    proxy_order(proxy, "heal");
    assert_unmoved(cluster, leader, term);
    end(cluster, proxy);
}
