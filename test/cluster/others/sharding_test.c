/* Tests two clusters behind a proxy. test/cluster/sharding.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(sharding, NEEDS("proxies"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(sharding, __VA_ARGS__)
#include "stubs/cluster/sharding.py"
