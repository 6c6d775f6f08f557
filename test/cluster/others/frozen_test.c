/* Today's programs open what earlier releases have left in a crash. test/cluster/frozen.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(frozen, NEEDS("namespaces"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(frozen, __VA_ARGS__)
#include "stubs/cluster/frozen.py"
