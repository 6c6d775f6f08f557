/* isolated.h - runs a test of a Python script with a network and processes of its own. So the test may use any port,
 * and all that it has started ends with it.
 *
 * A quick test (marks.h) must also run where such namespaces are denied, so it never gets them. It must take each port
 * from port_of() in daemon.py, and start each program with spawn(). */
#ifndef CLUSTER_ISOLATED_H
#define CLUSTER_ISOLATED_H

#include "check.h"

/* Fails unless the script ends with status 0. Skips the test if the machine allows no such namespaces. */
void isolated_run(const char *path, const char *test);

/* Does so only if these commands of sh work in such namespaces. what: the tools, for the reason of a skip. */
void isolated_run_with(const char *path, const char *test, const char *commands, const char *what);

/* These macros are for the lines that test/stubs generates, which also define SCRIPT_PATH. */

/* Defines a test that runs the script's function of the same name. A mark may follow the name. */
#define ISOLATED_TEST(Suite, ...) ISOLATED_TEST_WITH(Suite, __VA_ARGS__, .disabled = false)
#define ISOLATED_TEST_WITH(Suite, Name, ...)                                                                           \
    Test(Suite, Name, __VA_ARGS__)                                                                                     \
    {                                                                                                                  \
        isolated_run(SCRIPT_PATH, #Name);                                                                              \
    }

#define ISOLATED_TEST_BESIDE_REDIS_8(Suite, Name)                                                                      \
    Test(Suite, Name, NEEDS("Redis 8"))                                                                                \
    {                                                                                                                  \
        isolated_run_with(SCRIPT_PATH, #Name, "test -x \"$CLIENTS/redis/bin/redis-server\"",                           \
                          "Redis 8.8 from conda-forge");                                                               \
    }

#endif
