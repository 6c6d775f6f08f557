/* Today's programs open what earlier releases have left in a crash. test/cluster/frozen.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(frozen, NEEDS("namespaces"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(frozen, "test/cluster/frozen.py", __VA_ARGS__)

SCRIPTED(the_clients_that_waited_in_a_crash_take_no_job_and_no_longer_count)
SCRIPTED(a_corrupt_log_with_packed_frames_is_refused_and_left_as_it_is)
SCRIPTED(standalone_nodes_open_whole_and_do_not_import_their_dump_again)
SCRIPTED(saved_settings_keep_their_origin)
SCRIPTED(settings_from_a_held_level_stay)
SCRIPTED(an_old_operation_for_settings_is_replayed_at_a_later_level)
SCRIPTED(the_directories_of_init_run_and_grow)
SCRIPTED(the_data_and_the_backups_of_the_library_open_whole)
