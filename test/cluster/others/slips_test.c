/* Tests of the tool with an operator's slips. test/cluster/slips.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(slips, IS_SLOW, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(slips, "test/cluster/slips.py", __VA_ARGS__)

SCRIPTED(no_command_takes_a_redis_for_mailraft)
SCRIPTED(a_backup_replaces_only_a_backup_or_an_empty_file)
SCRIPTED(a_lock_leaves_the_values_of_an_application_alone)
SCRIPTED(no_option_is_dropped_in_silence)
SCRIPTED(hosts_are_quoted_and_names_are_escaped)
SCRIPTED(every_program_takes_its_password_from_a_pipe)
SCRIPTED(an_id_is_given_out_once_and_a_vote_must_count)
SCRIPTED(a_former_member_is_not_well_and_is_not_advised)
SCRIPTED(a_cluster_that_is_being_founded_is_not_called_damaged)
SCRIPTED(silent_machines_are_called_at_the_same_time)
SCRIPTED(a_lock_outlasts_its_members_its_password_and_its_certificates)
SCRIPTED(a_lock_keeps_its_password_while_the_nodes_lack_the_next_one)
SCRIPTED(a_flushed_lock_is_noticed_long_before_its_renewal)
SCRIPTED(the_first_node_is_replaced_in_its_place_or_with_a_warning)
SCRIPTED(an_emptied_node_comes_back_by_the_variable_and_its_retired_folder_is_refused)
