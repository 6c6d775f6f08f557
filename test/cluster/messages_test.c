/* Tests of messages with real processes. */
#include "check.h"
#include "cluster/lib/serving.h"

Test(messages, notifications_go_on_at_every_node_under_a_new_leader)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":60000");
    int leader = cluster_settle(cluster);
    redisContext *subscribers[2];
    assert_answer_of(cluster, leader, "OK", "CONFIG SET notify-keyspace-events Ex");
    for (int i = 0; i < 2; i++) {
        subscribers[i] = serving_connect(cluster, (leader + i) % 3 + 1);
        serving_ask(subscribers[i], "SUBSCRIBE __keyevent@0__:expired");
    }
    cluster_kill(cluster, leader);
    leader = cluster_settle(cluster);
    assert_answer_of(cluster, leader, "OK", "SET a 1 PX 1");
    for (int i = 0; i < 2; i++) {
        cr_assert_str_eq(serving_take(subscribers[i]), "[\"message\", \"__keyevent@0__:expired\", \"a\"]");
        redisFree(subscribers[i]);
    }
    cluster_free(cluster);
}
