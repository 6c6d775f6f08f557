/* Tests that deleted data leaves the disks. test/cluster/erasing.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(erasing, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(erasing, __VA_ARGS__)
#include "stubs/cluster/erasing.py"
