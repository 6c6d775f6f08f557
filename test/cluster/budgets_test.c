/* Tests of databases with a budget. test/cluster/budgets.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(budgets, .timeout = 300);

#define SCRIPTED(Name)                                                                                                 \
    Test(budgets, Name)                                                                                                \
    {                                                                                                                  \
        isolated_run("test/cluster/budgets.py", #Name);                                                                \
    }

SCRIPTED(a_wrong_or_too_large_budget_is_refused_and_changes_nothing)
SCRIPTED(each_database_shows_its_own_policy_and_a_cache_cannot_set_that_of_the_others)
SCRIPTED(budgets_are_taken_from_flags_and_files)
SCRIPTED(a_restart_keeps_the_budgets_of_a_client_unless_the_config_has_changed)
SCRIPTED(a_much_lowered_budget_is_reached_while_clients_are_served)
SCRIPTED(keys_that_are_read_often_at_a_follower_stay_through_a_flood)
SCRIPTED(keys_that_were_read_often_stay_through_a_flood_after_a_failover)
SCRIPTED(a_value_that_is_larger_than_the_budget_is_refused)
SCRIPTED(a_pipeline_that_floods_a_cache_keeps_its_order_while_other_connections_go_on)
SCRIPTED(a_blocked_client_and_a_subscriber_at_a_flooded_node_keep_working)
SCRIPTED(a_full_cache_leaves_database_0_as_much_room_as_an_empty_one)
SCRIPTED(info_the_metrics_and_the_tool_show_the_figures_of_a_cache_at_every_node)
