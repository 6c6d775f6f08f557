/* Tests that deleted data leaves the disks. test/cluster/erasing.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(erasing, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(erasing, "test/cluster/erasing.py", __VA_ARGS__)

SCRIPTED(three_nodes_erase_a_record_while_they_serve, IS_SLOW)
SCRIPTED(backups_of_an_idle_node_do_not_keep_its_history_young, IS_SLOW)
SCRIPTED(a_failed_rewrite_does_not_prevent_a_stale_backup, IS_SLOW)
SCRIPTED(a_standalone_node_without_history_erases_a_record_and_restarts)
