/* Tests the status page in Chromium. The scripts have the steps. */
#include <unistd.h>

#include "check.h"
#include "cluster/lib/process.h"

TestSuite(status_page, NEEDS("Chromium"));

/* Tests with further programs run once, without a sanitizer. */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

static void run(const char *path)
{
    if (access("/usr/bin/chromium", X_OK) != 0)
        cr_skip_test("skipped: Chromium is not installed");
    struct process script = {0};
    process_start(&script, path, (const char *[]){"/usr/bin/python3", "-B", path, NULL}, NULL);
    while (script.outputs[0] >= 0) /* the script has its own deadlines, which add up to more than ours */
        process_read((struct process *[]){&script}, 1, 1000);
    int status = process_await_end(&script);
    cr_assert_eq(status, 0, "%s", script.printed[1].text);
    process_fini(&script);
}

Test(status_page, a_browser_watches_a_failover, .timeout = 300)
{
    run("test/cluster/status_page.py");
}

Test(status_page, a_browser_sees_only_what_was_recorded_in_outages, .timeout = 300)
{
    run("test/cluster/status_outages.py");
}

#endif
