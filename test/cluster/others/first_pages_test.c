/* Tests of the first recipes of the manual, on machines that are namespaces. The script test/cluster/first-pages has a
 * function for each test. */
#include "check.h"
#include "cluster/lib/process.h"

#define UNSHARE "/usr/bin/env", "unshare", "--mount", "--net", "--pid", "--mount-proc", "--kill-child"

TestSuite(first_pages, NEEDS("root"), .timeout = 300);

static void follow(const char *recipe)
{
    static const char TOOLS[] = "ip link add v1 type veth peer name v2 && ip link add br1 type bridge && "
                                "ip address add fd78::1/64 dev br1 && setpriv --reuid 1234 true && "
                                "mount -t tmpfs tmpfs /run && mkdir /run/upper /run/work && "
                                "mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc";
    struct process trial = {0};
    process_start(&trial, "unshare", (const char *[]){UNSHARE, "sh", "-c", TOOLS, NULL}, NULL);
    bool has_tools = process_await_end(&trial) == 0;
    process_fini(&trial);
    if (!has_tools)
        cr_skip_test("skipped: this needs root, with namespaces, overlays and IPv6");
    process_run_steps((const char *[]){UNSHARE, "test/cluster/first-pages", recipe, NULL});
}

#define SCRIPTED(Name) TEST_DOES(first_pages, Name, follow(#Name))

SCRIPTED(one_node_starts_with_one_line)
SCRIPTED(three_machines_with_tls_take_eight_commands)
SCRIPTED(certificates_are_renewed_under_a_connected_client)
SCRIPTED(one_node_grows_into_three_under_load)
SCRIPTED(an_off_site_replica_takes_over_when_the_region_is_lost)
SCRIPTED(folders_work_however_they_are_copied)
SCRIPTED(the_doctor_follows_a_change_of_all_credentials)
SCRIPTED(a_firewall_between_the_followers_is_reported_until_it_is_gone)
