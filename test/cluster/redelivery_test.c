/* Tests of redeliver-pops with real sockets. test/cluster/redelivery.py has a function for each. */
#include "cluster/lib/isolated.h"

TestSuite(redelivery, .timeout = 300);

#define TOOLS         "iptables -A INPUT -p tcp --dport 1 -j DROP"
#define SCRIPTED(...) ISOLATED_TEST(redelivery, __VA_ARGS__)
#define DROPPING(Name)                                                                                                 \
    Test(redelivery, Name, NEEDS("iptables"))                                                                          \
    {                                                                                                                  \
        isolated_run_with(SCRIPT_PATH, #Name, TOOLS, "iptables");                                                      \
    }
#include "stubs/cluster/redelivery.py"
