/* Tests of mailraft top, and of what else shows the load. test/cluster/top.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(top, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(top, __VA_ARGS__)
#include "stubs/cluster/top.py"
