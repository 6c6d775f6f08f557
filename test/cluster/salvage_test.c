/* Tests of saving the data that is left on a disk. test/cluster/salvage.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(salvage, .timeout = 120);

#define SCRIPTED(...) ISOLATED_TEST(salvage, __VA_ARGS__)
#include "stubs/cluster/salvage.py"
