/* Tests of programs that are built outside the checkout. test/cluster/examples.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(examples, NEEDS("earlier releases"), .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(examples, "test/cluster/examples.py", __VA_ARGS__)

SCRIPTED(the_store_lasts_through_a_failover_a_restart_a_lost_majority_and_a_restore)
SCRIPTED(v1_4_has_built_a_program_that_runs_with_this_library)
SCRIPTED(v1_4_comes_back_without_a_setting_and_its_backup_is_restored)
