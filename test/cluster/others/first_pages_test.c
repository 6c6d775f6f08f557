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
#include "stubs/cluster/first-pages"
