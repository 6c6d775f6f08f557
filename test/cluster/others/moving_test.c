/* Tests of mailraft-move, DUMP and RESTORE with real servers. test/cluster/moving.py has a function for each test. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "store/feature.h"

/* The mover has one thread, so the thread sanitizer could find no race in it. */
#ifndef CHECK_PLAIN_RUNNER

#define SPARE_PORTS 8

TestSuite(moving, NEEDS("Redis, Valkey and the first release"), .timeout = 300);

static void restart(struct cluster *cluster, int id, struct process *script)
{
    cluster_kill(cluster, id);
    cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    process_write(script, "done\n");
}

static void run_script(const char *path, const char *test, int node_count)
{
    struct cluster *cluster = serving_start(node_count, TOLERANT);
    struct process script = {0};
    char ports[1 + SPARE_PORTS][8];
    const char *arguments[7 + SPARE_PORTS] = {"/usr/bin/python3", "-B", path, test, cluster->folder};
    int holder; /* the ports stay reserved until the test's process ends */
    for (int i = 0; i <= SPARE_PORTS; i++) {
        snprintf(ports[i], sizeof ports[i], "%d", i == 0 ? cluster_node(cluster, 1)->client_port : port_hold(&holder));
        arguments[5 + i] = ports[i];
    }
    cluster_settle(cluster);
    serving_await_feature_level(cluster, FEATURE_HIGHEST);
    process_start(&script, test, arguments, NULL);
    for (const char *step; strcmp(step = process_expect(&script, "step: "), "step: the end") != 0;)
        if (strncmp(step, "step: kill ", strlen("step: kill ")) == 0)
            restart(cluster, strstr(step, "leader") != NULL ? cluster_settle(cluster) : 1, &script);
    int status = process_await_end(&script);
    cr_assert_eq(status, 0, "%s%s", script.printed[0].text, status != 0 ? script.printed[1].text : "");
    process_fini(&script);
    cluster_free(cluster);
}

#define IN_SCRIPT(Name, Nodes, Needs) TEST_DOES(moving, Name, Needs; run_script(SCRIPT_PATH, #Name, Nodes))

Test(moving, a_backup_is_a_source_and_a_damaged_file_is_none, IS_QUICK)
{
    run_script("test/cluster/moving.py", "a_backup_is_a_source_and_a_damaged_file_is_none", 1);
}

/* Tests with further programs run once, without a sanitizer. */
#ifndef CHECK_LEAKS

static void need(const char *variable, const char *rest, const char *lack)
{
    char path[CLUSTER_PATH_MAX];
    snprintf(path, sizeof path, "%s%s", getenv(variable), rest);
    if (access(path, X_OK) != 0)
        cr_skip_test("skipped: %s", lack);
}

static void need_servers(void)
{
    need("CLIENTS", "/redis/bin/redis-server", "Redis 8 is not installed (micromamba or its registry was missing)");
    need("CLIENTS", "/valkey/bin/valkey-server", "Valkey is not installed (micromamba or its registry was missing)");
}

static void need_bullmq(void)
{
    need("CLIENTS", "/node_modules/bullmq", "BullMQ is not installed (make test-cluster gets it with npm)");
}

static void need_first_release(void)
{
    need("MAILRAFTD_cadd401", "", "the earlier release is not built (make release-program needs the git history)");
}

Test(moving, drawn_commands_on_functions_are_answered_as_by_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "functions_are_the_same", 1);
}

Test(moving, memory_usage_unblock_and_monitor_are_as_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "inspection_is_the_same", 1);
}

Test(moving, drawn_commands_are_measured_unblocked_and_monitored_as_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "drawn_inspection_is_the_same", 1);
}

Test(moving, drawn_rules_allow_and_refuse_what_they_do_in_newer_servers)
{
    need_servers();
    run_script("test/cluster/newer.py", "rights_are_the_same", 1);
}

Test(moving, each_command_of_newer_servers_is_known_or_listed_in_the_manual)
{
    need_servers();
    run_script("test/cluster/newer.py", "commands_are_known_or_listed", 1);
}

#define SCRIPTED(Name) IN_SCRIPT(Name, 1, need_servers())
#include "stubs/cluster/moving_live.py"
#undef SCRIPTED

#define WITH_PROGRAMS IN_SCRIPT
#else
#define WITH_PROGRAMS(...)
#endif

#define SCRIPTED(Name)       IN_SCRIPT(Name, 1, (void)0)
#define ON_THREE_NODES(Name) IN_SCRIPT(Name, 3, (void)0)
#include "stubs/cluster/moving.py"
#include "stubs/cluster/moving_exact.py"
#include "stubs/cluster/moving_files.py"
#include "stubs/cluster/moving_trouble.py"

#endif
