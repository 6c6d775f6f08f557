/* Tests real nodes whose clients give up their writes. test/cluster/abandoned.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(abandoned, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(abandoned, __VA_ARGS__)
#include "stubs/cluster/abandoned.py"
