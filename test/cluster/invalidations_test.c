/* Tests of CLIENT TRACKING, also beside a real Redis. test/cluster/invalidations.py does the work. */
#include "cluster/lib/isolated.h"

TestSuite(invalidations, .timeout = 300);

#define SCRIPTED(...)        ISOLATED_TEST(invalidations, __VA_ARGS__)
#define BESIDE_REDIS_8(Name) ISOLATED_TEST_BESIDE_REDIS_8(invalidations, Name)
#include "stubs/cluster/invalidations.py"
