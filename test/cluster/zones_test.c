/* Tests of priorities and zones. test/cluster/zones.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(zones, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(zones, __VA_ARGS__)
#include "stubs/cluster/zones.py"
