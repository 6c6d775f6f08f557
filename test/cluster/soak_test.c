/* Tests of `make soak` itself. test/soak/soak_test.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(soak, NEEDS("iptables"), .timeout = 300);

#define TOOLS                                                                                                          \
    "PATH=$PATH:/usr/sbin:/sbin; ip link set lo up && iptables -A INPUT -p tcp -j REJECT --reject-with tcp-reset"
#define SCRIPTED(Name) TEST_DOES(soak, Name, isolated_run_with(SCRIPT_PATH, #Name, TOOLS, "iptables"))
#include "stubs/soak/soak_test.py"
