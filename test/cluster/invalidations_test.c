/* Tests of CLIENT TRACKING, also beside a real Redis. test/cluster/invalidations.py does the work. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(invalidations, .timeout = 300);

Test(invalidations, are_those_of_redis_in_every_mode_and_at_every_node, NEEDS("Redis 8"))
{
    isolated_run_with("test/cluster/invalidations.py", "are_those_of_redis_in_every_mode_and_at_every_node",
                      "test -x \"$CLIENTS/redis/bin/redis-server\"", "Redis 8.8 from conda-forge");
}

ISOLATED_TEST(invalidations, "test/cluster/invalidations.py", name_the_keys_that_each_mode_tracks)
