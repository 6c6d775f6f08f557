/* The manual's recipes on the smallest nodes. test/cluster/small_cluster.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(small_cluster, NEEDS("the last release"), .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(small_cluster, __VA_ARGS__)
#include "stubs/cluster/small_cluster.py"
