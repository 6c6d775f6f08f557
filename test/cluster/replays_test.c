/* Tests with the commands of libraries for .NET, Java and Go. test/cluster/replays.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(replays, .timeout = 300);

#define SCRIPTED(...)        ISOLATED_TEST(replays, __VA_ARGS__)
#define BESIDE_REDIS_8(Name) ISOLATED_TEST_BESIDE_REDIS_8(replays, Name)
#include "stubs/cluster/replays.py"
