/* Tests of mailraftd in place of redis-server. Their Python scripts have a function for each test.
 * A marked one has a network and processes of its own, so it may use port 6379 and leave nodes in the background. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster/lib/isolated.h"

TestSuite(redis_server, .timeout = 300);

#define ALSO_SANITIZED(...) ISOLATED_TEST(redis_server, __VA_ARGS__)

#if defined(CHECK_PLAIN_RUNNER) || defined(CHECK_LEAKS)
#define SCRIPTED(...)
#define WITH_NEWER_SERVERS(...)
#else

static void need_newer_servers(void)
{
    char redis[256], valkey[256];
    snprintf(redis, sizeof redis, "%s/redis/installed", getenv("CLIENTS"));
    snprintf(valkey, sizeof valkey, "%s/valkey/installed", getenv("CLIENTS"));
    if (access(redis, F_OK) != 0 || access(valkey, F_OK) != 0)
        cr_skip_test("skipped: this needs Redis and Valkey from conda-forge");
}

#define SCRIPTED ALSO_SANITIZED
#define WITH_NEWER_SERVERS(Name)                                                                                       \
    Test(redis_server, Name, NEEDS("Redis 8 and Valkey"))                                                              \
    {                                                                                                                  \
        need_newer_servers();                                                                                          \
        isolated_run(SCRIPT_PATH, #Name);                                                                              \
    }

#endif

#include "stubs/cluster/lone.py"
#include "stubs/cluster/takeover.py"
#include "stubs/cluster/dumps.py"
#include "stubs/cluster/backup_jobs.py"
#include "stubs/cluster/throwaway.py"
