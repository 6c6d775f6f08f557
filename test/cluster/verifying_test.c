/* Tests of mailraft verify. test/cluster/verifying.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(verifying, .timeout = 600);

#define SCRIPTED(...) ISOLATED_TEST(verifying, "test/cluster/verifying.py", __VA_ARGS__)

SCRIPTED(a_failover_of_redis_loses_writes, NEEDS("namespaces"))
SCRIPTED(a_lagging_replica_has_stale_reads_but_no_loss, NEEDS("namespaces"))
SCRIPTED(repeated_writes_and_half_transactions_are_found)
SCRIPTED(disks_that_lie_lose_writes_in_a_power_cut, IS_SLOW)
SCRIPTED(a_correct_cluster_passes_many_faults, IS_SLOW)
SCRIPTED(a_pause_has_its_node_and_its_length, NEEDS("namespaces"))
SCRIPTED(a_master_that_stays_demoted_is_a_pause_and_no_pass, NEEDS("namespaces"))
SCRIPTED(a_missing_key_proves_nothing_if_it_may_be_evicted)
SCRIPTED(too_little_evidence_is_no_pass, IS_SLOW)
SCRIPTED(each_url_has_its_own_login_and_mistakes_end_it_at_once, NEEDS("namespaces"))
SCRIPTED(a_failure_to_connect_names_the_next_step, NEEDS("namespaces"))
