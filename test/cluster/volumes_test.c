/* Tests of nodes on disks of several sizes. test/cluster/volumes.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(volumes, NEEDS("namespaces"), .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(volumes, "test/cluster/volumes.py", __VA_ARGS__)

SCRIPTED(a_small_volume_keeps_taking_writes_of_all_sizes)
SCRIPTED(a_volume_that_others_fill_keeps_taking_writes)
SCRIPTED(a_volume_that_is_full_of_large_values_can_be_emptied)
SCRIPTED(padding_causes_snapshots_only_on_a_disk_without_much_room)
SCRIPTED(a_backup_gets_signs_of_progress_only_if_it_asks_for_them)
