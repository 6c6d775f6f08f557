/* Tests of mailraft undo beside real nodes. */
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "store/feature.h"

#define SCRIPT    "test/cluster/undo.sh"
#define HISTORY   STEADY ",\"history_ms\":3600000"
#define SHORT_LOG ",\"segment_bytes\":65536,\"log_keep_bytes\":0,\"max_entry_bytes\":32768"

TestSuite(undo, .timeout = 240);

SHELL_TEST(undo, brings_back_every_kind_of_key_with_its_expiry, serving_start_upgraded(3, HISTORY), IS_SLOW)
SHELL_TEST(undo, brings_back_only_what_that_entry_has_removed, serving_start_upgraded(1, HISTORY))
SHELL_TEST(undo, names_a_popped_element_that_the_flush_has_discarded, serving_start_upgraded(3, HISTORY), IS_SLOW)
SHELL_TEST(undo, asks_first_and_keeps_a_key_that_is_written_while_it_asks, serving_start_upgraded(1, HISTORY))

/* This node has no history_ms, so its disk does not say that the last entry is committed. */
SHELL_TEST(undo, leaves_what_has_changed_since_alone_unless_it_is_told_to_replace_it, serving_start_upgraded(1, STEADY))

Test(undo, works_with_tls_a_user_and_a_password_from_a_pipe_and_is_repeated_after_a_failure, IS_SLOW)
{
    struct cluster *cluster = serving_start_guarded(1);
    cluster_shell(cluster, SCRIPT, "undo_as_a_user %d", FEATURE_HIGHEST);
    cluster_free(cluster);
}

/* Node 3 misses entries that the others drop, so it loads a snapshot. */
Test(undo, says_that_a_history_has_a_gap_and_still_finds_the_keys_that_were_written_in_it)
{
    struct cluster *cluster = serving_start_upgraded(3, HISTORY SHORT_LOG);
    serving_make_leader(cluster, 1);
    cluster_shell(cluster, SCRIPT, "flush_at_all_nodes");
    cluster_stop(cluster, 3);
    cluster_shell(cluster, SCRIPT, "write_and_drop_the_first_file");
    cluster_start_node(cluster, 3, NULL);
    cluster_settle(cluster);
    serving_await_applied(cluster);
    cluster_shell(cluster, SCRIPT, "undo_across_the_gap");
    cluster_free(cluster);
}

Test(undo, refuses_what_it_cannot_take_back)
{
    struct cluster *cluster = serving_start_upgraded(1, STEADY SHORT_LOG), *other = serving_start_upgraded(1, STEADY);
    cluster_shell(cluster, SCRIPT, "be_refused %d", other->nodes[0].client_port);
    cluster_shell(other, SCRIPT, "list_without_the_node");
    cluster_await_end(other, 1);
    cluster_free(cluster);
    cluster_free(other);
}
