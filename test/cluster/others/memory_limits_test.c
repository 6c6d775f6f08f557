/* Tests of nodes under a limit of memory, which a sanitizer would use up. test/cluster/memory_limits.py has a function
 * for each. */
#include "cluster/lib/isolated.h"

TestSuite(memory_limits, NEEDS("namespaces"), .timeout = 900);

#define UNDER_LIMIT(...) ISOLATED_TEST(memory_limits, __VA_ARGS__)
#define SCRIPTED         UNDER_LIMIT
#include "stubs/cluster/memory_limits.py"
#include "stubs/cluster/undo_sizes.py"

/* The other tests of these scripts have suites of their own. */
#undef SCRIPTED
#define SCRIPTED(...)
#include "stubs/cluster/mixing.py"
#include "stubs/cluster/sockets.py"
