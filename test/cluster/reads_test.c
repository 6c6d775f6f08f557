/* Tests of the reads that a node answers from its own copy. test/cluster/reads.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(reads, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(reads, __VA_ARGS__)
#include "stubs/cluster/reads.py"
