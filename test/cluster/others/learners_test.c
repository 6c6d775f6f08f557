/* Tests of learners that are small, slow or away. test/cluster/learners.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(learners, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(learners, "test/cluster/learners.py", __VA_ARGS__)

SCRIPTED(a_slow_link_fills_no_disk_of_a_voter, IS_SLOW)
SCRIPTED(a_full_disk_of_a_learner_stops_no_write, IS_SLOW)
SCRIPTED(a_long_absence_fills_no_disk_of_a_voter, IS_SLOW)
SCRIPTED(a_smaller_node_gets_a_vote_only_after_maxmemory_is_lowered)
SCRIPTED(status_names_a_learner_that_holds_back_the_feature_level)
