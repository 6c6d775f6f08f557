/* Tests of mailraft undo --merge. test/cluster/merging.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(merging, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(merging, __VA_ARGS__)
#include "stubs/cluster/merging.py"
