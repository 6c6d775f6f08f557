/* Tests of mailraft top, and of what else shows the load. test/cluster/top.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(top, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(top, "test/cluster/top.py", __VA_ARGS__)

SCRIPTED(it_finds_a_hot_key_and_a_greedy_client_on_another_node, IS_SLOW)
SCRIPTED(it_sees_large_values_long_names_and_the_commands_of_transactions, IS_SLOW)
SCRIPTED(it_shows_what_made_a_command_slow_on_a_standalone_node, IS_SLOW)
SCRIPTED(a_missing_permission_or_a_frozen_node_leaves_the_rest, IS_SLOW)
SCRIPTED(it_fits_a_terminal_and_restores_it, IS_SLOW)
SCRIPTED(the_log_names_who_has_flushed)
SCRIPTED(each_query_of_the_dashboard_finds_data_in_prometheus, IS_SLOW)
