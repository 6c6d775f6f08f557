/* Compares the reports of nodes with those of a real Redis. test/cluster/replies.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(replies, NEEDS("Redis 8"), .timeout = 300);

#define SCRIPTED(Name) ISOLATED_TEST_BESIDE_REDIS_8(replies, Name)
#include "stubs/cluster/replies.py"
