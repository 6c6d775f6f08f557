/* Tests that keys expire while a node is down. test/cluster/downtime.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(downtime, .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(downtime, __VA_ARGS__)
#include "stubs/cluster/downtime.py"
