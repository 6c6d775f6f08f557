/* Tests that keys expire while a node is down. test/cluster/downtime.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(downtime, .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(downtime, "test/cluster/downtime.py", __VA_ARGS__)

SCRIPTED(keys_expire_through_a_stop_and_a_restore_unless_that_is_turned_off)
