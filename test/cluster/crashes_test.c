/* The report of a crash, and the way out of one that every node repeats. test/cluster/crashes.py has the tests. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(crashes, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(crashes, "test/cluster/crashes.py", __VA_ARGS__)

#if defined(CHECK_LEAKS) || defined(CHECK_PLAIN_RUNNER)
SCRIPTED(a_sanitizer_keeps_its_report)
#else
SCRIPTED(the_report_names_the_program_the_signal_and_a_readable_stack)
SCRIPTED(the_report_names_exactly_the_entry_and_no_data)
SCRIPTED(the_report_tells_an_entry_from_a_trial_and_a_read)
SCRIPTED(a_stack_overflow_and_a_damaged_stack_are_reported)
SCRIPTED(a_signal_from_outside_blames_no_entry)
SCRIPTED(a_node_dies_although_nobody_reads_its_output, IS_SLOW)
SCRIPTED(the_first_process_of_a_container_ends, NEEDS("namespaces"))
SCRIPTED(a_lone_node_is_restored_with_every_acknowledged_write, IS_SLOW)
SCRIPTED(a_cluster_is_restored_with_every_acknowledged_write, IS_SLOW)
SCRIPTED(a_folder_that_lacks_or_has_applied_the_entry_is_refused)
#endif
