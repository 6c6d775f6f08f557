/* Tests of RAFT WHY with twelve causes of a change of leader. No answer may name a wrong cause, and ten must be exact.
 * A busy machine can blur the evidence, so these ten have several attempts. */
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "check.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/proxy.h"
#include "cluster/lib/serving.h"

TestSuite(why, IS_TIMED);

#define ATTEMPTS  4
#define QUESTIONS 10 /* each waits for a second if a node does not answer */

static struct cluster *cluster;
static struct proxy *proxy;
static struct bad_machine disks[3];
static int leader;    /* before the fault */
static uint64_t term; /* of that leader */

static void start(void)
{
    cluster = serving_new(3, SLOW_ELECTIONS);
    proxy = proxy_start(cluster, SLOW_ELECTIONS);
    for (int id = 1; id <= 3; id++) {
        bad_machine_init(&disks[id - 1], cluster, (const char *[]){"disk1", "disk2", "disk3"}[id - 1], "stall");
        cluster_start_node(cluster, id, disks[id - 1].environment);
    }
    cluster_settle(cluster);
    for (int id = 1; id <= 3; id++)
        assert_answer_of(cluster, id, "OK", "SET began 1");
    leader = cluster_settle(cluster);
    term = cluster->leader_term;
}

/* Asks about the first leader after the fault, until the answer is exact or complete. Returns whether it is exact. */
static bool ask(const char *exact, const char *vague)
{
    uint64_t next = term + 1;
    while (cluster->leader_of[next] == 0)
        next++;
    for (int i = 0; i < QUESTIONS; i++) {
        const char *answer = serving_ask_node(cluster, cluster->leader_of[next], "RAFT WHY %d", (int)next);
        if (strstr(answer, exact) != NULL)
            return true;
        cr_assert(strstr(answer, " because ") == NULL || strstr(answer, vague) != NULL, "%s", answer);
        if (strstr(answer, "No answer from") == NULL)
            break;
    }
    return false;
}

/* Provokes a change in a new cluster, and returns whether the answer is exact. Any other cause must contain `vague`. */
static bool attempt(void (*provoke)(void), const char *exact, const char *vague)
{
    start();
    provoke();
    bool is_exact = cluster->leader_term > term && ask(exact, vague);
    cluster_free(cluster);
    proxy_stop(proxy);
    return is_exact;
}

static void assert_named(void (*provoke)(void), const char *exact, const char *vague)
{
    for (int i = 1; !attempt(provoke, exact, vague); i++)
        cr_assert(i < ATTEMPTS, "no answer said: %s", exact);
}

/* A leader may outlast a fault that strikes at random. So such a fault ends at this time at the latest. */
static _Atomic int64_t fault_until_ms;

static bool fault_is_over(struct cluster *watched, void *context)
{
    (void)context;
    return watched->leader_term > term || cluster_node(watched, leader)->follows != leader ||
           process_now_ms() >= fault_until_ms;
}

/* ---- Processes ---- */

static void kill_leader(void)
{
    cluster_kill(cluster, leader);
    cluster_later_leader(cluster, term);
    cluster_start_node(cluster, leader, NULL);
    cluster_settle(cluster);
}

Test(why, names_a_killed_process, .timeout = 180)
{
    assert_named(kill_leader, "as by a kill or a crash", "its process ended");
}

static void pause_leader(void)
{
    cluster_pause(cluster, leader);
    cluster_later_leader(cluster, term);
    cluster_resume(cluster, leader);
    cluster_settle(cluster);
}

Test(why, names_a_paused_process, .timeout = 180)
{
    assert_named(pause_leader, "its process was paused", "it stood still");
}

static void strike_followers(void (*strike)(struct cluster *, int), void (*revive)(struct cluster *, int))
{
    for (int id = leader % 3 + 1; id != leader; id = id % 3 + 1)
        strike(cluster, id);
    cluster_expect(cluster, leader, EVENT_LEADER_TO_FOLLOWER);
    for (int id = leader % 3 + 1; id != leader; id = id % 3 + 1)
        revive(cluster, id);
    cluster_later_leader(cluster, term);
    cluster_settle(cluster);
}

static void start_again(struct cluster *whole, int id)
{
    cluster_start_node(whole, id, NULL);
}

static void kill_followers(void)
{
    strike_followers(cluster_kill, start_again);
}

Test(why, names_killed_followers, .timeout = 180)
{
    assert_named(kill_followers, "and was started again; node", "its process ended");
}

static void pause_followers(void)
{
    strike_followers(cluster_pause, cluster_resume);
}

Test(why, names_paused_followers, .timeout = 180)
{
    assert_named(pause_followers, "was paused by a signal; node", "it lost its majority");
}

static void stop_leader(void)
{
    cluster_stop(cluster, leader);
    cluster_later_leader(cluster, term);
}

Test(why, names_a_planned_stop, .timeout = 180)
{
    assert_named(stop_leader, "it was told to stop", "its process ended");
}

static void transfer(void)
{
    serving_ask_node(cluster, leader, "RAFT TRANSFER");
    cluster_later_leader(cluster, term);
}

Test(why, names_a_transfer, .timeout = 180)
{
    assert_named(transfer, "RAFT TRANSFER", "RAFT TRANSFER");
}

/* ---- Disks ---- */

static void hang_disk(void)
{
    bad_machine_arm(&disks[leader - 1]);
    serving_ask_node(cluster, leader, "SET a 1");
    cluster_later_leader(cluster, term);
}

Test(why, names_a_hanging_disk, .timeout = 180)
{
    assert_named(hang_disk, "its disk did not answer", "its disk");
}

static void slow_disk(void)
{
    hang_disk();
    bad_machine_disarm(&disks[leader - 1]);
    cluster_settle(cluster);
}

Test(why, names_a_slow_disk, .timeout = 180)
{
    assert_named(slow_disk, "its disk was slow", "its disk");
}

/* ---- Networks ---- */

static void heal_after_election(void)
{
    cluster_later_leader(cluster, term);
    proxy_order(proxy, "heal");
    cluster_settle(cluster);
}

static void cut_one_way(void)
{
    proxy_order(proxy, "cut all %d oneway", leader);
    heal_after_election();
}

Test(why, names_a_link_that_is_cut_one_way, .timeout = 180)
{
    assert_named(cut_one_way, "one way: its heartbeats arrived", "one way: its heartbeats arrived");
}

static void cut_both_ways(void)
{
    proxy_order(proxy, "cut all %d", leader);
    cluster_expect(cluster, leader, EVENT_LEADER_TO_FOLLOWER);
    cluster_expect(cluster, leader, EVENT_PRE_VOTE); /* so the cut outlasts the others' timeouts by far */
    heal_after_election();
}

Test(why, names_a_link_that_is_cut_both_ways, .timeout = 180)
{
    assert_named(cut_both_ways, "both ways", "held up its heartbeats");
}

static bool run(const char *command)
{
    char line[200];
    snprintf(line, sizeof line, "PATH=$PATH:/usr/sbin:/sbin; %s", command);
    return system(line) == 0;
}

#define LOSE_PACKETS "iptables -w -A INPUT -m statistic --mode random --probability 0.6 -j DROP"
#define LOSE_NOTHING "iptables -w -F"

static void lose_packets(void)
{
    cr_assert(run(LOSE_PACKETS));
    fault_until_ms = process_now_ms() + 10000;
    cluster_wait(cluster, "the end of the losses", fault_is_over, NULL);
    cr_assert(run(LOSE_NOTHING));
    cluster_settle(cluster);
}

Test(why, blames_only_the_network_for_lost_packets, .timeout = 180)
{
    if (unshare(CLONE_NEWNET) != 0 || !run("ip link set lo up && " LOSE_PACKETS " && " LOSE_NOTHING))
        cr_skip_test("skipped: this needs root, for a network of its own with iptables");
    attempt(lose_packets, "the network lost", "the network");
}

/* ---- Processors ---- */

#define RIVALS      3
#define OVERLOAD_MS 5000 /* at most, because other tests need the processor, too */

static void *spin(void *processors)
{
    sched_setaffinity(0, sizeof(cpu_set_t), processors);
    while (process_now_ms() < fault_until_ms)
        ;
    return NULL;
}

/* The leader's server thread gets work, and the lowest priority on a processor that a few rivals keep busy. */
static void overload(void)
{
    pid_t server = cluster_node(cluster, leader)->process.pid;
    redisContext *clients[20];
    pthread_t rivals[RIVALS];
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET((size_t)sched_getcpu(), &one);
    fault_until_ms = process_now_ms() + OVERLOAD_MS;
    for (int i = 0; i < RIVALS; i++)
        cr_assert_eq(pthread_create(&rivals[i], NULL, spin, &one), 0);
    cr_assert_eq(sched_setaffinity(server, sizeof one, &one), 0);
    cr_assert_eq(sched_setscheduler(server, SCHED_IDLE, &(struct sched_param){0}), 0);
    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++) {
        clients[i] = serving_connect(cluster, leader);
        for (int j = 0; j < 1000; j++)
            redisAppendCommand(clients[i], "GET a");
        serving_flush(clients[i]);
    }
    cluster_wait(cluster, "the end of the overload", fault_is_over, NULL);
    fault_until_ms = 0;
    cr_assert_eq(sched_setscheduler(server, SCHED_OTHER, &(struct sched_param){0}), 0);
    for (int i = 0; i < RIVALS; i++)
        pthread_join(rivals[i], NULL);
    for (size_t i = 0; i < sizeof clients / sizeof *clients; i++)
        redisFree(clients[i]);
    cluster_settle(cluster);
}

Test(why, blames_nothing_else_for_an_overloaded_processor, .timeout = 180)
{
    int priority = getpriority(PRIO_PROCESS, 0);
    if (setpriority(PRIO_PROCESS, 0, priority - 1) != 0 || setpriority(PRIO_PROCESS, 0, priority) != 0)
        cr_skip_test("skipped: this needs the right to raise priorities");
    attempt(overload, "its processor was overloaded", "it stood still");
}
