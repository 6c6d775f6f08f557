/* Tests of commands and scripts that take seconds. test/cluster/long_work.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(long_work, .timeout = 300);

#define SCRIPTED(...)    ISOLATED_TEST(long_work, __VA_ARGS__)
#define WITH_BULLMQ(...) /* see others/kept_jobs_test.c */
#include "stubs/cluster/long_work.py"
