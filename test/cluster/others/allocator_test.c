/* Tests of mailraftd with jemalloc, which a build with a sanitizer lacks. test/cluster/allocator.py has a function for
 * each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(allocator, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(allocator, "test/cluster/allocator.py", __VA_ARGS__)

SCRIPTED(a_node_has_no_huge_pages_even_if_they_are_asked_for)
SCRIPTED(an_idle_daemon_returns_the_gaps_between_its_values, IS_SLOW)
SCRIPTED(a_large_answer_takes_its_memory_only_once, IS_SLOW)
SCRIPTED(a_large_value_reuses_the_pages_of_the_one_before)
SCRIPTED(values_of_each_size_fill_the_store_under_a_limit_of_addresses, IS_SLOW)
SCRIPTED(info_and_memory_stats_have_the_figures_of_jemalloc, IS_SLOW)
