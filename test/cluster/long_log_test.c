/* Tests of logs with very many entries. Each entry appends one letter to a string, so a node's string shows which
 * entries it has applied in which order. With a sanitizer, there are fewer entries. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "cluster/lib/serving.h"

TestSuite(long_log, IS_SLOW);

#if defined(CHECK_PLAIN_RUNNER) || defined(CHECK_LEAKS)
#define SANITIZED 1
#else
#define SANITIZED 0
#endif

/* No snapshot shortens the log, and a request outlasts a disk that stalls on a busy machine. */
#define SETTINGS  TOLERANT ",\"snapshot_log_bytes\":1073741824,\"client_timeout_ms\":25000"
#define PIPELINED 1000
#define KEY       "the-name-of-this-key-is-so-long-that-an-entry-has-100-bytes"

/* ---- The string ---- */

static char letter_at(int position)
{
    return (char)('a' + position % 23);
}

/* Appends the letters from one position up to another. Each answer has a deadline of its own. */
static void append_letters(struct cluster *cluster, int id, int from, int to)
{
    redisContext *client = serving_connect(cluster, id);
    for (int sent = from, answered = from; answered < to;) {
        for (; sent < to && sent < answered + PIPELINED; sent++)
            cr_assert_eq(redisAppendCommand(client, "APPEND " KEY " %b", &(char){letter_at(sent)}, (size_t)1),
                         REDIS_OK);
        for (; answered < sent; answered++) {
            const char *answer = serving_take(client);
            cr_assert_eq(strtol(answer, NULL, 10), answered + 1, "letter %d got the answer %s", answered + 1, answer);
        }
    }
    redisFree(client);
}

/* Checks the string of every node. Each one has to lead for that, because the leader answers all reads. */
static void assert_letters(struct cluster *cluster, int count)
{
    for (int id = 1; id <= cluster->count; id++) {
        serving_make_leader(cluster, id);
        redisContext *client = serving_connect(cluster, id);
        redisReply *string = redisCommand(client, "GET " KEY);
        cr_assert(string != NULL && string->type == REDIS_REPLY_STRING);
        cr_assert_eq((int)string->len, count);
        int good = 0;
        while (good < count && string->str[good] == letter_at(good))
            good++;
        cr_assert_eq(good, count, "letter %d of node %d is wrong", good + 1, id);
        freeReplyObject(string);
        redisFree(client);
    }
}

/* ---- Catching up ---- */

#define SMALL_CACHE ",\"log_cache_bytes\":262144,\"segment_bytes\":4194304"
#define MISSED      (SANITIZED ? 10000 : 500000)
/* All missed entries together need nearly three times the memory that a node may use beside its code. Its buffers add
 * up to 10 MiB, however many entries there are. */
#define HWM_KIB_MAX 18000

/* Returns the most memory that a node has used, in KiB, without its program and the shared libraries. */
static long memory_high_water(struct cluster *cluster, int id)
{
    char path[40], line[200];
    long kib = 0;
    snprintf(path, sizeof path, "/proc/%d/status", (int)cluster_node(cluster, id)->process.pid);
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file);
    while (fgets(line, sizeof line, file) != NULL)
        if (strncmp(line, "VmHWM:", strlen("VmHWM:")) == 0)
            kib = strtol(line + strlen("VmHWM:"), NULL, 10);
        else if (strncmp(line, "RssFile:", strlen("RssFile:")) == 0)
            kib -= strtol(line + strlen("RssFile:"), NULL, 10);
    fclose(file);
    cr_assert_gt(kib, 0);
    return kib;
}

static void assert_small(struct cluster *cluster, int id)
{
    long kib = memory_high_water(cluster, id);
    cr_log_info("node %d had at most %ld KiB", id, kib);
    cr_assert(SANITIZED || kib < HWM_KIB_MAX, "node %d took %ld KiB", id, kib);
}

Test(long_log, a_follower_that_missed_many_entries_catches_up_with_little_memory_and_disturbs_nobody)
{
    struct cluster *cluster = serving_start(3, SETTINGS SMALL_CACHE);
    int leader = cluster_settle(cluster);
    uint64_t term = cluster->leader_term;
    int missing = leader % 3 + 1, other = missing % 3 + 1;
    cluster_kill(cluster, missing);
    append_letters(cluster, leader, 0, MISSED);
    cr_assert_gt(serving_index(cluster, leader, "raft_last_index:"), MISSED);
    cluster_start_node(cluster, missing, NULL);
    cr_assert_eq(cluster_settle(cluster), leader);
    serving_await_applied(cluster);
    append_letters(cluster, leader, MISSED, MISSED + 1);
    serving_await_applied(cluster);
    cr_assert_eq(cluster->leader_term, term);
    cluster_assert_never(cluster, other, CAUSE_LEADER_SILENT);
    for (int id = 1; id <= 3; id++)
        assert_small(cluster, id);
    assert_letters(cluster, MISSED + 1);
    cluster_free(cluster);
}

/* ---- Restarting ---- */

#define MANY (SANITIZED ? 50000 : 1000000)

Test(long_log, a_million_entries_are_there_after_a_restart_of_all)
{
    struct cluster *cluster = serving_start(3, SETTINGS);
    cluster->wait_ms = 180000; /* a node reports no progress while it reads its log */
    int leader = cluster_settle(cluster);
    uint64_t term = cluster->leader_term;
    append_letters(cluster, leader, 0, MANY);
    serving_await_applied(cluster);
    for (int id = 1; id <= 3; id++) {
        cluster_expect(cluster, id, EVENT_BORN); /* so later expectations cannot match a line of the first start */
        cluster_kill(cluster, id);
    }
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    for (int id = 1; id <= 3; id++)
        cr_assert_gt(line_number(cluster_expect(cluster, id, EVENT_READ_THE_LOG), "entries"), MANY);
    leader = cluster_later_leader(cluster, term);
    serving_await_applied(cluster);
    append_letters(cluster, leader, MANY, MANY + 1);
    assert_letters(cluster, MANY + 1);
    cluster_free(cluster);
}
