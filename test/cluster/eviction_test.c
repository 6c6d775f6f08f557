/* Tests of nodes that evict keys, and of the tools around them. test/cluster/eviction.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(eviction, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(eviction, "test/cluster/eviction.py", __VA_ARGS__)

SCRIPTED(each_policy_is_taken_from_flags_files_and_clients, IS_SLOW)
SCRIPTED(a_restart_keeps_the_policy_of_a_client_unless_the_config_has_changed, IS_SLOW)
SCRIPTED(a_lone_node_without_maxmemory_evicts_nothing, IS_SLOW)
SCRIPTED(only_a_config_that_names_maxmemory_undoes_that_of_a_client, IS_SLOW)
SCRIPTED(a_lone_node_can_raise_its_maxmemory_until_it_restarts)
SCRIPTED(a_lowered_limit_is_reached_while_clients_are_served, IS_SLOW)
SCRIPTED(a_flooded_cluster_with_users_takes_all_writes_and_agrees_through_failovers, IS_SLOW)
SCRIPTED(volatile_policies_never_evict_a_key_without_an_expiry, IS_SLOW)
SCRIPTED(no_policy_evicts_a_lock_or_its_token, IS_SLOW)
SCRIPTED(undo_and_the_history_tell_an_eviction_from_a_deletion, IS_SLOW)
SCRIPTED(only_data_that_cannot_be_evicted_need_attention, IS_SLOW)
SCRIPTED(a_copy_that_makes_the_target_evict_fails, IS_SLOW)
SCRIPTED(a_switch_fails_after_evictions_whatever_has_happened_to_the_nodes, IS_SLOW)
SCRIPTED(a_copy_waits_for_a_target_that_is_slow_to_elect_its_first_leader, IS_SLOW)
SCRIPTED(a_takeover_evicts_only_what_the_policy_allows, IS_SLOW)
SCRIPTED(a_takeover_drops_a_key_that_is_larger_than_its_cache_as_a_whole, NEEDS("namespaces"))
