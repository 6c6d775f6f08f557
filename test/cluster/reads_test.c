/* Tests of the reads that a node answers from its own copy. test/cluster/reads.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(reads, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(reads, "test/cluster/reads.py", __VA_ARGS__)

SCRIPTED(every_node_answers_its_own_clients_and_sees_the_last_write)
SCRIPTED(a_read_at_the_leader_takes_its_turn_while_the_applier_never_rests, IS_SLOW)
