/* Tests of cloned and rolled-back machines. test/cluster/copies.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(copies, .timeout = 300);

#define SCRIPTED(Name) TEST_DOES(copies, Name, isolated_run("test/cluster/copies.py", #Name))

SCRIPTED(a_clone_is_named_with_both_addresses)
SCRIPTED(the_node_with_the_newer_writes_is_backed_up_and_rejoins)
SCRIPTED(the_node_with_the_newer_writes_founds_the_cluster_anew)
SCRIPTED(a_backup_is_a_safe_copy_for_staging)
SCRIPTED(a_term_that_was_used_twice_shows_the_rollback)
