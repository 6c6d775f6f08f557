/* Tests of programs that are built outside the checkout. test/cluster/examples.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(examples, .timeout = 300);

#define SCRIPTED(Name) TEST_DOES(examples, Name, isolated_run("test/cluster/examples.py", #Name))

SCRIPTED(the_store_lasts_through_a_failover_a_restart_a_lost_majority_and_a_restore)
SCRIPTED(a_program_of_the_last_release_runs_with_this_library)
