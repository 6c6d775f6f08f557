/* Tests of --restore and --force-new-cluster with real processes. recipes_test.c takes the manual's steps. */
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"

#define FORCE   "--force-new-cluster"
#define FOUNDED "is now the only member of a new cluster"
#define REFUSAL "the uuids differ; after --restore or --force-new-cluster, old members need an empty data_dir"

TestSuite(way_back, .timeout = 240);

/* Runs mailraftd with a node's config and one or two more arguments. It must end with this status and print this text.
 * Returns the line with the text, which is valid until the next call. */
static const char *run(struct cluster *cluster, int id, const char *first, const char *second, int status,
                       const char *text)
{
    static char line[1200];
    char config[CLUSTER_PATH_MAX];
    struct process process = {.name = first};
    snprintf(config, sizeof config, "%s/node%d.json", cluster->folder, id);
    const char *const arguments[] = {getenv("MAILRAFTD"), config, first, second, NULL};
    process_start(&process, first, arguments, NULL);
    snprintf(line, sizeof line, "%s",
             status == 0 ? process_expect(&process, text) : process_expect_error(&process, text));
    cr_assert_eq(process_await_end(&process), status);
    process_fini(&process);
    return line;
}

static void back_up(struct cluster *cluster, int id, char backup[CLUSTER_PATH_MAX])
{
    char pattern[CLUSTER_PATH_MAX];
    glob_t found;
    assert_answer_of(cluster, id, "OK", "SAVE");
    snprintf(pattern, sizeof pattern, "%s/data%d/snapshot/*.snap", cluster->folder, id);
    cr_assert_eq(glob(pattern, 0, NULL, &found), 0);
    cluster_path(cluster, strrchr(found.gl_pathv[0], '/') + 1, backup);
    cr_assert_eq(link(found.gl_pathv[0], backup), 0);
    globfree(&found);
}

static void move_folder_away(struct cluster *cluster, int id)
{
    char from[CLUSTER_PATH_MAX], to[CLUSTER_PATH_MAX];
    snprintf(from, sizeof from, "%s/data%d", cluster->folder, id);
    snprintf(to, sizeof to, "%s/old%d", cluster->folder, id);
    cr_assert_eq(rename(from, to), 0);
    cluster_node(cluster, id)->term = 0;
}

/* Starts the first member of a new cluster. founded: the line that names the new term. */
static void start_founder(struct cluster *cluster, int id, const char *founded)
{
    cluster->first_term = line_number(founded, "term");
    memset(cluster->leader_of, 0, sizeof cluster->leader_of);
    cluster_start_node(cluster, id, NULL);
    cr_assert_eq(cluster_later_leader(cluster, cluster->first_term), id);
}

static void join_empty(struct cluster *cluster, int id, int founder)
{
    move_folder_away(cluster, id);
    cluster_start_node(cluster, id, NULL);
    cluster_expect(cluster, id, "This node is not a member yet");
    assert_answer_of(cluster, founder, "OK", "RAFT ADD %d", id);
}

/* Stops the founder, so that another member's data answers. Returns that member. */
static int hand_over(struct cluster *cluster, int founder)
{
    uint64_t term = cluster->leader_term;
    cluster_stop(cluster, founder);
    return cluster_later_leader(cluster, term);
}

Test(way_back, a_restore_that_is_repeated_keeps_the_newer_data)
{
    struct cluster *origin = serving_start(3, STEADY), *copy = serving_new(1, STEADY);
    char backup[CLUSTER_PATH_MAX];
    assert_answer_of(origin, 1, "1", "INCR count");
    back_up(origin, cluster_settle(origin), backup);
    start_founder(copy, 1, run(copy, 1, "--restore", backup, 0, FOUNDED));
    assert_answer_of(copy, 1, "2", "INCR count");
    cluster_kill(copy, 1);
    run(copy, 1, "--restore", backup, 0, "Nothing was restored");
    cluster_free(origin); /* the backup goes with it */
    run(copy, 1, "--restore", backup, 0, "Nothing was restored");
    cluster_start_node(copy, 1, NULL);
    cluster_later_leader(copy, copy->leader_term);
    assert_answer_of(copy, 1, "3", "INCR count");
    cluster_free(copy);
}

Test(way_back, a_snapshot_of_another_cluster_in_the_folder_is_refused)
{
    struct cluster *origin = serving_start(1, STEADY), *other = serving_start(1, STEADY);
    char backup[CLUSTER_PATH_MAX], planted[CLUSTER_PATH_MAX];
    back_up(origin, 1, backup);
    cluster_stop(other, 1);
    snprintf(planted, sizeof planted, "%s/data1/snapshot%s", other->folder, strrchr(backup, '/'));
    cr_assert_eq(link(backup, planted), 0);
    run(other, 1, "--id", "1", 3, "belongs to another cluster");
    run(other, 1, FORCE, "--yes", 3, "belongs to another cluster");
    cluster_free(origin);
    cluster_free(other);
}

Test(way_back, the_survivor_of_three_goes_on_and_refuses_the_old_members)
{
    struct cluster *cluster = serving_start(3, STEADY);
    int leader = cluster_settle(cluster), survivor = leader % 3 + 1, behind = survivor % 3 + 1;
    assert_answer_of(cluster, behind, "1", "INCR count");
    cluster_kill(cluster, behind);
    assert_answer_of(cluster, leader, "2", "INCR count");
    cluster_kill(cluster, leader);
    run(cluster, survivor, FORCE, "--yes", 3, "is in use");
    cluster_stop(cluster, survivor);

    uint64_t fewer = line_number(run(cluster, behind, FORCE, NULL, 0, "last_term="), "last_index");
    cr_assert_gt(line_number(run(cluster, survivor, FORCE, NULL, 0, "last_term="), "last_index"), fewer);
    run(cluster, survivor, FORCE, NULL, 0, "its data directory must never be used again");
    start_founder(cluster, survivor, run(cluster, survivor, FORCE, "--yes", 0, FOUNDED));

    cluster_start_node(cluster, leader, NULL);
    cluster_expect(cluster, leader, REFUSAL);
    cluster_expect(cluster, survivor, REFUSAL);
    assert_answer_of(cluster, survivor, "3", "INCR count");
    cluster_stop(cluster, leader);
    join_empty(cluster, leader, survivor);
    join_empty(cluster, behind, survivor);
    assert_answer_of(cluster, hand_over(cluster, survivor), "4", "INCR count");
    cluster_free(cluster);
}

Test(way_back, two_survivors_that_both_recover_stay_apart)
{
    struct cluster *cluster = serving_start(2, STEADY);
    char config[CLUSTER_PATH_MAX];
    struct process rival = {.name = "rival"}; /* outside of `cluster`, because both would lead in the same term */
    assert_answer_of(cluster, 1, "1", "INCR count");
    cluster_kill(cluster, 1);
    cluster_kill(cluster, 2);
    run(cluster, 2, FORCE, "--yes", 0, FOUNDED);
    start_founder(cluster, 1, run(cluster, 1, FORCE, "--yes", 0, FOUNDED));
    cluster_path(cluster, "node2.json", config);
    process_start(&rival, "rival", (const char *const[]){getenv("MAILRAFTD"), config, NULL}, NULL);
    process_expect(&rival, "Holding back: node 1 has another cluster with our name");
    cluster_expect(cluster, 1, REFUSAL);
    redisContext *tool = serving_connect_as_tool(cluster, 2);
    assert_answer(tool, "-CLUSTERDOWN another cluster has the same name; not executed", "INCRBY count 100");
    redisFree(tool);
    cr_assert_not_null(strstr(serving_ask_node(cluster, 2, "RAFT WHY"), "Node 2 holds back, because node 1 has"));
    process_fini(&rival);
    join_empty(cluster, 2, 1);
    assert_answer_of(cluster, 2, "2", "INCR count");
    cluster_free(cluster);
}

Test(way_back, wrong_arguments_and_configs_are_refused_before_anything_is_written)
{
    struct cluster *cluster = serving_new(1, STEADY);
    char folder[CLUSTER_PATH_MAX];
    run(cluster, 1, "--yes", NULL, 2, "--yes needs --force-new-cluster");
    run(cluster, 1, FORCE, "--restore=file", 2, "only one of");
    run(cluster, 1, FORCE, "--check", 2, "only one of");
    run(cluster, 1, "--restore", "/no/such/file", 3, "/no/such/file");
    cluster_write_config(cluster, 1, &cluster_node(cluster, 1)->client_port, STEADY);
    run(cluster, 1, FORCE, "--yes", 2, "cluster.members[0]");
    cluster_path(cluster, "data1", folder);
    cr_assert_neq(access(folder, F_OK), 0);
    cluster_free(cluster);
}
