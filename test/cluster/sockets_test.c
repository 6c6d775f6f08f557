/* Tests of clients with TLS, subscribers and distant clients. test/cluster/sockets.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(sockets, .timeout = 300);

#define SCRIPTED(...)    ISOLATED_TEST(sockets, __VA_ARGS__)
#define UNDER_LIMIT(...) /* see others/memory_limits_test.c */
#include "stubs/cluster/sockets.py"
