/* Tests with the commands of libraries for .NET, Java and Go. test/cluster/replays.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(replays, .timeout = 300);

#define SCRIPTED(Name) TEST_DOES(replays, Name, isolated_run("test/cluster/replays.py", #Name))

SCRIPTED(stackexchange_redis_finds_all_sentinels_and_follows_the_master)
SCRIPTED(rueidis_gets_the_answers_that_it_needs_without_a_leader)
SCRIPTED(a_sentinel_of_init_needs_tls_and_the_password_and_is_open_before_the_first_leader)
SCRIPTED(stackexchange_redis_is_prompted_to_ask_for_the_roles_again)
