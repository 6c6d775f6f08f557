/* Compares the files of a standalone node with those of Redis 7.4, by the sequences of test/cluster/operators.py.
 * The long run belongs to a suite that only make test-release runs. */
#include "cluster/lib/isolated.h"

static void compare(const char *script, const char *name)
{
    isolated_run_with(script, name, "test -x \"$CLIENTS/redis-7.4/bin/redis-server\"", "Redis 7.4 from conda-forge");
}

#define SHORT_RUN(Name)                                                                                                \
    Test(operators, Name, NEEDS("Redis 7.4"), .timeout = 300)                                                          \
    {                                                                                                                  \
        compare(SCRIPT_PATH, #Name);                                                                                   \
    }

#define LONG_RUN(Name)                                                                                                 \
    Test(redis_server, Name, NEEDS("Redis 7.4"), .timeout = 900)                                                       \
    {                                                                                                                  \
        compare(SCRIPT_PATH, #Name);                                                                                   \
    }

#include "stubs/cluster/operators.py"
