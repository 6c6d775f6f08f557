/* Tests of `make soak` itself. test/soak/soak_test.py has a function for each. */
#include "check.h"
#include "cluster/lib/isolated.h"

TestSuite(soak, NEEDS("iptables"), .timeout = 300);

#define TOOLS                                                                                                          \
    "PATH=$PATH:/usr/sbin:/sbin; ip link set lo up && iptables -A INPUT -p tcp -j REJECT --reject-with tcp-reset"
#define SCRIPTED(Name) TEST_DOES(soak, Name, isolated_run_with("test/soak/soak_test.py", #Name, TOOLS, "iptables"))

SCRIPTED(one_fault_of_each_kind_loses_no_write)
SCRIPTED(a_lost_write_is_noticed)
SCRIPTED(a_node_that_died_before_it_was_killed_is_noticed)
SCRIPTED(a_load_has_not_recovered_while_one_node_fails_it)
SCRIPTED(only_a_gauge_that_keeps_growing_fails)
