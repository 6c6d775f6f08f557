/* Tests of snapshots with real processes: the log that they shorten, followers that need them, and the commands that
 * write and check them. */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"

TestSuite(snapshots, IS_SLOW);

#define SMALL_LOG   ",\"segment_bytes\":65536,\"snapshot_log_bytes\":65536,\"log_keep_bytes\":0"
#define VALUE_BYTES 15000

/* ---- Files ---- */

/* Returns how many files of a node match, and writes the path of the last one. */
static size_t find_files(const struct cluster *cluster, int id, const char *pattern, char path[CLUSTER_PATH_MAX])
{
    char name[100], whole[CLUSTER_PATH_MAX];
    glob_t found;
    snprintf(name, sizeof name, "data%d/%s", id, pattern);
    cluster_path(cluster, name, whole);
    size_t count = glob(whole, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    if (count > 0)
        snprintf(path, CLUSTER_PATH_MAX, "%s", found.gl_pathv[count - 1]);
    globfree(&found);
    return count;
}

static uint64_t bytes_of_files(const struct cluster *cluster, int id, const char *pattern)
{
    char name[100], whole[CLUSTER_PATH_MAX];
    uint64_t bytes = 0;
    glob_t found;
    struct stat status;
    snprintf(name, sizeof name, "data%d/%s", id, pattern);
    cluster_path(cluster, name, whole);
    if (glob(whole, 0, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc; i++)
            bytes += stat(found.gl_pathv[i], &status) == 0 ? (uint64_t)status.st_size : 0;
    globfree(&found);
    return bytes;
}

/* Runs `mailraftd --verify PATH`, which must end with this status and print this text. */
static void verify(const char *path, int status, const char *text)
{
    struct process process = {.name = "verify"};
    const char *const arguments[] = {getenv("MAILRAFTD"), "--verify", path, NULL};
    process_start(&process, "verify", arguments, NULL);
    if (status == 0)
        process_expect(&process, text);
    else
        process_expect_error(&process, text);
    cr_assert_eq(process_await_end(&process), status);
    process_fini(&process);
}

/* ---- Data ---- */

/* Sets keys 0 to count - 1 to a long value that ends with the number of the round. */
static void fill(struct cluster *cluster, int id, int count, int round)
{
    static char value[VALUE_BYTES + 1];
    redisContext *context = serving_connect(cluster, id);
    snprintf(value, sizeof value, "%0*d", VALUE_BYTES, round);
    for (int i = 0; i < count; i++)
        assert_answer(context, "OK", "SET key%d %s PX %d", i, value, 100000000 + i);
    redisFree(context);
}

/* Checks all keys at one node. */
static void assert_filled(struct cluster *cluster, int id, int count, int round)
{
    redisContext *context = serving_connect(cluster, id);
    for (int i = 0; i < count; i++) {
        const char *value = serving_ask(context, "GETRANGE key%d %d -1", i, VALUE_BYTES - 10);
        cr_assert_eq(strtol(value + 1, NULL, 10), round, "key%d is %s", i, value);
        assert_answer(context, "15000", "STRLEN key%d", i);
        long left = strtol(serving_ask(context, "PTTL key%d", i), NULL, 10);
        cr_assert(left > 90000000 && left <= 100000000 + i + 1000, "%ld", left);
    }
    redisFree(context);
}

/* ---- SAVE ---- */

/* With SMALL_LOG, call serving_await_applied() first. A follower that lags only a little needs the leader's snapshot,
 * and refuses SAVE while it loads it. */
static void await_save(struct cluster *cluster, int id, const char *expected)
{
    const char *answer = serving_ask_node(cluster, id, "SAVE");
    cr_assert_eq(strncmp(answer, expected, strlen(expected)), 0, "%s", answer);
}

/* ---- Tests ---- */

/* A node removes old files of its log in the background, so they may still be there when SAVE has returned. */
static bool is_folder_small(struct cluster *cluster, void *context)
{
    char path[CLUSTER_PATH_MAX];
    int id = *(int *)context;
    uint64_t bytes = bytes_of_files(cluster, id, "log/*.seg") + bytes_of_files(cluster, id, "snapshot/*");
    return bytes < 3 * 50 * VALUE_BYTES + 500000 && find_files(cluster, id, "log/00000001.seg", path) == 0 &&
           find_files(cluster, id, "snapshot/*.snap", path) == 1;
}

Test(snapshots, keep_the_folder_small_and_nodes_start_from_them)
{
    char path[CLUSTER_PATH_MAX], data[CLUSTER_PATH_MAX];
    struct cluster *cluster = serving_start(3, TOLERANT SMALL_LOG);
    for (int round = 1; round <= 20; round++)
        fill(cluster, round % 3 + 1, 50, round);
    serving_await_applied(cluster);
    for (int id = 1; id <= 3; id++) {
        await_save(cluster, id, "OK");
        cluster_wait(cluster, "a small folder", is_folder_small, &id);
    }
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    for (int id = 1; id <= 3; id++)
        assert_filled(cluster, id, 50, 20);
    cr_assert_gt(strtol(serving_ask_node(cluster, 1, "LASTSAVE"), NULL, 10), 1700000000);

    cluster_path(cluster, "data1", data);
    verify(data, 3, " is in use: stop the node, or verify its snapshots");
    cluster_stop(cluster, 1);
    verify(data, 0, "good data_dir id=1 cluster=");
    cr_assert_eq(find_files(cluster, 1, "snapshot/*.snap", path), 1);
    verify(path, 0, "good snapshot cluster_uuid=");
    int file = open(path, O_RDWR);
    cr_assert_eq(pwrite(file, "damage", 6, 300000), 6);
    close(file);
    verify(path, 3, "the checksum does not match");
    verify(data, 3, "the checksum does not match");
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, EVENT_HEALED); /* with the leader's snapshot, because the log is short */
    assert_filled(cluster, 1, 50, 20);
    cluster_stop(cluster, 1);
    verify(data, 0, "good data_dir id=1 cluster=");
    verify("/nowhere", 3, "/nowhere");
    cluster_free(cluster);
}

Test(snapshots, that_a_client_asks_of_a_follower_hold_its_last_write)
{
    char path[CLUSTER_PATH_MAX];
    struct cluster *cluster = serving_start(3, TOLERANT);
    int follower = cluster_settle(cluster) % 3 + 1;
    redisContext *client = serving_connect(cluster, follower);
    assert_answer(client, "OK", "FLUSHALL");
    assert_answer(client, "OK", "MSET a 1 b 2 c 3");
    assert_answer(client, "OK", "SAVE");
    find_files(cluster, follower, "snapshot/*.snap", path);
    verify(path, 0, " keys=3 ");
    redisFree(client);
    cluster_free(cluster);
}

Test(snapshots, of_another_cluster_are_refused_and_so_is_a_folder_without_its_ballot, IS_QUICK)
{
    char path[CLUSTER_PATH_MAX], data[CLUSTER_PATH_MAX], moved[2 * CLUSTER_PATH_MAX];
    struct cluster *ours = serving_start(1, TOLERANT), *other = serving_start(1, TOLERANT);
    await_save(other, 1, "OK");
    cluster_stop(ours, 1);
    find_files(other, 1, "snapshot/*.snap", path);
    cluster_path(ours, "data1", data);
    snprintf(moved, sizeof moved, "%s%s", data, strstr(path, "/snapshot/"));
    cr_assert_eq(rename(path, moved), 0);
    verify(data, 3, "belongs to another cluster");
    cluster_start_node(ours, 1, NULL);
    cr_assert_eq(cluster_await_end(ours, 1), 3);
    cluster_path(ours, "data1/ballot", path);
    cr_assert_eq(unlink(path), 0);
    verify(data, 3, "ballot");
    cluster_free(ours);
    cluster_free(other);
}

static bool are_small(struct cluster *cluster, void *context)
{
    uint64_t bytes = 0;
    (void)context;
    for (int id = 1; id <= 3; id++)
        bytes += bytes_of_files(cluster, id, "snapshot/*");
    return bytes < VALUE_BYTES;
}

Test(snapshots, shrink_when_data_is_deleted_though_nothing_else_is_written)
{
    struct cluster *cluster = serving_start(3, TOLERANT SMALL_LOG);
    fill(cluster, 1, 50, 1);
    serving_await_applied(cluster);
    for (int id = 1; id <= 3; id++)
        await_save(cluster, id, "OK");
    assert_answer_of(cluster, 1, "OK", "FLUSHALL");
    cluster_wait(cluster, "small snapshots", are_small, NULL);
    cluster_free(cluster);
}

/* The state has many parts, and clients write more meanwhile than the log keeps. */
Test(snapshots, reach_a_follower_that_is_paused_and_killed_while_clients_write)
{
    struct cluster *cluster = serving_start(3, TOLERANT SMALL_LOG);
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    cluster_kill(cluster, follower);
    cluster->wait_ms *= 3; /* the follower must fetch and load 15 MB while clients write */
    fill(cluster, leader, 1000, 7);
    struct load *load = load_start(cluster, 4);
    load_await(load, 1); /* no client is at the follower, where it would wait during the pause */
    cluster_start_node(cluster, follower, NULL);
    cluster_expect(cluster, leader, "Sending a snapshot to %d ", follower);
    cluster_pause(cluster, follower);
    load_await(load, 50);
    cluster_resume(cluster, follower);
    load_await(load, 20);
    cluster_kill(cluster, follower);
    load_await(load, 50);
    cluster_start_node(cluster, follower, NULL);
    /* Only a snapshot lets the follower catch up. Its log may not say so, because the kill can swallow that line. */
    serving_await_applied(cluster);
    load_await(load, 50);
    cr_assert_eq(cluster_settle(cluster), leader, "the leader was not disturbed");
    load_end(load, follower);
    assert_filled(cluster, follower, 1000, 7);
    cluster_free(cluster);
}

/* Makes a folder that is a disk of 24 MiB. */
static void mount_disk(struct cluster *cluster, const char *path)
{
    cr_assert_eq(mkdir(path, 0700), 0);
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
        mount("tmpfs", path, "tmpfs", 0, "size=24m") != 0) {
        int why = errno;
        cluster_free(cluster);
        cr_skip_test("skipped: may not mount a tmpfs: %s", strerror(why));
    }
}

/* Writes until node 1 needs the next file of its log. If it leads, it hands over, and may refuse writes before. */
static bool leaves_space(struct cluster *cluster, void *context)
{
    static char value[VALUE_BYTES + 1];
    (void)context;
    memset(value, 'v', VALUE_BYTES);
    const char *answer = serving_ask_node(cluster, 2, "SET more %s", value);
    cr_assert(strcmp(answer, "OK") == 0 || strncmp(answer, "-MISCONF ", 9) == 0, "%s", answer);
    return strstr(cluster_node(cluster, 1)->process.printed[0].text, "Couldn't make the log's next file ahead") != NULL;
}

/* Each attempt to write a snapshot makes a temporary file for a moment. */
static bool has_one_snapshot(struct cluster *cluster, void *context)
{
    char path[CLUSTER_PATH_MAX];
    (void)context;
    return find_files(cluster, 1, "snapshot/*", path) == 1 && strstr(path, ".snap") != NULL;
}

/* Files that node 1 removes after the test has filled its disk could make room for a snapshot. */
static bool has_no_old_files(struct cluster *cluster, void *context)
{
    return has_one_snapshot(cluster, context) && bytes_of_files(cluster, 1, "log/*.seg") < 1000000;
}

Test(snapshots, are_given_up_when_the_disk_is_full_and_the_service_goes_on)
{
    struct cluster *cluster = serving_new(3, TOLERANT SMALL_LOG);
    char path[CLUSTER_PATH_MAX], ballast[CLUSTER_PATH_MAX];
    cluster_path(cluster, "data1", path);
    cluster_path(cluster, "data1/ballast", ballast);
    mount_disk(cluster, path);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    fill(cluster, 2, 200, 1);
    cluster_await_birth(cluster);
    serving_await_applied(cluster);
    await_save(cluster, 1, "OK");
    cluster_wait(cluster, "node 1 to remove its old files", has_no_old_files, NULL);
    struct statvfs disk;
    cr_assert_eq(statvfs(path, &disk), 0);
    int file = open(ballast, O_CREAT | O_WRONLY, 0600);
    cr_assert_eq(posix_fallocate(file, 0, (off_t)(disk.f_bavail * disk.f_frsize) - 1000000), 0);
    close(file);
    for (int i = 0; i < 2; i++) {
        await_save(cluster, 1, "-ERR the snapshot failed");
        cluster_expect(cluster, 1, "Gave up a snapshot: ");
        assert_answer_of(cluster, 1, "OK", "SET key%d x", 200 + i);
    }
    cluster_wait(cluster, "node 1 to leave the space to the snapshot", leaves_space, NULL);
    cluster_wait(cluster, "only the last good snapshot to be left", has_one_snapshot, NULL);
    cr_assert_eq(unlink(ballast), 0);
    serving_await_applied(cluster);
    await_save(cluster, 1, "OK");
    assert_filled(cluster, 1, 200, 1);
    cluster_free(cluster);
}

/* Writes until the node refuses. Returns whether all 100 keys have got a new value. */
static bool has_taken_all(struct cluster *cluster, void *context)
{
    static char value[VALUE_BYTES + 1];
    int *taken = context;
    memset(value, 'v', VALUE_BYTES);
    redisContext *client = serving_connect(cluster, 1);
    while (*taken < 100 && strcmp(serving_ask(client, "SET key%d %s", *taken, value), "OK") == 0)
        ++*taken;
    redisFree(client);
    return *taken == 100;
}

Test(snapshots, are_written_early_if_the_log_fills_the_disk)
{
    struct cluster *cluster = serving_new(1, TOLERANT ",\"segment_bytes\":1048576");
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "data1", path);
    mount_disk(cluster, path);
    cluster_start_node(cluster, 1, NULL);
    cluster_settle(cluster);
    for (int round = 0; round < 33; round++) /* twice as much as the disk holds */
        cluster_wait(cluster, "a round of writes", has_taken_all, &(int){0});
    cluster_free(cluster);
}
