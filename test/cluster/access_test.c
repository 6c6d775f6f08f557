/* Tests that access which the operator has denied is really denied. test/cluster/access.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(access, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(access, "test/cluster/access.py", __VA_ARGS__)

SCRIPTED(raft_needs_its_counterpart_unless_a_rule_names_it)
SCRIPTED(no_rule_pretends_to_remove_the_password_of_the_config)
SCRIPTED(the_password_of_the_config_is_listed_but_never_stored)
SCRIPTED(adding_the_password_of_the_config_ends_nopass)
SCRIPTED(an_anonymous_sentinel_allows_discovery_and_nothing_else)
SCRIPTED(a_password_without_a_secret_stops_a_cluster_but_not_its_tools)
SCRIPTED(a_single_node_draws_a_secret_until_it_gets_one_and_grows, IS_SLOW)
SCRIPTED(client_kill_by_address_closes_only_one_nodes_clients)
SCRIPTED(client_commands_stay_on_their_node_in_cluster_mode)
