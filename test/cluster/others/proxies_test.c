/* Tests members that reach each other through HAProxy. test/cluster/proxies.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(proxies, NEEDS("proxies"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(proxies, __VA_ARGS__)
#include "stubs/cluster/proxies.py"
