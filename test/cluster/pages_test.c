/* Tests that run the lines of the README and of the manual. The named scripts have a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(pages, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(pages, "test/cluster/pages.py", __VA_ARGS__)

SCRIPTED(the_readme_starts_three_nodes_and_follows_their_logs, NEEDS("namespaces"))
ISOLATED_TEST(pages, "test/cluster/tutorial.py", each_step_of_the_tutorial_prints_what_it_shows, IS_SLOW)
SCRIPTED(the_sample_of_status_is_what_the_tool_prints, IS_SLOW)
SCRIPTED(the_outbox_has_an_event_for_each_change_through_failovers, IS_SLOW)
SCRIPTED(a_timer_fires_once_after_an_outage_and_in_a_full_memory, IS_SLOW)
