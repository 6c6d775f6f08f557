/* Tests of priorities and zones. test/cluster/zones.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(zones, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(zones, "test/cluster/zones.py", __VA_ARGS__)

SCRIPTED(the_cluster_of_the_manual_is_led_by_its_first_node, IS_SLOW)
SCRIPTED(a_hand_over_costs_no_client_an_error, IS_SLOW)
SCRIPTED(the_doctor_names_a_zone_with_a_majority, NEEDS("namespaces"))
SCRIPTED(init_refuses_wrong_values_and_gives_new_nodes_their_own)
SCRIPTED(a_lone_node_takes_the_zone_of_valkey)
