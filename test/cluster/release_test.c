/* Clusters that change between today's program and the real program of an earlier release, while clients write. The
 * Makefile builds that program from the git history. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/feature.h"
#include "cluster/load.h"
#include "cluster/serving.h"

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
        replace(cluster, load, id, OLD);
    }
    finish(cluster, load, 1);
}

/* Returns what --verify reports about a data folder, such as the range of its entries. The caller frees the text. */
static char *verify(const char *folder)
{
    struct process process = {0};
    process_start(&process, "mailraftd", (const char *[]){getenv(NEW), "--verify", folder, NULL}, NULL);
    int status = process_await_end(&process);
    cr_assert_eq(status, 0, "%s", process.printed[1].text);
    const char *text = process.printed[0].text, *files = strstr(text, " files="); /* an empty file may come or go */
    cr_assert_not_null(files, "%s", text);
    char *report = strndup(text, (size_t)(files - text));
    process_fini(&process);
    return report;
}

/* Tries the old program on a node's folder, and then starts the new one again. The log is not compared byte by byte,
 * because every start tidies the end of the log before it reads the level. The lock holds a process id. */
static void assert_old_program_refuses(struct cluster *cluster, int id)
{
    char name[16], folder[CLUSTER_PATH_MAX], copy[CLUSTER_PATH_MAX];
    snprintf(name, sizeof name, "data%d", id);
    cluster_path(cluster, name, folder);
    snprintf(name, sizeof name, "copy%d", id);
    cluster_path(cluster, name, copy);
    cluster_stop(cluster, id);
    process_run((const char *[]){"cp", "-r", folder, copy, NULL});
    char *before = verify(folder);

    cluster->program = OLD;
    cluster_start_node(cluster, id, NULL);
    const char *reason = process_expect_error(&cluster_node(cluster, id)->process, "mailraftd: ");
    /* The old program stops at the first entry with a tag, or else at the CONFIG entry that names their format. */
    cr_assert(strstr(reason, "an entry has the unknown kind") != NULL ||
                  strstr(reason, "of kind CONFIG does not say who belongs to the cluster") != NULL,
              "%s", reason);
    cr_assert_eq(cluster_await_end(cluster, id), 3);
    process_run((const char *[]){"diff", "-r", "-x", "log", "-x", "lock", folder, copy, NULL});
    char *after = verify(folder);
    cr_assert_str_eq(after, before);
    free(after);
    free(before);

    cluster->program = NEW;
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
}

Test(release, refuses_a_folder_with_a_higher_level_and_leaves_its_data_as_it_is)
{
    struct cluster *cluster = start_old_cluster();
    cluster->program = NEW;
    for (int id = 1; id <= NODES; id++) {
        cluster_stop(cluster, id);
        cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
    }
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    struct load *load = load_start_with_scripts(cluster, NODES);
    let_each_lead(cluster);
    assert_old_program_refuses(cluster, 1); /* the level is only in the log */

    assert_answer_of(cluster, 2, "OK", "SAVE");
    assert_old_program_refuses(cluster, 2);
    finish(cluster, load, 2);
}
