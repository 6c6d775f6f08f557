/* Tests with disks that fail, fill up or hang. No acknowledged write may be lost, and the other nodes must continue. */
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include "check.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/isolated.h"
#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"

static void use_a_real_disk(void)
{
    unsetenv("TMPDIR"); /* make test may have chosen a tmpfs */
}

TestSuite(disks, .init = use_a_real_disk);

static struct bad_machine machines[3];

/* Starts three nodes. The disk of each will have this trouble when the test arms it. */
static struct cluster *start_on_machines(const char *trouble)
{
    struct cluster *cluster = serving_new(3, SLOW_ELECTIONS);
    for (int id = 1; id <= 3; id++) {
        char name[20];
        snprintf(name, sizeof(name), "armed%d", id);
        bad_machine_init(&machines[id - 1], cluster, name, trouble);
        cluster_start_node(cluster, id, machines[id - 1].environment);
    }
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    return cluster;
}

static void restart(struct cluster *cluster, int id)
{
    cluster_start_node(cluster, id, machines[id - 1].environment);
    cluster_settle(cluster);
}

/* While clients write, a disk call fails, first at the leader and then at a follower. The node must end at once with a
 * reason, and the others must continue. After a restart, it must have all that it had acknowledged. */
static void fail_each(const char *trouble, const char *message)
{
    struct cluster *cluster = start_on_machines(trouble);
    struct load *load = load_start(cluster, 6);
    for (int round = 0; round < 2; round++) {
        int id = (cluster_settle(cluster) + round - 1) % 3 + 1;
        struct process *process = &cluster_node(cluster, id)->process;
        load_await(load, 20);
        bad_machine_arm(&machines[id - 1]);
        const char *line = process_expect_error(process, "mailraftd: ");
        cr_assert(strstr(line, "/data") != NULL && strstr(line, message) != NULL, "%s", line);
        cr_assert_eq(cluster_await_end(cluster, id), 4);
        load_await(load, 20);
        bad_machine_disarm(&machines[id - 1]);
        restart(cluster, id);
        load_await(load, 20);
    }
    load_end(load, cluster_settle(cluster) % 3 + 1);
    cluster_free(cluster);
}

/* A sync fails, and the next one would succeed. But the data of the first one may be lost without any further error
 * (fsyncgate). */
Test(disks, a_sync_that_fails_once_ends_the_node_at_once, IS_SLOW)
{
    fail_each("fail_once", "Input/output error");
}

/* The disks of a leader and of a follower are so full that not even files that have their space can be written, as on
 * a file system that copies on write (canonical/raft 314). For a node that votes, there is a test in
 * programs_test.c. */
Test(disks, a_full_disk_ends_the_node_and_it_goes_on_when_there_is_room, IS_SLOW)
{
    fail_each("full", "No space left on device");
}

static void disk_path(const struct cluster *cluster, int id, char path[CLUSTER_PATH_MAX])
{
    char name[20];
    snprintf(name, sizeof(name), "data%d", id);
    cluster_path(cluster, name, path);
}

/* Gives each node a small disk, which only this test sees, and which is gone with it. Returns false if this is not
 * permitted. */
static bool mount_disks(const struct cluster *cluster, const char *size)
{
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        return false;
    for (int id = 1; id <= 3; id++) {
        char path[CLUSTER_PATH_MAX];
        disk_path(cluster, id, path);
        cr_assert_eq(mkdir(path, 0700), 0);
        if (mount("tmpfs", path, "tmpfs", 0, size) != 0)
            return false;
    }
    return true;
}

static void enlarge_disks(const struct cluster *cluster)
{
    for (int id = 1; id <= 3; id++) {
        char path[CLUSTER_PATH_MAX];
        disk_path(cluster, id, path);
        cr_assert_eq(mount("tmpfs", path, "tmpfs", MS_REMOUNT, "size=64m"), 0);
    }
}

static void unmount_disks(struct cluster *cluster)
{
    for (int id = 1; id <= 3; id++) {
        char path[CLUSTER_PATH_MAX];
        disk_path(cluster, id, path);
        cluster_stop(cluster, id);
        cr_assert_eq(umount(path), 0);
    }
}

/* Clients can write again. Another node may lead by then, because its disk was the first to have room. */
static bool can_write(struct cluster *cluster, void *context)
{
    const char *answer = serving_ask_node(cluster, *(int *)context, "SET 0 0");
    cr_assert(strcmp(answer, "OK") == 0 || strncmp(answer, "-MISCONF ", 9) == 0, "%s", answer);
    return strcmp(answer, "OK") == 0;
}

/* Writes are refused when two nodes are short of room. Deletions let the log of the third grow until it is, too. */
static bool all_are_short(struct cluster *cluster, void *context)
{
    for (int id = 1; id <= 3; id++)
        if (strstr(cluster_node(cluster, id)->process.printed[0].text, "Couldn't make the log's next file") == NULL) {
            serving_ask(context, "DEL %01000d", 0);
            return false;
        }
    return true;
}

/* Equal logs fill equal disks at almost the same time. A follower that lags puts several entries into one frame, and so
 * needs fewer blocks. WAIT prevents that. */
Test(disks, full_disks_of_all_nodes_stop_only_writes_until_there_is_room, NEEDS("root"))
{
    struct cluster *cluster = serving_new(3, SLOW_ELECTIONS ",\"segment_bytes\":1048576,\"max_entry_bytes\":65536");
    if (!mount_disks(cluster, "size=3200k")) { /* two files of the log, and never a third one */
        int why = errno;
        cluster_free(cluster);
        cr_skip_test("skipped: may not mount a tmpfs: %s", strerror(why));
    }
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    int leader = cluster_settle(cluster), count = 0;
    redisContext *context = serving_connect(cluster, leader % 3 + 1);
    const char *answer;
    while (strcmp(answer = serving_ask(context, "SET %d %020000d", count, count), "OK") == 0) {
        assert_answer(context, "2", "WAIT 2 0");
        cr_assert_lt(++count, 1000);
    }
    cr_assert_eq(strncmp(answer, "-MISCONF ", 9), 0, "%s", answer);
    assert_answer(context, "1", "DEL 0");
    cluster_wait(cluster, "three full disks", all_are_short, context);
    leader = cluster_settle(cluster);
    uint64_t term = cluster->leader_term;
    cluster_kill(cluster, leader);
    leader = cluster_later_leader(cluster, term);
    for (int id = 1; id <= 3; id++)
        if (cluster_node(cluster, id)->process.pid == 0)
            cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    assert_answer_of(cluster, leader, "1", "DEL 1");
    cr_assert_eq(strncmp(serving_ask_node(cluster, leader, "SET 0 0"), "-MISCONF ", 9), 0);
    enlarge_disks(cluster);
    cluster_wait(cluster, "room for writes", can_write, &leader);
    for (int id = 1; id <= 3; id++)
        cr_assert_eq(atoi(serving_ask_node(cluster, id, "DBSIZE")), count - 1, "only 1 was deleted for good");
    redisFree(context);
    unmount_disks(cluster);
    cluster_free(cluster);
}

/* Sends a BLPOP that is larger than what nearly full disks accept. */
static redisContext *block_largely(struct cluster *cluster, int id, const char *list, int seconds)
{
    static const char OTHER[66 * 1024];
    redisContext *context = serving_connect(cluster, id);
    redisAppendCommand(context, "BLPOP %s %b %d", list, OTHER, sizeof OTHER, seconds);
    serving_flush(context);
    return context;
}

static bool two_are_blocked(struct cluster *cluster, void *context)
{
    (void)cluster;
    return strstr(serving_ask(context, "INFO clients"), "blocked_clients:2") != NULL;
}

Test(disks, a_large_blocked_command_gets_its_element_or_times_out_while_the_disks_are_nearly_full, NEEDS("root"))
{
    struct cluster *cluster = serving_new(3, SLOW_ELECTIONS ",\"segment_bytes\":1048576,\"max_entry_bytes\":262144");
    if (!mount_disks(cluster, "size=3200k")) {
        int why = errno;
        cluster_free(cluster);
        cr_skip_test("skipped: may not mount a tmpfs: %s", strerror(why));
    }
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    int node = cluster_settle(cluster) % 3 + 1;
    redisContext *control = serving_connect(cluster, node);
    assert_answer(control, "1", "RPUSH r job");
    redisContext *popper = block_largely(cluster, node, "q", 0), *idler = block_largely(cluster, node, "none", 3);
    cluster_wait(cluster, "two blocked clients", two_are_blocked, control);
    const char *answer;
    for (int i = 0; strcmp(answer = serving_ask(control, "SET k %020000d", i), "OK") == 0; i++)
        cr_assert_lt(i, 1000);
    cr_assert_not_null(strstr(answer, "-MISCONF the disks are nearly full"), "%s", answer);
    assert_answer(control, "OK", "RENAME r q");
    cr_assert_str_eq(serving_take(popper), "[\"q\", \"job\"]");
    cr_assert_str_eq(serving_take(idler), "nil");
    assert_answer(control, "0", "LLEN q");
    redisFree(popper);
    redisFree(idler);
    redisFree(control);
    unmount_disks(cluster);
    cluster_free(cluster);
}

/* The leader's disk hangs for ever without an error, though heartbeats could still be sent. The others must elect a new
 * leader, clients must get correct answers, and the old leader must stop when it is told to (hashicorp/raft 503, 612,
 * 683). */
Test(disks, a_leader_whose_disk_hangs_is_replaced_and_can_be_stopped)
{
    struct cluster *cluster = start_on_machines("hang");
    int old = cluster_settle(cluster), other = old % 3 + 1;
    uint64_t term = cluster->leader_term;
    redisContext *context = serving_connect_as_tool(cluster, old);
    assert_answer(context, "1", "INCR a");
    bad_machine_arm(&machines[old - 1]);
    redisAppendCommand(context, "INCR a"); /* the followers' disks are a majority */
    serving_flush(context);
    bad_machine_await(&machines[old - 1], cluster);
    cr_assert_neq(cluster_later_leader(cluster, term), old);
    const char *answer = serving_take(context);
    bool done = strcmp(answer, "2") == 0;
    cr_assert(done || is_uncertain(answer), "%s", answer);
    long count = serving_number(cluster, other, "a");
    cr_assert(count == 2 || (count == 1 && !done), "%ld", count);
    answer = serving_ask(context, "INCR a");
    cr_assert(answer[0] != '-' || is_clusterdown(answer) || is_uncertain(answer), "%s", answer);
    cluster_stop(cluster, old);
    redisFree(context);
    bad_machine_disarm(&machines[old - 1]);
    restart(cluster, old);
    count = serving_number(cluster, other, "a");
    for (int id = 1; id <= 3; id++)
        cr_assert_eq(serving_number(cluster, id, "a"), count);
    cluster_free(cluster);
}

#define SCRIPTED(...) ISOLATED_TEST(disks, __VA_ARGS__)
#include "stubs/cluster/stalls.py"
