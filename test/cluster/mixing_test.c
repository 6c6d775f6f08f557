/* A test of a connection that mixes its requests. */
#include "cluster/lib/isolated.h"

TestSuite(mixing, .timeout = 300);

#define SCRIPTED(...)    ISOLATED_TEST(mixing, __VA_ARGS__)
#define UNDER_LIMIT(...) /* see others/memory_limits_test.c */
#include "stubs/cluster/mixing.py"
