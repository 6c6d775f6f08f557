/* Tests of redeliver-pops with real sockets. test/cluster/redelivery.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(redelivery, .timeout = 300);

#define TOOLS         "iptables -A INPUT -p tcp --dport 1 -j DROP"
#define SCRIPTED(...) ISOLATED_TEST(redelivery, "test/cluster/redelivery.py", __VA_ARGS__)
#define DROPPING(Name)                                                                                                 \
    Test(redelivery, Name, NEEDS("iptables"))                                                                          \
    {                                                                                                                  \
        isolated_run_with("test/cluster/redelivery.py", #Name, TOOLS, "iptables");                                     \
    }

DROPPING(only_a_job_that_has_not_arrived_returns)
DROPPING(that_holds_with_tls_after_init_for_queues)
SCRIPTED(a_worker_that_resets_its_connection_after_each_job_gets_each_once)
SCRIPTED(a_worker_that_stalls_never_gets_the_job_that_has_returned)
SCRIPTED(a_redis_conf_sets_it_but_does_not_undo_config_set)
