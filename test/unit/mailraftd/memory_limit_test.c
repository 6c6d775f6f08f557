#include "mailraftd/memory_limit.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "check.h"

#define MIB (1024 * 1024)

static char root[64];
static struct memory_limit limit;

static void make_root(void)
{
    snprintf(root, sizeof root, "/tmp/mailraft-limit-XXXXXX");
    cr_assert_not_null(mkdtemp(root));
}

static void remove_root(void)
{
    char command[100];
    snprintf(command, sizeof command, "rm -r %s", root);
    cr_assert_eq(system(command), 0);
}

TestSuite(memory_limit, .init = make_root, .fini = remove_root);

/* Writes a file below the root, and makes its folders. */
static void write_file(const char *path, const char *text)
{
    char command[1000];
    snprintf(command, sizeof command, "mkdir -p $(dirname %s%s) && printf '%s' >%s%s", root, path, text, root, path);
    cr_assert_eq(system(command), 0);
}

/* Returns the end of the source's name, behind the root. */
static const char *source(void)
{
    memory_limit_find(root, &limit);
    return strncmp(limit.source, root, strlen(root)) == 0 ? limit.source + strlen(root) : limit.source;
}

Test(memory_limit, is_the_machines_memory_if_nothing_else_limits_it)
{
    cr_assert_str_eq(source(), "the machine");
    cr_assert_eq(limit.bytes, (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE));
}

Test(memory_limit, is_the_smallest_of_a_control_group_and_those_above_it)
{
    write_file("/proc/self/cgroup", "0::/pods/one/node\n");
    write_file("/sys/fs/cgroup/pods/one/node/memory.max", "max\n");
    write_file("/sys/fs/cgroup/pods/one/memory.max", "20971520\n");
    write_file("/sys/fs/cgroup/pods/memory.max", "31457280\n");
    cr_assert_str_eq(source(), "/sys/fs/cgroup/pods/one/memory.max");
    cr_assert_eq(limit.bytes, 20 * MIB);
    write_file("/sys/fs/cgroup/pods/one/node/memory.high", "10485760\n");
    cr_assert_str_eq(source(), "/sys/fs/cgroup/pods/one/node/memory.high");
    cr_assert_eq(limit.bytes, 10 * MIB);
}

Test(memory_limit, is_found_in_a_container_that_sees_its_own_group_as_the_highest)
{
    write_file("/proc/self/cgroup", "0::/\n");
    write_file("/sys/fs/cgroup/memory.max", "20971520\n");
    cr_assert_str_eq(source(), "/sys/fs/cgroup/memory.max");
    write_file("/proc/self/cgroup", "0::/docker/0123456789ab\n"); /* the path that the group has outside */
    cr_assert_str_eq(source(), "/sys/fs/cgroup/memory.max");
    cr_assert_eq(limit.bytes, 20 * MIB);
}

Test(memory_limit, is_found_in_control_groups_of_version_1)
{
    write_file("/proc/self/cgroup", "11:cpu,cpuacct:/a\n4:memory:/docker/b\n1:name=systemd:/c\n0::/d\n");
    write_file("/sys/fs/cgroup/memory/docker/b/memory.limit_in_bytes", "9223372036854771712\n"); /* none */
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    cr_assert_str_eq(source(), "the machine");
    write_file("/sys/fs/cgroup/memory/docker/b/memory.limit_in_bytes", "20971520\n");
    cr_assert_str_eq(source(), "/sys/fs/cgroup/memory/docker/b/memory.limit_in_bytes");
    cr_assert_eq(limit.bytes, 20 * MIB);
}

Test(memory_limit, is_that_of_a_group_out_of_sight_in_version_1)
{
    write_file("/proc/self/cgroup", "4:memory:/task/container\n");
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "31457280\n");
    write_file("/sys/fs/cgroup/memory/memory.stat", "rss 5\nhierarchical_memory_limit 20971520\ntotal_rss 5\n");
    cr_assert_str_eq(source(), "/sys/fs/cgroup/memory/memory.stat");
    cr_assert_eq(limit.bytes, 20 * MIB);
    cr_assert_eq(limit.visible_bytes, 30 * MIB);
}

Test(memory_limit, is_not_misled_by_files_that_make_no_sense)
{
    write_file("/proc/self/cgroup", "\n:\n::\n0::/../..\nmemory\n4:memory:no-slash\n0::");
    write_file("/sys/fs/cgroup/memory.max", "");
    cr_assert_str_eq(source(), "the machine");
}

/* Sets a limit of this process only while the function runs, because a sanitizer needs more memory before and after. */
static void expect_limit(__rlimit_resource_t resource, rlim_t bytes, const char *expected)
{
    const struct rlimit lowered = {bytes, RLIM_INFINITY}, none = {RLIM_INFINITY, RLIM_INFINITY};
    cr_assert_str_eq(source(), "the machine");
    cr_assert_eq(setrlimit(resource, &lowered), 0);
    const char *found = source();
    cr_assert_eq(setrlimit(resource, &none), 0);
    cr_assert_str_eq(found, expected);
    cr_assert_eq(limit.bytes, bytes);
}

Test(memory_limit, is_that_of_the_process_if_it_is_smaller)
{
    expect_limit(RLIMIT_DATA, 800 * (rlim_t)MIB, "ulimit -d");
    expect_limit(RLIMIT_AS, 700 * (rlim_t)MIB, "ulimit -v");
}
