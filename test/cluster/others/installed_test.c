/* Tests the library as `make install` leaves it in an empty prefix, which MAILRAFT_PREFIX names. The nodes of one
 * cluster run different builds of an example: C and C++, shared and static. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/lib/cluster.h"

TestSuite(installed, NEEDS("the installed library"));

#define NODES 4
#define ADDS  300 /* at each node that survives */

static const char *const BUILDS[NODES] = {"c-shared", "c-static", "c++-shared", "c++-static"};
static struct process programs[NODES];

static const char *prefix(void)
{
    const char *path = getenv("MAILRAFT_PREFIX");
    cr_assert_not_null(path, "MAILRAFT_PREFIX must name an installation; run make test-cluster");
    return path;
}

/* Starts the builds of an example. file: its second argument, in the cluster's folder; NULL: none. */
static struct cluster *start(const char *example, const char *file)
{
    struct cluster *cluster = cluster_new(NODES, TOLERANT);
    process_run((const char *[]){"test/cluster/build-examples", prefix(), cluster->folder, example, NULL});
    for (int i = 0; i < NODES; i++) {
        char program[CLUSTER_PATH_MAX], name[32], config[CLUSTER_PATH_MAX], path[CLUSTER_PATH_MAX];
        snprintf(name, sizeof name, "node%d.json", i + 1);
        cluster_path(cluster, BUILDS[i], program);
        cluster_path(cluster, name, config);
        cluster_path(cluster, file != NULL ? file : "", path);
        process_start(&programs[i], BUILDS[i], (const char *[]){program, config, file != NULL ? path : NULL, NULL},
                      NULL);
    }
    return cluster;
}

static void finish(struct cluster *cluster)
{
    for (int i = 0; i < NODES; i++) {
        cr_assert_eq(programs[i].printed[1].size, 0, "%s wrote to standard error", BUILDS[i]);
        process_fini(&programs[i]);
    }
    cluster_free(cluster);
}

/* Runs a script with the prefix as $1, and fails if it prints anything. */
static void assert_silent(const char *script)
{
    struct process shell = {0};
    process_start(&shell, "bash", (const char *[]){"/bin/bash", "-c", script, "bash", prefix(), NULL}, NULL);
    process_await_end(&shell);
    for (int i = 0; i < 2; i++)
        cr_assert_eq(shell.printed[i].size, 0, "%s printed:\n%s", script, shell.printed[i].text);
    process_fini(&shell);
}

Test(installed, the_first_program_of_the_page_keeps_its_total_across_runs)
{
    struct cluster *cluster = cluster_new(1, TOLERANT);
    char script[CLUSTER_PATH_MAX + 600];
    snprintf(script, sizeof script,
             "export PKG_CONFIG_LIBDIR=$(realpath \"$1\")/lib/pkgconfig LD_LIBRARY_PATH=$(realpath \"$1\")/lib;"
             "block=$PWD/test/cluster/lib/block page=$PWD/src/embedding.md; cd '%s' || exit;"
             "\"$block\" \"$page\" 'int main' >total.c;"
             "\"$block\" \"$page\" 'cc -o total' | sed s/:7191/:%d/ >steps;"
             "bash -e steps 2>&1 | diff - <(printf 'total 5\\ntotal 10\\n')",
             cluster->folder, cluster_node(cluster, 1)->port);
    assert_silent(script);
    cluster_free(cluster);
}

Test(installed, both_libraries_export_exactly_what_the_headers_declare)
{
    assert_silent("declared() { cat \"$1\"/include/mailraft/*.h | sed -nE '/^(extern|[a-z].*\\()/ "
                  "s/.*\\b(mailraft_[a-z_]+\\(|MAILRAFT_[A-Z_]+;).*/\\1/p' | tr -d '(;' | sort; };"
                  "names() { nm -g --defined-only \"$@\" | awk 'NF == 3 && $2 != \"A\" { print $3 }' |"
                  "          sed 's/@.*//' | sort; };"
                  "declared \"$1\" | grep -x mailraft_node_open >/dev/null || echo nothing is declared;"
                  "diff <(declared \"$1\") <(names \"$1/lib/libmailraft.a\");"
                  "diff <(declared \"$1\") <(names -D \"$1/lib/libmailraft.so\")");
}

Test(installed, the_library_needs_nothing_of_the_store_and_has_no_means_to_catch_signals_or_print)
{
    assert_silent("readelf -d \"$1/lib/libmailraft.so\" | grep NEEDED |"
                  "    grep -vE '\\[(ld-|ld64|lib(c|pthread|json-c|protobuf-c|ssl|crypto|xxhash|sodium)\\.)';"
                  "nm \"$1/lib/libmailraft.a\" | grep -E ' (lua|store_|keyspace_|mallctl|mallopt|malloc_conf)';"
                  "nm -u \"$1/lib/libmailraft.a\" | grep -wE 'signal|sigaction|stdout|printf|puts|exit'");
}

Test(installed, the_headers_leave_the_warnings_of_a_program_as_they_are)
{
    assert_silent("printf '#include <mailraft/node.h>\\nint *number = (long *)0;' | cc -I \"$1/include\" "
                  "-Wno-error=incompatible-pointer-types -fsyntax-only -x c - 2>/dev/null || echo it is an error");
}

/* Returns the next sum that a counter prints. */
static uint64_t next_sum(int node, int *leader_id)
{
    const char *line = process_expect(&programs[node], " ");
    cr_assert(strncmp(line, "sum ", 4) == 0, "%s: %s", BUILDS[node], line);
    char *end;
    uint64_t sum = strtoull(line + 4, &end, 10);
    *leader_id = (int)strtol(end + strlen(" (node "), NULL, 10);
    return sum;
}

Test(installed, the_counter_loses_and_doubles_nothing_when_its_leader_is_killed)
{
    struct cluster *cluster = start("counter", NULL);
    int leader_id = 0, ignored;
    for (int i = 0; i < NODES || leader_id == 0; i++) {
        process_write(&programs[i % NODES], "get\n");
        cr_assert_eq(next_sum(i % NODES, &leader_id), 0);
    }
    int victim = leader_id - 1;
    process_signal(&programs[victim], SIGSTOP); /* so it cannot be done with all before it is killed */
    for (int add = 0; add < ADDS; add++)
        for (int i = 0; i < NODES; i++)
            if (i != victim)
                process_write(&programs[i], "1\n");
    process_signal(&programs[victim], SIGCONT);

    static bool was_answered[(NODES - 1) * ADDS + 1];
    for (int add = 0; add < ADDS; add++)
        for (int i = 0; i < NODES; i++) {
            if (i == victim)
                continue;
            uint64_t sum = next_sum(i, &ignored);
            cr_assert(sum >= 1 && sum <= (NODES - 1) * ADDS && !was_answered[sum], "sum %" PRIu64, sum);
            was_answered[sum] = true;
            if (add == 0)
                process_signal(&programs[victim], SIGKILL);
        }
    for (int i = 0; i < NODES; i++)
        if (i != victim) {
            process_write(&programs[i], "get\n");
            cr_assert_eq(next_sum(i, &leader_id), (NODES - 1) * ADDS);
            cr_assert_neq(leader_id, victim + 1);
        }
    for (int i = 0; i < NODES; i++) {
        process_close_input(&programs[i]);
        cr_assert_eq(process_await_end(&programs[i]), i == victim ? 128 + SIGKILL : 0);
    }
    finish(cluster);
}

/* Waits until a job of a term above *term has this result. Returns the node, and sets *term. */
static int await_job(uint64_t *term, const char *result)
{
    static const char JOB[] = "job in term ";
    struct process *all[NODES];
    for (int i = 0; i < NODES; i++)
        all[i] = &programs[i];
    for (int64_t until_ms = process_now_ms() + PROCESS_WAIT_MS;; process_read(all, NODES, 100)) {
        cr_assert_lt(process_now_ms(), until_ms, "no job after term %" PRIu64 " was %s", *term, result);
        for (int i = 0; i < NODES; i++)
            for (const char *line; (line = process_next_line(&programs[i])) != NULL;)
                if (strncmp(line, JOB, strlen(JOB)) == 0 && strstr(line, result) != NULL &&
                    strtoull(line + strlen(JOB), NULL, 10) > *term) {
                    *term = strtoull(line + strlen(JOB), NULL, 10);
                    return i;
                }
    }
}

Test(installed, the_job_moves_to_the_next_leader_and_an_older_term_is_fenced_off)
{
    struct cluster *cluster = start("leader", "fence");
    uint64_t term = 0;
    int first = await_job(&term, "done");
    for (int i = 0; i < NODES; i++) /* then all know that the cluster is born */
        process_expect(&programs[i], i == first ? "leading in term " : " in term ");
    process_signal(&programs[first], SIGKILL);
    cr_assert_eq(process_await_end(&programs[first]), 128 + SIGKILL);
    cr_assert_neq(await_job(&term, "done"), first);

    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "fence", path);
    process_run((const char *[]){"/usr/bin/flock", path, "sh", "-c", "echo 1000000 >\"$0\"", path, NULL});
    term--;
    await_job(&term, "fenced off");
    for (int i = 0; i < NODES; i++)
        if (i != first) {
            process_signal(&programs[i], SIGTERM);
            cr_assert_eq(process_await_end(&programs[i]), 0);
        }
    finish(cluster);
}
