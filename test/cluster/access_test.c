/* Tests that access which the operator has denied is really denied. test/cluster/access.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(access, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(access, __VA_ARGS__)
#include "stubs/cluster/access.py"
