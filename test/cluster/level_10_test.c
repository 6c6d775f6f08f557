/* Tests of script-errors and of short cursors with real nodes. test/cluster/level_10.py has a function for each.
 * The one for Laravel is not listed here, because make test-laravel runs it. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(level_10, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(level_10, "test/cluster/level_10.py", __VA_ARGS__)

SCRIPTED(a_rollback_is_counted_once_per_request_and_logged_without_data)
SCRIPTED(keep_holds_on_every_node_also_for_noperm_and_after_restarts)
SCRIPTED(a_full_standalone_node_takes_the_setting_from_redis_conf_and_config_set)
SCRIPTED(a_new_cluster_serves_at_level_11_while_a_member_is_absent)
SCRIPTED(scans_change_nodes_at_each_step_through_a_failover)
