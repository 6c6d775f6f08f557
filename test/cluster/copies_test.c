/* Tests of cloned and rolled-back machines. test/cluster/copies.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(copies, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(copies, "test/cluster/copies.py", __VA_ARGS__)

SCRIPTED(a_clone_is_named_with_both_addresses, IS_SLOW)
SCRIPTED(the_node_with_the_newer_writes_is_backed_up_and_rejoins, IS_SLOW)
SCRIPTED(the_node_with_the_newer_writes_founds_the_cluster_anew, IS_SLOW)
SCRIPTED(a_backup_is_a_safe_copy_for_staging)
SCRIPTED(a_term_that_was_used_twice_shows_the_rollback, IS_SLOW)
