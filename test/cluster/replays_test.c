/* Tests with the commands of libraries for .NET, Java and Go. test/cluster/replays.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(replays, .timeout = 300);

#define SCRIPTED(...) ISOLATED_TEST(replays, "test/cluster/replays.py", __VA_ARGS__)

SCRIPTED(stackexchange_redis_finds_all_sentinels_and_follows_the_master)
SCRIPTED(jedis_lettuce_and_redisson_follow_the_master_at_both_kinds_of_address)
SCRIPTED(rueidis_gets_the_answers_that_it_needs_without_a_leader, IS_SLOW)
SCRIPTED(a_sentinel_of_init_needs_tls_and_the_password_and_is_open_before_the_first_leader, IS_SLOW)
SCRIPTED(stackexchange_redis_is_prompted_to_ask_for_the_roles_again)
SCRIPTED(stackexchange_redis_finds_the_new_master_of_a_cluster)
SCRIPTED(redis_cli_backs_up_a_cluster_but_no_replica_is_fed)

Test(replays, the_answers_of_all_nodes_are_those_of_a_redis_cluster_with_one_shard, NEEDS("Redis 8"))
{
    isolated_run_with("test/cluster/replays.py", "the_answers_of_all_nodes_are_those_of_a_redis_cluster_with_one_shard",
                      "test -x \"$CLIENTS/redis/bin/redis-server\"", "Redis 8.8 from conda-forge");
}
SCRIPTED(go_redis_and_rueidis_trust_each_node_in_both_forms_of_the_manual, IS_TIMED)
SCRIPTED(a_failover_needs_the_right_to_a_transfer)
