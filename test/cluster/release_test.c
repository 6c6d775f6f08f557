/* Clusters that change between today's program and the real program of an earlier release, while clients write. The
 * Makefile builds that program from the git history. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/damage.h"
#include "cluster/load.h"
#include "cluster/serving.h"
#include "store/feature.h"

#define OLD       "MAILRAFTD_RELEASE"
#define NEW       "MAILRAFTD"
#define OLD_LEVEL 4
#define NODES     3

/* The log is short, so that a node that was away needs a snapshot. */
#define SEGMENT_BYTES 65536
#define SETTINGS      STEADY ",\"segment_bytes\":65536,\"snapshot_log_bytes\":1000000000,\"log_keep_bytes\":0"

static struct cluster *start_old_cluster(void)
{
    const char *program = getenv(OLD);
    if (program == NULL || access(program, X_OK) != 0)
        cr_skip_test("skipped: the earlier release is not built (make release-program needs the git history)");
    struct cluster *cluster = serving_new(NODES, SETTINGS);
    cluster->program = OLD;
    for (int id = 1; id <= NODES; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    cluster_await_birth(cluster);
    serving_await_feature_level(cluster, OLD_LEVEL);
    return cluster;
}

/* Makes the leader drop the entries that a stopped node would need next. */
static void shorten_log(struct cluster *cluster)
{
    char filler[SEGMENT_BYTES / 4] = "";
    memset(filler, 'x', sizeof filler - 1);
    int leader = cluster_settle(cluster);
    for (int i = 0; i < 12; i++)
        assert_answer_of(cluster, leader, "OK", "SET filler %s", filler);
    assert_answer_of(cluster, leader, "OK", "SAVE");
}

/* Lets each node lead once, with a client at every node. So each program forwards to the other, and follows it. */
static void let_each_lead(struct cluster *cluster)
{
    struct load *load = load_start_with_scripts(cluster, NODES);
    for (int id = 1; id <= NODES; id++) {
        assert_answer_of(cluster, id, "OK", "RAFT TRANSFER %d", id);
        load_await(load, 10);
    }
    load_end(load, 1);
}

/* Restarts a node with another program. That program must read a snapshot and a log that the former one has written.
 * Then it gets a snapshot from the leader, and at last it must recover from a crash. */
static void replace(struct cluster *cluster, struct load *load, int id, const char *program)
{
    assert_answer_of(cluster, id, "OK", "SAVE");
    let_each_lead(cluster);
    cluster_stop(cluster, id);
    shorten_log(cluster);
    cluster->program = program;
    cluster_start_node(cluster, id, NULL);
    cluster_expect(cluster, id, "Got a snapshot of the leader ");
    cluster_settle(cluster);
    let_each_lead(cluster);

    assert_answer_of(cluster, id, "OK", "RAFT TRANSFER %d", id);
    load_await(load, 10);
    cluster_kill(cluster, id);
    load_await(load, 10);
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    serving_number(cluster, id, "began"); /* returns when the node has caught up */
}

/* Ends the test. No node may have found that its data differs from the leader's. */
static void finish(struct cluster *cluster, struct load *load, int id)
{
    load_end(load, id);
    for (int other = 1; other <= NODES; other++)
        cluster_assert_never(cluster, other, "Our data is wrong");
    cluster_free(cluster);
}

Test(release, is_upgraded_node_by_node_and_keeps_every_acknowledged_write)
{
    struct cluster *cluster = start_old_cluster();
    struct load *load = load_start_with_scripts(cluster, NODES);
    for (int id = 1; id <= NODES; id++) {
        cr_assert_eq(serving_feature_level(cluster, id), OLD_LEVEL);
        replace(cluster, load, id, NEW);
    }
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    let_each_lead(cluster);
    finish(cluster, load, 1);
}

Test(release, comes_back_node_by_node_while_one_node_holds_its_level)
{
    struct cluster *cluster = start_old_cluster();
    struct load *load = load_start_with_scripts(cluster, NODES);
    cluster_write_config_of(cluster, 2, SETTINGS ",\"feature_level_max\":4");
    for (int id = 1; id <= NODES; id++)
        replace(cluster, load, id, NEW);
    for (int id = 1; id <= NODES; id++) {
        cr_assert_eq(serving_feature_level(cluster, id), OLD_LEVEL);
        cr_assert(!damage_is_aligned(cluster, id));
        replace(cluster, load, id, OLD);
    }
    finish(cluster, load, 1);
}

/* Restarts all nodes with another program, one after the other. */
static void restart_all(struct cluster *cluster, const char *program)
{
    cluster->program = program;
    for (int id = 1; id <= NODES; id++) {
        cluster_stop(cluster, id);
        cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
    }
}

/* Stops a node whose log has only a few entries, and flips a bit in the first write. Returns the bit's offset. */
static long stop_and_damage(struct cluster *cluster, int id, char path[CLUSTER_PATH_MAX])
{
    cluster_stop(cluster, id);
    long offset = damage_find(damage_log_path(cluster, id, 1, path), "began");
    damage_flip_bit(path, offset);
    return offset;
}

Test(release, keeps_its_format_and_its_refusal_of_damage_while_one_node_holds_its_level)
{
    char path[CLUSTER_PATH_MAX];
    struct cluster *cluster = start_old_cluster();
    cluster_write_config_of(cluster, 2, SETTINGS ",\"feature_level_max\":4");
    restart_all(cluster, NEW);
    for (int id = 1; id <= NODES; id++) {
        assert_answer_of(cluster, id, "OK", "RAFT TRANSFER %d", id);
        assert_answer_of(cluster, id, "OK", "SET leader %d", id);
    }
    for (int id = 1; id <= NODES; id++) {
        long offset = stop_and_damage(cluster, id, path);
        cr_assert(!damage_is_aligned(cluster, id));
        damage_assert_refused(cluster, id, " is damaged at offset ");
        damage_flip_bit(path, offset);
        cluster->program = OLD;
        cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
        assert_answer_of(cluster, id, "\"3\"", "GET leader");
        cluster->program = NEW;
    }
    cluster_free(cluster);
}

Test(release, has_written_frames_that_are_healed_after_the_upgrade)
{
    char path[CLUSTER_PATH_MAX];
    struct cluster *cluster = start_old_cluster();
    restart_all(cluster, NEW);
    damage_await_aligned(cluster);
    stop_and_damage(cluster, 1, path);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_HEALED);
    assert_answer_of(cluster, 1, "OK", "RAFT TRANSFER 1");
    assert_answer_of(cluster, 1, "2", "INCR began");
    cluster_free(cluster);
}

/* Tries the old program on a node's folder, and then starts the new one again. */
static void assert_old_program_refuses(struct cluster *cluster, int id)
{
    cluster_stop(cluster, id);
    cluster->program = OLD;
    damage_assert_refused(cluster, id, "written by a newer mailraft");
    cluster->program = NEW;
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
}

Test(release, refuses_a_folder_with_a_higher_level_and_changes_nothing_in_it)
{
    struct cluster *cluster = start_old_cluster();
    restart_all(cluster, NEW);
    damage_await_aligned(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    struct load *load = load_start_with_scripts(cluster, NODES);
    let_each_lead(cluster);
    assert_old_program_refuses(cluster, 1); /* the level is only in the log */

    assert_answer_of(cluster, 2, "OK", "SAVE");
    assert_old_program_refuses(cluster, 2);
    finish(cluster, load, 2);
}
