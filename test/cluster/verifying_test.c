/* Tests of mailraft verify. test/cluster/verifying.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(verifying, .timeout = 600);

#define SCRIPTED(Name) TEST_DOES(verifying, Name, isolated_run("test/cluster/verifying.py", #Name))

SCRIPTED(a_failover_of_redis_loses_writes)
SCRIPTED(a_lagging_replica_has_stale_reads_but_no_loss)
SCRIPTED(repeated_writes_and_half_transactions_are_found)
SCRIPTED(disks_that_lie_lose_writes_in_a_power_cut)
SCRIPTED(a_correct_cluster_passes_100_faults)
SCRIPTED(a_pause_has_its_node_and_its_length)
SCRIPTED(a_master_that_stays_demoted_is_a_pause_and_no_pass)
SCRIPTED(a_missing_key_proves_nothing_if_it_may_be_evicted)
SCRIPTED(too_little_evidence_is_no_pass)
SCRIPTED(each_url_has_its_own_login_and_mistakes_end_it_at_once)
