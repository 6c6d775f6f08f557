/* Tests the status page in Chromium. test/cluster/status_page.py has the steps. */
#include <unistd.h>

#include "check.h"
#include "cluster/lib/process.h"

TestSuite(status_page, NEEDS("Chromium"));

/* Tests with further programs run once, without a sanitizer. */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

Test(status_page, a_browser_watches_a_failover, .timeout = 300)
{
    if (access("/usr/bin/chromium", X_OK) != 0)
        cr_skip_test("skipped: Chromium is not installed");
    struct process script = {0};
    process_start(&script, "status_page.py",
                  (const char *[]){"/usr/bin/python3", "-B", "test/cluster/status_page.py", NULL}, NULL);
    while (script.outputs[0] >= 0) /* the script has its own deadlines, which add up to more than ours */
        process_read((struct process *[]){&script}, 1, 1000);
    int status = process_await_end(&script);
    cr_assert_eq(status, 0, "%s", script.printed[1].text);
    process_fini(&script);
}

#endif
