/* Tests of the tool with an operator's slips. test/cluster/slips.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(slips, IS_SLOW, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(slips, __VA_ARGS__)
#include "stubs/cluster/slips.py"
