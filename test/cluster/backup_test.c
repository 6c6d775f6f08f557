/* Tests of backups with real processes, by mailraftd and by the tool, and of verifying and restoring them. */
#include <string.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "raft/members/configuration.h"
#include "storage/snapshot.h"
#include "store/feature.h"

#define SCRIPT      "test/cluster/backup.sh"
#define VALUES      30 /* so the file has several parts. serving_start() makes one more key */
#define VALUE_BYTES 100000

TestSuite(backup, .timeout = 240);

static struct cluster *fill(struct cluster *cluster, int id)
{
    static char value[VALUE_BYTES + 1];
    redisContext *client = serving_connect(cluster, id);
    for (int i = 0; i < VALUES; i++) {
        memset(value, 'a' + i, VALUE_BYTES);
        assert_answer(client, "OK", "SET key%d %s", i, value);
    }
    redisFree(client);
    return cluster;
}

SHELL_TEST(backup, the_lines_of_the_manual_work_with_tls_and_a_password, serving_start_guarded(2), IS_SLOW)
SHELL_TEST(backup, that_is_one_too_many_is_refused_and_the_others_go_on, fill(serving_start(1, STEADY), 1), IS_SLOW)
SHELL_TEST(backup, that_fails_leaves_the_last_one_and_the_metric_alone, fill(serving_start(1, STEADY), 1))
SHELL_TEST(backup, wrong_arguments_are_named, cluster_new(1, NULL))
SHELL_TEST(backup, the_history_lists_the_changes_of_a_key_and_holds_each_moment,
           serving_start_upgraded(1, STEADY ",\"history_ms\":3600000"))

Test(backup, reads_a_file_of_passwords_as_the_node_does)
{
    struct cluster *cluster = serving_new(1, STEADY ",\"requirepass\":{\"file\":\"password\"}");
    cluster_shell(cluster, SCRIPT, "write_password");
    cluster_start_node(cluster, 1, NULL);
    cluster_await_birth(cluster);
    cluster_shell(cluster, SCRIPT, "try_files_of_passwords");
    cluster_free(cluster);
}

Test(backup, shows_a_client_certificate_and_checks_the_name_of_the_node)
{
    struct cluster *cluster = serving_new(1, STEADY "," WITH_TLS(",\"client_certificates\":true"));
    cluster_make_certificates(cluster, "s/DNS:raft$id/IP:127.0.0.1/");
    cluster_start_node(cluster, 1, NULL);
    cluster_await_birth(cluster);
    cluster_shell(cluster, SCRIPT, "show_a_certificate");
    cluster_free(cluster);
}

/* Returns as soon as the node has opened its port for clients. */
static void restart(struct cluster *cluster, int id)
{
    cluster_start_node(cluster, id, NULL);
    cluster_shell(cluster, SCRIPT, "await_port %d", id);
}

Test(backup, holds_what_a_follower_has_missed_and_old_data_only_on_request)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":30000");
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    cluster_stop(cluster, follower);
    fill(cluster, leader);
    restart(cluster, follower);
    cluster_shell(cluster, SCRIPT, "fetch_all %d", follower);
    cluster_shell(cluster, SCRIPT, "await_users %d", follower);
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    cluster_write_configs(cluster, STEADY ",\"client_timeout_ms\":500");
    restart(cluster, follower);
    cluster_shell(cluster, SCRIPT, "fetch_stale %d", follower);
    cluster_free(cluster);
}

Test(backup, by_the_tool_passes_over_a_dead_node_and_takes_old_data_only_on_request)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":30000");
    int leader = cluster_settle(cluster), dead = leader % 3 + 1, last = dead % 3 + 1;
    cluster_kill(cluster, dead);
    cluster_shell(cluster, SCRIPT, "pass_over %d", dead);
    cluster_shell(cluster, SCRIPT, "await_users %d", last);
    assert_answer_of(cluster, last, "OK", "SAVE"); /* otherwise it may know of no commit after its restart */
    cluster_kill(cluster, leader);
    cluster_kill(cluster, last);
    cluster_write_configs(cluster, STEADY ",\"client_timeout_ms\":500");
    restart(cluster, last);
    cluster_shell(cluster, SCRIPT, "fetch_stale_by_the_tool");
    cluster_free(cluster);
}

Test(backup, outlasts_a_newer_snapshot_and_a_closed_connection)
{
    struct cluster *cluster = fill(serving_start(1, STEADY), 1);
    cluster_shell(cluster, SCRIPT, "disturb_a_transfer");
    cluster_free(cluster);
}

/* Starts node 1 of a restored cluster, checks its keys, and frees the cluster. */
static void assert_is_restored(struct cluster *copy)
{
    copy->first_term = cluster_recovered_term();
    cluster_start_node(copy, 1, NULL);
    cluster_settle(copy);
    assert_answer_of(copy, 1, "31", "DBSIZE");
    cluster_free(copy);
}

Test(backup, is_restored_from_a_pipe_and_from_inside_the_data_folder)
{
    static const char *const WAYS[] = {"input", "pipe", "inside"};
    struct cluster *origin = fill(serving_start(1, STEADY), 1);
    cluster_shell(origin, SCRIPT, "backup b.snap --config node1.json");
    for (size_t i = 0; i < sizeof WAYS / sizeof *WAYS; i++) {
        struct cluster *copy = serving_new(1, STEADY);
        cluster_shell(copy, SCRIPT, "restore_from_%s %s/b.snap", WAYS[i], origin->folder);
        assert_is_restored(copy);
    }
    cluster_free(origin);
}

Test(backup, is_restored_by_the_tool_only_into_an_empty_folder_and_as_its_owner)
{
    struct cluster *origin = fill(serving_start(1, STEADY), 1), *copy = serving_new(2, STEADY);
    cluster_shell(origin, SCRIPT, "export_to %s", copy->folder);
    cluster_shell(copy, SCRIPT, "restore_by_the_tool");
    assert_is_restored(copy);
    cluster_free(origin);
}

/* Copies b.snap to newer.snap, with right checksums, but with a feature level that this version does not know. */
static void write_newer_backup(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_MAX];
    static struct snapshot_reader reader;
    static struct configuration configuration;
    struct snapshot_writer writer;
    struct snapshot head;
    struct mailraft_error err;
    struct mailraft_buffer bytes = {.bytes = NULL};
    cluster_path(cluster, "b.snap", path);
    cr_assert(snapshot_reader_open(&reader, NULL, path, "", &head, &err));
    cr_assert(configuration_decode(head.config, &configuration, &err));
    configuration.feature_level = FEATURE_HIGHEST + 1;
    configuration_encode(&configuration, &bytes);
    entry_drop(head.config);
    head.config = entry_new(ENTRY_CONFIG, head.term, head.index, head.time_us, bytes.bytes, bytes.size);
    cluster_path(cluster, "newer.snap", path);
    cr_assert(snapshot_writer_open(&writer, path, &head, &err));
    for (bool last = false; !last;) {
        const uint8_t *portion;
        size_t size;
        cr_assert(snapshot_reader_next(&reader, &portion, &size, &last, &err));
        buffer_clear(&bytes);
        mailraft_buffer_put(&bytes, portion, size);
        cr_assert(snapshot_writer_add(&writer, &bytes, last, &err));
    }
    snapshot_writer_close(&writer);
    snapshot_reader_close(&reader);
    snapshot_fini(&head);
    buffer_fini(&bytes);
}

Test(backup, verify_and_restore_refuse_the_same_files)
{
    struct cluster *cluster = serving_start(1, STEADY);
    cluster_shell(cluster, SCRIPT, "backup b.snap --config node1.json");
    cluster_stop(cluster, 1);
    write_newer_backup(cluster);
    cluster_shell(cluster, SCRIPT, "refuse_bad_files");
    cluster_free(cluster);
}

Test(backup, redis_cli_gets_an_rdb_file_from_a_follower)
{
    struct cluster *cluster = serving_start_upgraded(3, STEADY);
    int leader = cluster_settle(cluster);
    cluster_shell(fill(cluster, leader), SCRIPT, "get_an_rdb_file %d", leader % 3 + 1);
    cluster_free(cluster);
}

Test(backup, holds_the_users_but_no_password_and_an_operator_gets_back_in)
{
    struct cluster *cluster = serving_start_upgraded(1, STEADY);
    cluster_shell(cluster, SCRIPT, "save_the_users");
    cluster_kill(cluster, 1);
    cluster_shell(cluster, SCRIPT, "get_back_in");
    cluster_free(cluster);
}
