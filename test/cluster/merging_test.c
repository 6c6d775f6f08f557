/* Tests of mailraft undo --merge. test/cluster/merging.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(merging, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(merging, "test/cluster/merging.py", __VA_ARGS__)

SCRIPTED(old_elements_join_the_new_ones_of_the_same_type)
SCRIPTED(other_nodes_finish_an_interrupted_merge_and_add_nothing_twice, IS_SLOW)
SCRIPTED(the_keys_of_a_plain_undo_are_skipped)
SCRIPTED(the_user_decides_if_the_history_may_hide_a_plain_undo, IS_SLOW)
SCRIPTED(small_missing_sets_get_no_marks_and_come_back_once)
SCRIPTED(a_merge_needs_only_the_rights_that_the_manual_names)
SCRIPTED(a_set_that_a_producer_makes_during_the_merge_is_merged)
SCRIPTED(a_gap_behind_the_beginning_of_a_merge_makes_a_missing_set_doubtful, IS_SLOW)
SCRIPTED(a_merge_with_nothing_to_add_still_leaves_its_record)
SCRIPTED(the_manuals_recipe_merges_only_queues)
SCRIPTED(a_second_run_that_names_a_forgotten_queue_adds_nothing_twice)
SCRIPTED(after_a_gap_no_queue_comes_back_twice_whether_it_is_named_or_not, IS_SLOW)
SCRIPTED(a_half_merged_queue_is_not_restored_whole_by_a_run_that_does_not_name_it, IS_SLOW)
SCRIPTED(a_job_is_back_before_its_id)
