#include "cluster/lib/isolated.h"

#include "check.h"
#include "cluster/lib/process.h"

#define UNSHARE "/usr/bin/unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child"

/* Returns the exit status. */
static int run(struct process *process, const char *const *arguments)
{
    process_start(process, arguments[0], arguments, NULL);
    while (process->outputs[0] >= 0) /* the script has its own deadlines */
        process_read((struct process *[]){process}, 1, 1000);
    return process_await_end(process);
}

static void run_script(const char *const *arguments)
{
    struct process script = {0};
    int status = run(&script, arguments);
    cr_assert_eq(status, 0, "%s", script.printed[1].text);
    process_fini(&script);
}

void isolated_run(const char *path, const char *test)
{
    if (marks_test_is_quick())
        run_script((const char *[]){"env", "SHARES_NETWORK=1", "/usr/bin/python3", "-B", path, test, NULL});
    else
        isolated_run_with(path, test, "ip link set lo up && ip -6 route get ::1", "IPv6");
}

void isolated_run_with(const char *path, const char *test, const char *commands, const char *what)
{
    struct process trial = {0};
    bool has_tools = run(&trial, (const char *[]){UNSHARE, "sh", "-c", commands, NULL}) == 0;
    process_fini(&trial);
    if (!has_tools)
        cr_skip_test("skipped: this needs a network of its own, with %s", what);
    run_script((const char *[]){UNSHARE, "/usr/bin/python3", "-B", path, test, NULL});
}
