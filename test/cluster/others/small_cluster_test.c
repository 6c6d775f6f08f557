/* The manual's recipes on the smallest nodes. test/cluster/small_cluster.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(small_cluster, .timeout = 600);

#define SCRIPTED(Name) TEST_DOES(small_cluster, Name, isolated_run("test/cluster/small_cluster.py", #Name))

SCRIPTED(v1_1_and_the_recipes_with_three_quarters_of_the_data)
SCRIPTED(v1_1_and_the_recipes_with_a_full_cache)
