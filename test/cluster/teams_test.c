/* Tests of several teams on one cluster. test/cluster/teams.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(teams, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(teams, __VA_ARGS__)
#include "stubs/cluster/teams.py"
