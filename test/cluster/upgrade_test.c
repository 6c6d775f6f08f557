/* Clusters whose nodes run different programs: an older version (MAILRAFTD_OLD knows only feature level 1), or one that
 * applies a certain write wrongly (MAILRAFTD_WRONG). */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

#define CLIENTS 3

/* Restarts a node with another program, while clients write. */
static void replace(struct cluster *cluster, struct load *load, int id, const char *program)
{
    cluster_stop(cluster, id);
    cluster->program = program;
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    load_await(load, 5);
}

static struct cluster *start_with(const char *program)
{
    struct cluster *cluster = serving_new(3, NULL);
    cluster->program = program;
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    assert_answer_of(cluster, 1, "OK", "SET begun 1");
    return cluster;
}

Test(upgrade, brings_new_commands_when_the_last_node_has_it)
{
    struct cluster *cluster = start_with("MAILRAFTD_OLD");
    struct load *load = load_start(cluster, CLIENTS);
    for (int id = 1; id <= 3; id++) {
        cr_assert_eq(serving_feature_level(cluster, id), 1);
        replace(cluster, load, id, "MAILRAFTD");
    }
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    assert_answer_of(cluster, 2, "1", "MOVE begun 1");

    /* The way back is closed: an older program would skip commands, and its data would part from the others'. */
    cluster_stop(cluster, 3);
    cluster->program = "MAILRAFTD_OLD";
    cluster_start_node(cluster, 3, NULL);
    cr_assert_eq(cluster_await_end(cluster, 3), 3);
    cluster->program = "MAILRAFTD";
    cluster_start_node(cluster, 3, NULL);
    cluster_settle(cluster);
    load_end(load, 3);
    cluster_free(cluster);
}

Test(upgrade, can_be_taken_back_as_long_as_one_node_allows_only_the_old_level, IS_SLOW)
{
    struct cluster *cluster = start_with("MAILRAFTD_OLD");
    struct load *load = load_start(cluster, CLIENTS);
    int ports[CLUSTER_NODES_MAX];
    for (int id = 1; id <= 3; id++)
        ports[id - 1] = cluster_node(cluster, id)->port;
    cluster_write_config(cluster, 2, ports, "\"feature_level_max\":1");
    for (int id = 1; id <= 3; id++)
        replace(cluster, load, id, "MAILRAFTD");
    for (int id = 3; id >= 1; id--) {
        cr_assert_eq(serving_feature_level(cluster, id), 1);
        replace(cluster, load, id, "MAILRAFTD_OLD");
    }
    load_end(load, 1);
    cluster_free(cluster);
}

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
    struct cluster *cluster = start_with("MAILRAFTD");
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
