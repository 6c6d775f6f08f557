/* Tests of mailraftd with jemalloc, which a build with a sanitizer lacks. test/cluster/allocator.py has a function for
 * each. */
#include "cluster/lib/isolated.h"

TestSuite(allocator, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(allocator, __VA_ARGS__)
#include "stubs/cluster/allocator.py"
