/* Tests of mailraft restart, and of pending restarts. restarts.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(restarts, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(restarts, __VA_ARGS__)
#include "stubs/cluster/restarts.py"
