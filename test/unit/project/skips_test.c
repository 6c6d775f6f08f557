/* Tests the scripts test/skips and test/run with made-up outputs. Must run in the top folder. */
#include "check.h"

#include <stdio.h>
#include <sys/wait.h>

#define NO_REDIS "'[SKIP] sets::like_redis: skipped: no redis-server 7.0 here' "
#define NO_TMPFS "'[SKIP] disks::full: skipped: may not mount a tmpfs' "
#define NO_TOOLS "'[SKIP] chaos::run: skipped: ip, iptables-restore or tc is not installed' "
#define PASSED   "'[PASS] glob::bytes_are_skipped: (0.00s)' "

#define PRINT(Lines) "printf '%s\\n' " Lines
#define RUN(Forbid, Program)                                                                                           \
    "file=$(mktemp) && trap 'rm $file' EXIT && FORBID_SKIPS=" Forbid " test/run tests $file " Program " 2>&1"

static char output[1000];

/* Returns the exit status of a command of the shell, and keeps its output. */
static int shell(const char *command)
{
    FILE *stream = popen(command, "r");
    cr_assert_not_null(stream);
    output[fread(output, 1, sizeof output - 1, stream)] = '\0';
    int status = pclose(stream);
    cr_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

Test(skips, they_are_counted_by_reason_with_the_most_frequent_first)
{
    cr_assert_eq(shell(PRINT(NO_REDIS NO_TMPFS PASSED NO_REDIS) "| test/skips -"), 0);
    cr_assert_str_eq(output, "Skipped tests: 3\n      2 no redis-server 7.0 here\n      1 may not mount a tmpfs\n");
}

Test(skips, a_run_without_any_says_so)
{
    cr_assert_eq(shell(PRINT(PASSED) "| test/skips -"), 0);
    cr_assert_str_eq(output, "Skipped tests: 0\n");
}

Test(skips, a_missing_output_is_an_error)
{
    cr_assert_neq(shell("test/skips test/no-such.log 2>&1"), 0);
}

Test(skips, they_fail_a_run_only_if_they_are_forbidden)
{
    cr_assert_eq(shell(RUN("", PRINT(NO_REDIS))), 0);
    cr_assert_eq(shell(RUN("1", PRINT(PASSED))), 0);
    cr_assert_eq(shell(RUN("1", PRINT(NO_REDIS))), 1);
    cr_assert_eq(shell(RUN("1", PRINT(NO_TOOLS))), 1);
    cr_assert_eq(shell(RUN("1", PRINT(NO_TMPFS))), 1);
    cr_assert_eq(shell(RUN("1", "sh -c \"echo " NO_TMPFS "; exit 3\"")), 3);
}
