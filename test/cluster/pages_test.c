/* Tests that run the lines of the README and of the manual. The named scripts have a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(pages, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(pages, __VA_ARGS__)
#include "stubs/cluster/pages.py"
#include "stubs/cluster/tutorial.py"
