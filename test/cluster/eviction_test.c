/* Tests of nodes that evict keys, and of the tools around them. test/cluster/eviction.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(eviction, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(eviction, __VA_ARGS__)
#include "stubs/cluster/eviction.py"
