/* Tests of what a node reports to systemd. The test has the socket, and runs one node of three, so nobody leads. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "cluster/lib/bad_machine.h"
#include "cluster/lib/serving.h"
#include "sockets.h"

#define SILENCE_MS 500 /* how long a test listens for a report that must not come; a slow node cannot fail this */

/* Opens the socket to which all nodes report that the test starts afterwards. */
static int open_reports(const struct cluster *cluster)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s/notify", cluster->folder);
    int reports = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(bind(reports, (struct sockaddr *)&address, sizeof address), 0);
    setenv("NOTIFY_SOCKET", address.sun_path, 1);
    unsetenv("WATCHDOG_USEC");
    unsetenv("WATCHDOG_PID");
    return reports;
}

/* Returns whether a report comes in time. Fails if it has another text. */
static bool take_report(int reports, const char *expected, int wait_ms)
{
    char text[100] = "";
    if (poll(&(struct pollfd){.fd = reports, .events = POLLIN}, 1, wait_ms) != 1)
        return false;
    cr_assert(recv(reports, text, sizeof text - 1, 0) > 0);
    cr_assert_str_eq(text, expected);
    return true;
}

Test(supervisor, a_node_reports_when_its_ports_are_bound_and_when_it_stops)
{
    struct cluster *cluster = serving_new(3, NULL);
    int reports = open_reports(cluster), holder, admin_port = port_hold(&holder);
    char settings[100];
    snprintf(settings, sizeof settings, "\"listen\":{\"admin\":\"127.0.0.1:%d\"}", admin_port);
    cluster_write_config_of(cluster, 1, settings);
    struct bad_machine disk; /* the port for peers is bound after the data folder is open */
    bad_machine_init(&disk, cluster, "disk", "stall");
    bad_machine_arm(&disk);
    cluster_start_node(cluster, 1, disk.environment);
    bad_machine_await(&disk, cluster);
    cr_assert(!take_report(reports, "READY=1", SILENCE_MS));

    bad_machine_disarm(&disk);
    cr_assert(take_report(reports, "READY=1", WAIT_MS));
    close(plain_connect((uint16_t)cluster_node(cluster, 1)->port));
    close(plain_connect((uint16_t)cluster_node(cluster, 1)->client_port));
    close(plain_connect((uint16_t)admin_port));

    cluster_stop(cluster, 1);
    cr_assert(take_report(reports, "STOPPING=1", WAIT_MS));
    close(holder);
    close(reports);
    cluster_free(cluster);
}

/* Stops only the first thread of a process, which is the server's. */
static void hold_server(pid_t pid)
{
    cr_assert(ptrace(PTRACE_SEIZE, pid, NULL, NULL) == 0);
    cr_assert(ptrace(PTRACE_INTERRUPT, pid, NULL, NULL) == 0);
    cr_assert(waitpid(pid, NULL, 0) == pid);
}

Test(supervisor, the_watchdog_is_fed_only_while_the_loop_of_the_server_runs)
{
    struct cluster *cluster = cluster_new(3, NULL);
    int reports = open_reports(cluster);
    cluster_start_node(cluster, 1, (const char *[]){"WATCHDOG_USEC=200000", NULL});
    cr_assert(take_report(reports, "READY=1", WAIT_MS));
    cr_assert(take_report(reports, "WATCHDOG=1", WAIT_MS));

    pid_t pid = cluster_node(cluster, 1)->process.pid;
    hold_server(pid);
    while (take_report(reports, "WATCHDOG=1", 0))
        continue;
    /* One report may be on its way, and the server's last status may cause another. */
    for (int late = 1; take_report(reports, "WATCHDOG=1", SILENCE_MS); late++)
        cr_assert_leq(late, 2);

    cr_assert(ptrace(PTRACE_DETACH, pid, NULL, NULL) == 0);
    for (int i = 0; i < 3; i++)
        cr_assert(take_report(reports, "WATCHDOG=1", WAIT_MS));
    close(reports);
    cluster_free(cluster);
}

/* The thread sanitizer runs a handler of SIGABRT even in the middle of its own code, and could then hang. */
#ifndef CHECK_PLAIN_RUNNER
Test(supervisor, the_signal_of_the_watchdog_ends_a_node)
{
    cr_assert_eq(setrlimit(RLIMIT_CORE, &(struct rlimit){0}), 0);
    struct cluster *cluster = cluster_new(3, NULL);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_AWAITING_ALL);
    process_signal(&cluster_node(cluster, 1)->process, SIGABRT);
    cr_assert_eq(cluster_await_end(cluster, 1), 128 + SIGABRT);
    cluster_free(cluster);
}
#endif
