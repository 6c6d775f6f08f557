/* The slow test of test/cluster/memory_limits.py. */
#include "cluster/lib/isolated.h"

TestSuite(large_memory, IS_SLOW, .timeout = 1500);

Test(large_memory, no_load_takes_more_than_1_gib)
{
    isolated_run("test/cluster/memory_limits.py", "no_load_takes_more_than_1_gib");
}
