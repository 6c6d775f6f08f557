/* Tests two clusters behind a proxy. test/cluster/sharding.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(sharding, NEEDS("proxies"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(sharding, "test/cluster/sharding.py", __VA_ARGS__)

SCRIPTED(the_proxy_of_the_manual_loses_no_write_in_six_failovers)
SCRIPTED(the_proxy_lacks_commands_and_misses_keys_if_it_ejects_a_cluster)
