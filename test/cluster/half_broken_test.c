/* Tests real nodes whose large packets are dropped. test/cluster/half_broken.py has the steps. */
#include "check.h"
#include "cluster/lib/process.h"

/* The simulator runs the same code with the sanitizers (scenarios/links.c). */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

#define UNSHARE "/usr/bin/unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"

/* Returns the exit status. */
static int run(struct process *process, const char *const *arguments)
{
    process_start(process, "unshare", arguments, NULL);
    while (process->outputs[0] >= 0) /* the script has its own deadlines */
        process_read((struct process *[]){process}, 1, 1000);
    return process_await_end(process);
}

static void run_script(const char *mode)
{
    static const char TOOLS[] = "ip link add v1 type veth peer name v2 && ip link add br1 type bridge && "
                                "iptables -A INPUT -m length --length 1200:65535 -j DROP && "
                                "tc qdisc add dev v1 root tbf rate 2mbit burst 16kb latency 100ms";
    struct process trial = {0}, script = {0};
    bool has_tools = run(&trial, (const char *[]){UNSHARE, "sh", "-c", TOOLS, NULL}) == 0;
    process_fini(&trial);
    if (!has_tools)
        cr_skip_test("skipped: this needs a network of its own, with iptables");
    int status =
        run(&script, (const char *[]){UNSHARE, "/usr/bin/python3", "-B", "test/cluster/half_broken.py", mode, NULL});
    cr_assert_eq(status, 0, "%s", script.printed[1].text);
    process_fini(&script);
}

Test(half_broken, the_others_go_on_and_name_the_link_if_large_packets_vanish, .timeout = 300)
{
    run_script("plain");
}

Test(half_broken, the_others_go_on_if_large_packets_vanish_with_tls, .timeout = 300)
{
    run_script("tls");
}

#endif
