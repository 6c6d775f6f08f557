/* Compares CLIENT TRACKING with a real Redis. test/cluster/invalidations.py does the work. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(invalidations, .timeout = 300);

Test(invalidations, are_those_of_redis_in_every_mode_and_at_every_node)
{
    isolated_run_with("test/cluster/invalidations.py", "are_those_of_redis_in_every_mode_and_at_every_node",
                      "test -x \"$CLIENTS/redis/bin/redis-server\"", "Redis 8.8 from conda-forge");
}
