/* The real BullMQ removes 300,000 jobs in one script. test/cluster/long_work.py has a function for each test. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(kept_jobs, NEEDS("BullMQ"), .timeout = 300);

#define SCRIPTED(Name)                                                                                                 \
    TEST_DOES(                                                                                                         \
        kept_jobs, Name,                                                                                               \
        isolated_run_with("test/cluster/long_work.py", #Name, "test -d \"$CLIENTS/node_modules/bullmq\"", "BullMQ"))

SCRIPTED(bullmq_removes_its_kept_jobs_in_one_script)
SCRIPTED(bullmq_removes_them_once_and_whole_if_the_leader_dies_before_it_has_applied_them)
