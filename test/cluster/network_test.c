/* Tests with faults of networks and kernels, and with nodes of other clusters. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/load.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"

TestSuite(network, IS_SLOW);

/* Starts three nodes that are connected through a relay. */
static struct cluster *start_with_proxy(struct proxy **proxy)
{
    struct cluster *cluster = serving_new(3, TOLERANT);
    *proxy = proxy_start(cluster, TOLERANT);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    return cluster;
}

/* ---- Short and interrupted calls ---- */

#define LARGE_BYTES 300000

static void assert_large_value_whole(struct cluster *cluster, int id)
{
    char *value = malloc(LARGE_BYTES);
    redisContext *context = serving_connect(cluster, id);
    for (size_t i = 0; i < LARGE_BYTES; i++)
        value[i] = (char)(i * i + i / 251 + (size_t)id);
    redisReply *reply = redisCommand(context, "SET large %b", value, (size_t)LARGE_BYTES);
    cr_assert_not_null(reply);
    cr_assert_str_eq(answer_text(reply), "OK");
    freeReplyObject(reply);
    for (int other = 1; other <= 3; other++) {
        redisContext *reader = serving_connect(cluster, other);
        reply = redisCommand(reader, "GET large");
        cr_assert_not_null(reply, "node %d: %s", other, reader->errstr);
        cr_assert(reply->type == REDIS_REPLY_STRING && reply->len == LARGE_BYTES, "node %d: %.200s", other,
                  answer_text(reply));
        cr_assert_eq(memcmp(reply->str, value, LARGE_BYTES), 0);
        freeReplyObject(reply);
        redisFree(reader);
    }
    redisFree(context);
    free(value);
}

/* Reads and writes of sockets and files are cut short, and calls are interrupted. No byte may be lost or repeated. */
Test(network, calls_that_are_cut_short_or_interrupted_lose_no_byte)
{
    struct cluster *cluster = serving_new(3, TOLERANT);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "short");
    bad_machine_arm(&bad);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, bad.environment);
    cluster_settle(cluster);
    bad_machine_await(&bad, cluster);
    struct load *load = load_start(cluster, 6);
    for (int id = 1; id <= 3; id++) {
        load_await(load, 20);
        assert_large_value_whole(cluster, id);
        cluster_kill(cluster, id);
        load_await(load, 20);
        cluster_start_node(cluster, id, bad.environment);
        cluster_settle(cluster);
    }
    load_end(load, 1);
    cluster_free(cluster);
}

/* ---- Paused leaders ---- */

/* Sends as many reads as the sockets can hold, and returns their number. */
static int fill_with_reads(redisContext *context)
{
    static const char GET[] = "*2\r\n$3\r\nGET\r\n$1\r\na\r\n";
    const size_t size = sizeof(GET) - 1;
    size_t sent = 0;
    ssize_t got;
    while ((got = send(context->fd, GET + sent % size, size - sent % size, MSG_DONTWAIT | MSG_NOSIGNAL)) > 0)
        sent += (size_t)got;
    cr_assert(errno == EAGAIN || errno == EWOULDBLOCK);
    return (int)(sent / size);
}

/* A leader is paused for seconds, while many reads wait in its sockets. Meanwhile another leader is elected and takes a
 * write. When the old leader continues, it is cut off, so nobody can tell it. It must not answer the reads from its old
 * state (cowsql/raft 99, yugabyte 915). */
Test(network, reads_that_fill_the_sockets_of_a_paused_leader_are_not_answered_from_its_old_state)
{
    struct proxy *proxy;
    struct cluster *cluster = start_with_proxy(&proxy);
    int paused = cluster_settle(cluster), other = paused % 3 + 1, bytes = 16384;
    uint64_t term = cluster->leader_term;
    redisContext *context = serving_connect_as_tool(cluster, paused);
    cr_assert_eq(setsockopt(context->fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes)), 0);
    assert_answer(context, "OK", "SET a before");
    proxy_isolate(proxy, paused, true);
    cluster_pause(cluster, paused);
    int asked = fill_with_reads(context);
    cluster_later_leader(cluster, term);
    assert_answer_of(cluster, other, "OK", "SET a after");
    cluster_resume(cluster, paused);
    cluster_expect(cluster, paused, EVENT_LEADER_TO_FOLLOWER);
    proxy_isolate(proxy, paused, false);
    for (int i = 0; i < asked; i++) {
        const char *answer = serving_take(context);
        cr_assert(strcmp(answer, "\"after\"") == 0 || is_clusterdown(answer), "%d of %d: %s", i, asked, answer);
    }
    cr_assert_gt(asked, 1000);
    redisFree(context);
    cluster_free(cluster);
    proxy_stop(proxy);
}

/* ---- Half-open connections ---- */

/* The host of a peer vanishes: no packet comes from it any more, not even a FIN or a reset. Both ends must notice this,
 * and connect again when the host is back. One end may still believe in the old connections. They must give way to the
 * new ones. */
Test(network, a_peer_whose_host_vanishes_is_noticed_and_reached_again)
{
    struct proxy *proxy;
    struct cluster *cluster = start_with_proxy(&proxy);
    int leader = cluster_settle(cluster), gone = leader % 3 + 1;
    for (int round = 0; round < 2; round++) {
        uint64_t term = cluster->leader_term;
        proxy_vanish(proxy, leader, gone);
        assert_answer_of(cluster, leader, "OK", "SET a %d", round);
        cluster_expect(cluster, leader, EVENT_LOST_CONNECTION " %d", gone);
        cluster_expect(cluster, leader, EVENT_CONNECTED " %d", gone);
        cluster_expect(cluster, gone, EVENT_LOST_CONNECTION " %d", leader);
        cluster_expect(cluster, gone, EVENT_CONNECTED " %d", leader);
        cr_assert_eq(cluster_settle(cluster), leader);
        cr_assert_eq(cluster->leader_term, term);
        cr_assert_eq(serving_number(cluster, gone, "a"), round);
    }
    cluster_free(cluster);
    proxy_stop(proxy);
}

/* ---- Slow peers ---- */

/* All traffic of a peer has one byte per second. The others must treat it as absent and not wait for it. When its
 * network is fast again, it must catch up. */
Test(network, a_peer_that_sends_a_byte_per_second_delays_nobody)
{
    struct proxy *proxy;
    struct cluster *cluster = start_with_proxy(&proxy);
    int leader = cluster_settle(cluster), slow = leader % 3 + 1, third = slow % 3 + 1;
    uint64_t term = cluster->leader_term;
    proxy_slow(proxy, slow, true);
    cluster_expect(cluster, slow, EVENT_STILL_NO_LEADER);
    redisContext *context = serving_connect(cluster, third);
    for (int i = 1; i <= 100; i++)
        cr_assert_eq(atol(serving_ask(context, "INCR a")), i);
    cr_assert_eq(cluster->leader_term, term);

    /* The slow peer must not delay others even if its vote is needed. */
    cluster_kill(cluster, leader);
    proxy_slow(proxy, slow, false);
    cluster_later_leader(cluster, term);
    cr_assert_eq(atol(serving_ask(context, "INCR a")), 101);
    proxy_slow(proxy, slow, true);
    cluster_start_node(cluster, leader, NULL);
    cluster_expect(cluster, leader, EVENT_FOLLOWING_LEADER " %d", third);
    cr_assert_geq(atol(serving_ask(context, "INCR a")), 102);
    proxy_slow(proxy, slow, false);
    cluster_settle(cluster);
    cr_assert_eq(serving_number(cluster, slow, "a"), serving_number(cluster, leader, "a"));
    redisFree(context);
    cluster_free(cluster);
    proxy_stop(proxy);
}

/* ---- Nodes of other clusters ---- */

static void start_with_ports_of(struct cluster *cluster, int id, struct cluster *peers)
{
    int ports[3];
    for (int other = 1; other <= 3; other++)
        ports[other - 1] = cluster_node(other == id ? cluster : peers, other)->port;
    cluster_write_config(cluster, id, ports, TOLERANT);
    cluster_start_node(cluster, id, NULL);
}

/* Two clusters have the same name. A node of one cluster connects to the nodes of the other one, and asks for their
 * votes. It must be refused, because the clusters have different uuids (swarmkit 1148, redisraft 2). */
Test(network, a_node_of_another_cluster_of_the_same_name_is_refused_by_its_uuid)
{
    struct cluster *cluster = serving_start(3, TOLERANT);
    struct cluster *others = serving_start(3, TOLERANT);
    int leader_of_others = cluster_settle(others), id = leader_of_others % 3 + 1;
    uint64_t term_of_others = others->leader_term;
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET a 1");
    for (int other = 1; other <= 3; other++)
        cluster_stop(cluster, other);
    uint64_t term = cluster->leader_term; /* it may have grown while the nodes stopped */
    cluster_kill(others, id);             /* frees its place */
    start_with_ports_of(cluster, id, others);
    cluster_expect(others, leader_of_others, "it belongs to another cluster with the name \"test\": the uuids differ");
    cluster_expect(cluster, id, EVENT_STILL_NO_LEADER);
    cr_assert_eq(cluster->leader_term, term);
    cr_assert_eq(cluster_settle(others), leader_of_others);
    cr_assert_eq(others->leader_term, term_of_others);
    assert_answer_of(others, leader_of_others, "nil", "GET a");

    cluster_stop(cluster, id);
    for (int other = 1; other <= 3; other++)
        start_with_ports_of(cluster, other, cluster);
    cluster_settle(cluster);
    assert_answer_of(cluster, id, "\"1\"", "GET a");
    cluster_free(others);
    cluster_free(cluster);
}

/* ---- Names ---- */

/* The name server hangs while a peer's name is looked up. The other nodes must elect a leader and serve clients. The
 * peer must be reached when its name is known. */
Test(network, a_peer_whose_name_cannot_be_resolved_delays_nobody_and_is_reached_later)
{
    struct cluster *cluster = serving_new(3, TOLERANT);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "hang_names");
    bad_machine_arm(&bad);
    cluster_node(cluster, 3)->host = "localhost";
    cluster->birth = "majority";
    cluster_write_configs(cluster, TOLERANT);
    cluster_start_node(cluster, 1, bad.environment);
    cluster_start_node(cluster, 2, bad.environment);
    bad_machine_await(&bad, cluster);
    cluster_settle(cluster);
    assert_answer_of(cluster, 1, "OK", "SET a 1");
    assert_answer_of(cluster, 2, "\"1\"", "GET a");
    cluster_start_node(cluster, 3, NULL);
    cluster_expect(cluster, 3, EVENT_CONNECTED " 1 at ");
    bad_machine_disarm(&bad);
    cluster_settle(cluster);
    assert_answer_of(cluster, 3, "\"1\"", "GET a");
    cluster_free(cluster);
}

/* ---- Stops ---- */

Test(network, a_node_that_is_told_to_stop_while_it_looks_up_its_own_name_stops)
{
    struct cluster *cluster = serving_new(1, TOLERANT);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "hang_names");
    bad_machine_arm(&bad);
    cluster_node(cluster, 1)->host = "localhost";
    cluster_write_configs(cluster, TOLERANT);
    cluster_start_node(cluster, 1, bad.environment);
    bad_machine_await(&bad, cluster);
    cluster_stop(cluster, 1);
    cluster_free(cluster);
}

/* A node is told to stop while it asks for votes that it cannot get, or while a leader is being elected. It must stop
 * at once, and nothing may be lost. */
Test(network, a_node_that_is_told_to_stop_during_an_election_stops)
{
    struct cluster *cluster = serving_start(3, TOLERANT);
    for (int round = 1; round <= 3; round++) {
        int leader = cluster_settle(cluster), other = leader % 3 + 1, third = other % 3 + 1;
        char value[20];
        assert_answer_of(cluster, other, "OK", "SET a %d", round);
        cluster_kill(cluster, leader);
        if (round % 2 == 0)
            cluster_expect(cluster, other, EVENT_CURRENT_TERM);
        else
            cluster_expect(cluster, other, EVENT_LEADER_CLOSED, leader);
        process_signal(&cluster_node(cluster, other)->process, SIGTERM);
        cr_assert_eq(cluster_await_end(cluster, other), 0);
        cluster_expect(cluster, third, EVENT_PRE_VOTE);
        cluster_stop(cluster, third);
        for (int id = 1; id <= 3; id++)
            cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
        snprintf(value, sizeof(value), "\"%d\"", round);
        for (int id = 1; id <= 3; id++)
            assert_answer_of(cluster, id, value, "GET a");
    }
    cluster_free(cluster);
}
