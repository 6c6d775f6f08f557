/* Tests of nodes under a limit of memory, which a sanitizer would use up. test/cluster/memory_limits.py has a function
 * for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(memory_limits, NEEDS("namespaces"), .timeout = 900);

#define SCRIPTED(...) ISOLATED_TEST(memory_limits, "test/cluster/memory_limits.py", __VA_ARGS__)

SCRIPTED(no_load_takes_more_than_128_mib)
SCRIPTED(a_node_keeps_no_large_buffer_for_a_former_leader)
SCRIPTED(one_small_member_stops_the_growth_of_all)
SCRIPTED(a_small_learner_stops_instead_of_being_killed)
SCRIPTED(the_guard_follows_a_resized_container)
SCRIPTED(after_a_start_with_less_memory_a_cache_evicts_and_its_budget_still_starts)
SCRIPTED(after_a_start_with_less_memory_other_data_stay_whole_and_cannot_grow)
SCRIPTED(deletions_make_room_only_for_values_that_fill_their_gaps)

#define SOCKETS(...) ISOLATED_TEST(memory_limits, "test/cluster/sockets.py", __VA_ARGS__)

SOCKETS(messages_may_use_free_memory_unless_the_config_limits_them)
SOCKETS(an_upload_gets_a_large_window_beside_idle_clients_as_long_as_memory_allows)
SOCKETS(a_nearby_client_gets_no_larger_buffer_while_memory_is_tight)

#define UNDOING(...) ISOLATED_TEST(memory_limits, "test/cluster/undo_sizes.py", __VA_ARGS__)

UNDOING(a_flush_of_all_data_is_undone_although_they_do_not_fit_twice)
UNDOING(a_small_flush_is_undone_beside_data_that_only_just_fit_twice)
UNDOING(beside_too_much_other_data_undo_names_a_way_that_works)
UNDOING(a_stream_that_is_too_large_to_send_is_refused_beforehand)
UNDOING(a_small_history_keeps_a_flush_and_takes_large_entries)
UNDOING(the_doctor_says_if_a_flush_could_not_be_undone)
SCRIPTED(requests_of_32_mib_need_the_memory_of_all_members)
SCRIPTED(a_small_disk_takes_no_requests_of_32_mib)

#define MIXING(...) ISOLATED_TEST(memory_limits, "test/cluster/mixing.py", __VA_ARGS__)

MIXING(large_answers_fit_into_a_full_node_of_128_mib)
