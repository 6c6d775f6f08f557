/* Clusters in which one node runs a program that applies a certain write wrongly (MAILRAFTD_WRONG). */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/lib/serving.h"

/* Writes something every few milliseconds, so that the cluster's time goes on. */
static bool has_found_it(struct cluster *cluster, void *context)
{
    const int *id = context;
    serving_ask_node(cluster, *id % 3 + 1, "INCR ticks");
    const char *printed = cluster_node(cluster, *id)->process.printed[0].text;
    return printed != NULL && strstr(printed, "Our data is wrong") != NULL;
}

/* Clients are disconnected until the node has the leader's data. */
static bool serves_again(struct cluster *cluster, void *context)
{
    redisContext *client = serving_connect(cluster, *(int *)context);
    redisReply *reply = redisCommand(client, "PING");
    bool serves = reply != NULL;
    freeReplyObject(reply);
    redisFree(client);
    return serves;
}

Test(upgrade, finds_a_node_that_applies_a_write_wrongly_and_the_node_heals_itself)
{
    struct cluster *cluster = serving_start(3, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET begun 1");
    int id = cluster->leader % 3 + 1;
    cluster_stop(cluster, id);
    cluster->program = "MAILRAFTD_WRONG";
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    redisContext *client = serving_connect(cluster, id);
    char name[64], obstacle[CLUSTER_PATH_MAX]; /* while this folder is in the way, the node cannot heal */
    snprintf(name, sizeof name, "data%d/snapshot/receiving.tmp", id);
    cluster_path(cluster, name, obstacle);
    cr_assert_eq(mkdir(obstacle, 0700), 0);
    assert_answer(client, "OK", "SET wrong right");
    cluster_wait(cluster, "the digest to differ", has_found_it, &id);
    cr_assert_null(redisCommand(client, "GET wrong"), "its clients are disconnected");
    redisFree(client);
    client = serving_connect(cluster, id);
    cr_assert_null(redisCommand(client, "GET wrong"), "and so are new ones");
    redisFree(client);

    cr_assert_eq(rmdir(obstacle), 0);
    cluster_expect(cluster, id, "Got a snapshot of the leader ");
    cluster_wait(cluster, "the right data", serves_again, &id);
    assert_answer_of(cluster, id, "\"right\"", "GET wrong");
    cluster_free(cluster);
}
