/* Tests of programs that are built outside the checkout. test/cluster/examples.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(examples, NEEDS("earlier releases"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(examples, __VA_ARGS__)
#include "stubs/cluster/examples.py"
