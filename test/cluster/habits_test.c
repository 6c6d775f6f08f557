/* Tests of what operators bring from Redis. test/cluster/habits.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(habits, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(habits, "test/cluster/habits.py", __VA_ARGS__)

SCRIPTED(only_idle_clients_are_closed)
SCRIPTED(our_tools_outlast_the_timeout, IS_SLOW)
SCRIPTED(a_tool_that_is_paused_in_its_handshake_goes_on)
SCRIPTED(an_operator_gets_into_a_full_node, NEEDS("namespaces"))
SCRIPTED(the_slow_log_keeps_the_command_that_others_waited_for, IS_SLOW)
SCRIPTED(redis_insight_finds_a_sentinel_only_at_its_address, NEEDS("namespaces"))
SCRIPTED(the_usual_alerts_are_quiet_until_a_follower_dies, IS_SLOW)
SCRIPTED(info_counts_the_requests_by_their_path)
