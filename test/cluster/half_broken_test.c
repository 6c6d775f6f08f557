/* Tests real nodes whose links drop large packets, or are slow. test/cluster/half_broken.py has the steps. */
#include "cluster/lib/isolated.h"

TestSuite(half_broken, NEEDS("iptables"));

/* The simulator runs the same code with the sanitizers (scenarios/links.c). */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

static void run_script(const char *mode)
{
    static const char TOOLS[] = "ip link add v1 type veth peer name v2 && ip link add br1 type bridge && "
                                "iptables -A INPUT -m length --length 1200:65535 -m statistic --mode random "
                                "--probability 0.5 -j DROP && "
                                "tc qdisc add dev v1 root tbf rate 2mbit burst 16kb latency 100ms";
    isolated_run_with("test/cluster/half_broken.py", mode, TOOLS, "iptables");
}

Test(half_broken, the_others_go_on_and_name_the_link_if_large_packets_vanish, .timeout = 300)
{
    run_script("plain");
}

Test(half_broken, the_others_go_on_if_large_packets_vanish_with_tls, .timeout = 300)
{
    run_script("tls");
}

Test(half_broken, a_leader_with_a_bad_cable_hands_over_unless_all_cables_are_bad, .timeout = 300)
{
    run_script("lossy");
}

Test(half_broken, a_slow_link_with_a_large_buffer_causes_no_election, .timeout = 300)
{
    run_script("slow");
}

#endif
