/* Tests of learners that are small, slow or away. test/cluster/learners.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(learners, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(learners, __VA_ARGS__)
#include "stubs/cluster/learners.py"
