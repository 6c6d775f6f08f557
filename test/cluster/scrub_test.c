/* Tests of the scrub with real processes, whose files or memory the test damages while they run. */
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/lib/serving.h"

#define SETTINGS          STEADY ",\"segment_bytes\":65536,\"scrub_interval_ms\":50"
#define MAPPING_BYTES_MAX (256 * 1024 * 1024) /* larger mappings belong to a sanitizer */

/* Two commands build the value, so that only the store has it in one piece, and no entry in the log's cache. */
#define FRONT "this-value-is-in-one-piece-"
#define BACK  "only-where-the-store-keeps-it"

static struct cluster *start(int count)
{
    struct cluster *cluster = serving_start(count, SETTINGS);
    redisContext *client = serving_connect(cluster, 1);
    assert_answer(client, "OK", "SET key " FRONT);
    assert_answer(client, "56", "APPEND key " BACK);
    /* A follower that lags would get a snapshot in place of the entry, once the leader has healed. */
    cr_assert_eq(atoi(serving_ask(client, "WAIT %d 0", count - 1)), count - 1);
    redisFree(client);
    return cluster;
}

/* Flips a bit in each copy of a text in a range of a file. Returns how many copies it has found. */
static int flip_in(int fd, uint64_t from, size_t size, const char *text)
{
    char *bytes = malloc(size);
    ssize_t got = pread(fd, bytes, size, (off_t)from);
    int count = 0;
    for (char *at = bytes; got > 0 && (at = memmem(at, (size_t)(bytes + got - at), text, strlen(text))) != NULL;) {
        at += strlen(text) / 2;
        *at ^= 1;
        count += pwrite(fd, at, 1, (off_t)from + (at - bytes)) == 1;
    }
    free(bytes);
    return count;
}

static int flip_in_files(const struct cluster *cluster, int id, const char *pattern, const char *text)
{
    char name[100], whole[CLUSTER_PATH_MAX];
    glob_t found;
    int count = 0;
    snprintf(name, sizeof name, "data%d/%s", id, pattern);
    cluster_path(cluster, name, whole);
    cr_assert_eq(glob(whole, 0, NULL, &found), 0, "%s", whole);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat status;
        int fd = open(found.gl_pathv[i], O_RDWR | O_CLOEXEC);
        if (fd >= 0 && fstat(fd, &status) == 0)
            count += flip_in(fd, 0, (size_t)status.st_size, text);
        fsync(fd);
        close(fd);
    }
    globfree(&found);
    return count;
}

static bool flips_in_log(struct cluster *cluster, void *id)
{
    return flip_in_files(cluster, *(int *)id, "log/*", BACK) > 0;
}

/* Returns false if the node has not applied the value yet. */
static bool flips_in_memory(struct cluster *cluster, void *id)
{
    char path[64], line[512], rights[5];
    uint64_t from, to;
    int count = 0, pid = (int)cluster_node(cluster, *(int *)id)->process.pid;
    snprintf(path, sizeof path, "/proc/%d/maps", pid);
    FILE *maps = fopen(path, "re");
    snprintf(path, sizeof path, "/proc/%d/mem", pid);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert(maps != NULL && fd >= 0, "cannot open the memory of the node");
    while (fgets(line, sizeof line, maps) != NULL)
        if (sscanf(line, "%" SCNx64 "-%" SCNx64 " %4s", &from, &to, rights) == 3 && strcmp(rights, "rw-p") == 0 &&
            to - from <= MAPPING_BYTES_MAX)
            count += flip_in(fd, from, to - from, FRONT BACK);
    close(fd);
    fclose(maps);
    return count > 0;
}

/* A node with wrong data closes the connections of its clients. */
static bool serves_the_value(struct cluster *cluster, void *id)
{
    redisContext *client = serving_connect(cluster, *(int *)id);
    redisReply *reply = redisCommand(client, "GET key");
    bool serves = reply != NULL && reply->type == REDIS_REPLY_STRING;
    if (serves)
        cr_assert_str_eq(reply->str, FRONT BACK);
    freeReplyObject(reply);
    redisFree(client);
    return serves;
}

static void expect_healing(struct cluster *cluster, int id, const char *file)
{
    cr_assert_not_null(strstr(cluster_expect(cluster, id, "Found damage on the disk"), file));
    cluster_expect(cluster, id, "Healed the damage");
}

Test(scrub, finds_a_bad_block_in_the_log_and_then_in_the_snapshot)
{
    struct cluster *cluster = start(3);
    for (int id = 1; id <= 3; id++) {
        cluster_wait(cluster, "the entry to be in the log", flips_in_log, &id);
        expect_healing(cluster, id, "/log/");
        cr_assert_eq(flip_in_files(cluster, id, "snapshot/*.snap", FRONT BACK), 1);
        expect_healing(cluster, id, ".snap");
    }
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "\"" FRONT BACK "\"", "GET key");
    cluster_free(cluster);
}

struct shown {
    int asked;
    bool is_damaged;
};

static bool is_shown(struct cluster *cluster, void *context)
{
    const struct shown *shown = context;
    return (strstr(serving_ask_node(cluster, shown->asked, "RAFT MEMBERS"), "damaged") != NULL) == shown->is_damaged;
}

Test(scrub, a_member_is_shown_as_damaged_and_takes_no_leadership_until_it_has_healed)
{
    struct cluster *cluster = start(3);
    int leader = cluster_settle(cluster), id = leader % 3 + 1;
    char name[64], obstacle[CLUSTER_PATH_MAX]; /* while this folder is in the way, the node cannot heal */
    snprintf(name, sizeof name, "data%d/snapshot/writing.tmp", id);
    cluster_path(cluster, name, obstacle);
    cr_assert_eq(mkdir(obstacle, 0700), 0);
    cluster_wait(cluster, "the entry to be in the log", flips_in_log, &id);
    cluster_expect(cluster, id, "Gave up a snapshot: ");
    for (int asked = 1; asked <= 3; asked++)
        cluster_wait(cluster, "the state damaged", is_shown, &(struct shown){asked, true});
    assert_answer_of(cluster, leader, "OK", "RAFT TRANSFER");
    cr_assert_eq(cluster_settle(cluster), 6 - leader - id);

    cr_assert_eq(rmdir(obstacle), 0);
    assert_answer_of(cluster, id, "OK", "SAVE");
    cluster_expect(cluster, id, "Healed the damage");
    cluster_wait(cluster, "the state ok", is_shown, &(struct shown){leader, false});
    cluster_free(cluster);
}

static void flip_and_heal(struct cluster *cluster, int id)
{
    cluster_wait(cluster, "the value to be applied", flips_in_memory, &id);
    cluster_expect(cluster, id, "Our data is wrong");
    cluster_expect(cluster, id, "Got a snapshot of the leader ");
    cluster_wait(cluster, "the right data", serves_the_value, &id);
}

static void flip_in_follower_and_leader(int count)
{
    struct cluster *cluster = start(count);
    int leader = cluster_settle(cluster);
    flip_and_heal(cluster, leader % count + 1);
    cr_assert_eq(cluster_settle(cluster), leader);
    flip_and_heal(cluster, leader);
    cr_assert_neq(cluster_settle(cluster), leader);
    assert_answer_of(cluster, leader, "OK", "RAFT TRANSFER %d", leader); /* reads come from the leader's memory */
    cluster_wait(cluster, "the right data", serves_the_value, &leader);
    cluster_free(cluster);
}

Test(scrub, finds_a_flipped_bit_in_the_memory_of_a_follower_and_of_the_leader)
{
    flip_in_follower_and_leader(3);
}

Test(scrub, tells_which_of_two_nodes_has_a_flipped_bit)
{
    flip_in_follower_and_leader(2);
}

Test(scrub, stops_a_single_node_with_a_flipped_bit_and_its_next_start_heals_it)
{
    struct cluster *cluster = start(1);
    cr_assert(flips_in_memory(cluster, &(int){1}));
    cr_assert_eq(cluster_await_end(cluster, 1), 1);
    cluster_start_node(cluster, 1, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "\"" FRONT BACK "\"", "GET key");
    cluster_free(cluster);
}
