/* The real BullMQ removes 300,000 jobs in one script. test/cluster/long_work.py has a function for each test. */
#include "cluster/lib/isolated.h"

TestSuite(kept_jobs, NEEDS("BullMQ"), .timeout = 300);

#define SCRIPTED(...) /* see long_work_test.c */
#define WITH_BULLMQ(Name)                                                                                              \
    TEST_DOES(kept_jobs, Name,                                                                                         \
              isolated_run_with(SCRIPT_PATH, #Name, "test -d \"$CLIENTS/node_modules/bullmq\"", "BullMQ"))
#include "stubs/cluster/long_work.py"
