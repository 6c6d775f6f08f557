/* Tests of cloned and rolled-back machines. test/cluster/copies.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(copies, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(copies, __VA_ARGS__)
#include "stubs/cluster/copies.py"
