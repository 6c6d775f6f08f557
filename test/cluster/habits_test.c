/* Tests of what operators bring from Redis. test/cluster/habits.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(habits, .timeout = 300);

#define SCRIPTED(Name) TEST_DOES(habits, Name, isolated_run("test/cluster/habits.py", #Name))

SCRIPTED(only_idle_clients_are_closed)
SCRIPTED(our_tools_outlast_the_timeout)
SCRIPTED(an_operator_gets_into_a_full_node)
SCRIPTED(the_slow_log_keeps_the_command_that_others_waited_for)
SCRIPTED(redis_insight_finds_a_sentinel_only_at_its_address)
SCRIPTED(the_usual_alerts_are_quiet_until_a_follower_dies)
SCRIPTED(info_counts_the_requests_by_their_path)
