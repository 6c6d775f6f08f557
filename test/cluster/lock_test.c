/* Tests of mailraft lock with real nodes. */
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"

#define SCRIPT                "test/cluster/lock.sh"
#define ALONE(...)            ALONE_WITH(__VA_ARGS__, .disabled = false)
#define ALONE_WITH(Name, ...) SHELL_TEST_WITH(lock, Name, serving_start_upgraded(1, STEADY), __VA_ARGS__)

#ifdef CHECK_PLAIN_RUNNER
#define FAILOVER_TTL_S 30 /* each covers two elections with the timeouts of TOLERANT */
#else
#define FAILOVER_TTL_S 12
#endif

TestSuite(lock, .timeout = 240);

ALONE(runs_commands_one_at_a_time_with_growing_tokens, IS_TIMED)
ALONE(has_tokens_that_grow_after_a_flush_and_a_restore)
ALONE(passes_on_input_output_status_and_signals)
ALONE(lets_the_command_use_the_terminal_and_get_one_ctrl_c)
ALONE(that_is_lost_ends_all_descendants, IS_TIMED)
ALONE(ends_the_command_in_time_if_the_tool_or_its_guard_is_stopped_or_killed, IS_TIMED)
ALONE(needs_only_the_rights_in_the_manual_and_refuses_what_is_no_lock)
SHELL_TEST(lock, is_renewed_while_the_memory_is_full, serving_start_upgraded(1, STEADY ",\"max_memory_bytes\":1048576"),
           IS_SLOW)

static void outlive_leader(const char *signal)
{
    struct cluster *cluster = serving_start_upgraded(3, TOLERANT);
    cluster_shell(cluster, SCRIPT, "outlive_leader %s %d %d", signal, cluster_settle(cluster), FAILOVER_TTL_S);
    cluster_free(cluster);
}

Test(lock, outlives_the_death_of_its_node, IS_TIMED)
{
    outlive_leader("KILL");
}

Test(lock, outlives_the_silence_of_its_node, IS_TIMED)
{
    outlive_leader("STOP");
}

/* A node in a container calls itself 127.0.0.1:6379. On our machine, that may be another server, whose lock is free. */
Test(lock, is_not_taken_at_another_server_that_has_the_loopback_address_of_ours)
{
    struct cluster *cluster = serving_start_upgraded(1, STEADY), *other = serving_start_upgraded(1, STEADY);
    cluster_stop(cluster, 1);
    cluster_shell(cluster, SCRIPT, "be_mistaken_for %d", other->nodes[0].client_port);
    cluster_free(cluster);
    cluster_free(other);
}
