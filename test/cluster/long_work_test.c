/* Tests of commands and scripts that take seconds. test/cluster/long_work.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(long_work, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(long_work, "test/cluster/long_work.py", __VA_ARGS__)

SCRIPTED(a_script_that_keeps_writing_outlasts_the_timeouts_and_is_only_a_pause, IS_SLOW)
SCRIPTED(a_user_can_log_in_and_kill_a_script_at_a_node_that_is_full_or_has_just_started, IS_SLOW)
