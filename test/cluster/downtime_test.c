/* Tests that keys expire while a node is down. test/cluster/downtime.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(downtime, .timeout = 600);

#define SCRIPTED(Name) TEST_DOES(downtime, Name, isolated_run("test/cluster/downtime.py", #Name))

SCRIPTED(keys_expire_through_a_stop_and_a_restore_unless_that_is_turned_off)
