/* The manual's recipes on the smallest nodes. test/cluster/small_cluster.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(small_cluster, NEEDS("the last release"), .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(small_cluster, "test/cluster/small_cluster.py", __VA_ARGS__)

SCRIPTED(v1_4_and_the_recipes_with_three_quarters_of_the_data)
SCRIPTED(v1_4_and_the_recipes_with_a_full_cache)
