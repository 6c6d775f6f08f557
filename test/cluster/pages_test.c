/* Tests that run the lines of the README and of the manual. test/cluster/pages.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(pages, .timeout = 300);

#define SCRIPTED(Name) TEST_DOES(pages, Name, isolated_run("test/cluster/pages.py", #Name))

SCRIPTED(the_readme_starts_three_nodes_and_follows_their_logs)
SCRIPTED(the_outbox_has_an_event_for_each_change_through_failovers)
SCRIPTED(a_timer_fires_once_after_an_outage_and_in_a_full_memory)
