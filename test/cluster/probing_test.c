/* Tests of what applications find when they probe their Redis. test/cluster/probing.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(probing, .timeout = 120);

#define SCRIPTED(...) ISOLATED_TEST(probing, __VA_ARGS__)
#include "stubs/cluster/probing.py"
