/* Tests of nodes under a limit of memory, which a sanitizer would use up. test/cluster/memory_limits.py has a function
 * for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(memory_limits, .timeout = 900);

#define SCRIPTED(Name) TEST_DOES(memory_limits, Name, isolated_run("test/cluster/memory_limits.py", #Name))

SCRIPTED(no_load_takes_more_than_128_mib)
SCRIPTED(a_node_keeps_no_large_buffer_for_a_former_leader)
SCRIPTED(one_small_member_stops_the_growth_of_all)
SCRIPTED(the_guard_follows_a_resized_container)
SCRIPTED(the_default_limit_of_a_folder_never_falls)
SCRIPTED(deletions_make_room_only_for_values_that_fill_their_gaps)
SCRIPTED(requests_of_32_mib_need_the_memory_of_all_members)
SCRIPTED(a_small_disk_takes_no_requests_of_32_mib)
SCRIPTED(a_cluster_with_a_way_back_keeps_the_former_limits)
