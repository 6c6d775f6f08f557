/* Tests of what operators bring from Redis. test/cluster/habits.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(habits, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(habits, __VA_ARGS__)
#include "stubs/cluster/habits.py"
