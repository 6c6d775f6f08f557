/* Tests how nodes and mailraft init --grow read configs. test/cluster/configs.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(configs, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(configs, "test/cluster/configs.py", __VA_ARGS__)

SCRIPTED(v1_4_makes_the_same_of_json_configs, NEEDS("the last release"))
SCRIPTED(v1_4_makes_the_same_of_directives, NEEDS("the last release"))
SCRIPTED(v1_4_answers_config_alike, NEEDS("the last release"))
SCRIPTED(config_get_repeats_what_config_set_has_named_as_redis_does)
SCRIPTED(a_lone_node_grows_with_its_settings, IS_SLOW)
SCRIPTED(a_restart_in_a_grown_cluster_keeps_the_values_of_config_set, IS_SLOW)
SCRIPTED(a_json_config_grows_with_its_settings, IS_SLOW)
SCRIPTED(growing_allows_nothing_new, IS_SLOW)
SCRIPTED(growing_leaves_room_for_caches_and_protects_queues, IS_SLOW)
SCRIPTED(growing_keeps_a_policy_that_config_set_has_activated)
SCRIPTED(growing_needs_the_nodes_settings)
SCRIPTED(each_start_logs_the_saved_values_that_the_config_lacks)
SCRIPTED(users_do_not_keep_the_config_from_applying)
SCRIPTED(a_node_without_a_client_port_applies_its_config_despite_new_users, IS_SLOW)
SCRIPTED(mistakes_in_the_patterns_are_warned_of)
SCRIPTED(doctor_notes_a_second_password_of_the_default_user)
SCRIPTED(init_warns_of_an_even_number_of_voters)
SCRIPTED(likely_mix_ups_get_a_pointer, IS_SLOW)
