/* Tests of nodes on disks of several sizes. test/cluster/volumes.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(volumes, NEEDS("namespaces"), .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(volumes, __VA_ARGS__)
#include "stubs/cluster/volumes.py"
