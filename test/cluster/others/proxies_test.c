/* Tests members that reach each other through HAProxy. test/cluster/proxies.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(proxies, NEEDS("proxies"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(proxies, "test/cluster/proxies.py", __VA_ARGS__)

SCRIPTED(no_connection_of_an_idle_cluster_seems_idle_to_its_proxy)
SCRIPTED(a_silent_node_is_replaced_and_stays_out_when_it_wakes_up)
SCRIPTED(a_known_clone_stays_out_while_its_original_is_paused)
