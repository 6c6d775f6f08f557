/* Tests of mailraft verify. test/cluster/verifying.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(verifying, .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(verifying, __VA_ARGS__)
#include "stubs/cluster/verifying.py"
