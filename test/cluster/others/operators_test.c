/* Compares the files of a standalone node with those of Redis 7.4, by the sequences of test/cluster/operators.py.
 * The long run belongs to a suite that only make test-release runs. */
#include "cluster/lib/isolated.h"

TestSuite(operators, .timeout = 300);

#define WITH_REDIS_7_4(Name, Suite)                                                                                    \
    Test(Suite, Name, NEEDS("Redis 7.4"), .timeout = 900)                                                              \
    {                                                                                                                  \
        isolated_run_with(SCRIPT_PATH, #Name, "test -x \"$CLIENTS/redis-7.4/bin/redis-server\"",                       \
                          "Redis 7.4 from conda-forge");                                                               \
    }

#include "stubs/cluster/operators.py"
