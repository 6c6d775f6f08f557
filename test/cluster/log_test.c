/* Tests of the replicated log with real processes. They run counterd (counterd.c), whose counter shows which entries
 * were applied in which order. */
#include <ftw.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/cluster.h"
#include "cluster/lib/damage.h"

/* ---- Requests to nodes ---- */

/* Returns whether all running nodes have logged this text. */
static bool all_have_said(struct cluster *cluster, void *context)
{
    for (int id = 1; id <= cluster->count; id++) {
        const struct process *process = &cluster_node(cluster, id)->process;
        if (process->pid != 0 &&
            (process->printed[0].text == NULL || strstr(process->printed[0].text, context) == NULL))
            return false;
    }
    return true;
}

/* Waits until the cluster is born, because nodes take no proposals before. Returns the leader. */
static int await_birth(struct cluster *cluster)
{
    for (int id = 1; id <= cluster->count; id++)
        cluster_expect(cluster, id, EVENT_BORN); /* so later expectations cannot match a line of the first start */
    return cluster_settle(cluster);
}

/* Starts three nodes, and waits until the cluster lists all of them. */
static struct cluster *start(const char *settings)
{
    struct cluster *cluster = cluster_new(3, settings);
    char known[] = " members=3 known=3";
    cluster->program = "COUNTERD";
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    await_birth(cluster);
    cluster_wait(cluster, "the data ids of all", all_have_said, known);
    return cluster;
}

/* Sends a line to a node, and returns the number that the answer will have. */
static uint64_t ask(struct cluster *cluster, int id, const char *line)
{
    struct cluster_node *node = cluster_node(cluster, id);
    process_write(&node->process, line);
    process_write(&node->process, "\n");
    return ++node->asked;
}

/* Waits for the answer to a line, such as "Reply line=7 ". */
static const char *await_answer(struct cluster *cluster, int id, const char *event, uint64_t number)
{
    char text[60];
    snprintf(text, sizeof(text), "%s line=%" PRIu64 " ", event, number);
    return cluster_expect_error(cluster, id, text);
}

static const char *ask_and_await(struct cluster *cluster, int id, const char *line)
{
    return await_answer(cluster, id, "Reply", ask(cluster, id, line));
}

static const char *ask_leader(struct cluster *cluster, const char *line)
{
    return ask_and_await(cluster, cluster_settle(cluster), line);
}

static void assert_says(const char *line, const char *text)
{
    cr_assert(strstr(line, text) != NULL, "no \"%s\" in: %s", text, line);
}

static long long value_in(const char *reply)
{
    assert_says(reply, " done=1 ");
    return atoll(strstr(reply, " bytes=\"") + strlen(" bytes=\""));
}

/* Adds a number to the counter, which must then have this value. */
static void add(struct cluster *cluster, int number, int value)
{
    char line[40];
    snprintf(line, sizeof(line), "add %d", number);
    cr_assert_eq(value_in(ask_leader(cluster, line)), value);
}

/* Proposes a line many times, and waits until all proposals are applied. */
static void add_many(struct cluster *cluster, int id, int times, const char *line)
{
    char text[200], applied[40];
    snprintf(text, sizeof(text), "times %d %s", times, line);
    snprintf(applied, sizeof(applied), " done=%d ", times);
    assert_says(ask_and_await(cluster, id, text), applied);
}

struct standing {
    uint64_t index, commands;
    long long value;
    char hash[17];
};

static struct standing show(struct cluster *cluster, int id)
{
    struct standing standing;
    const char *line = await_answer(cluster, id, "Counter", ask(cluster, id, "show"));
    standing.index = line_number(line, "index");
    standing.commands = line_number(line, "commands");
    cr_assert_eq(sscanf(strstr(line, " value="), " value=%lld hash=%16s", &standing.value, standing.hash), 2);
    return standing;
}

static bool is_up(struct cluster *cluster, int id)
{
    return cluster_node(cluster, id)->process.pid != 0 && !cluster_node(cluster, id)->paused;
}

/* Returns whether all running nodes have applied the same number of entries and have this value. Fails if they have
 * applied different entries. */
static bool agree(struct cluster *cluster, void *context)
{
    struct standing first = {.index = 0};
    for (int id = 1; id <= cluster->count; id++) {
        if (!is_up(cluster, id))
            continue;
        struct standing standing = show(cluster, id);
        if (standing.value != *(long long *)context || (first.index != 0 && standing.index != first.index))
            return false;
        cr_assert(first.index == 0 || strcmp(first.hash, standing.hash) == 0,
                  "node %d has applied other entries up to %llu than another", id, (unsigned long long)standing.index);
        first = standing;
    }
    return true;
}

static void await_agreement(struct cluster *cluster, long long value)
{
    cluster_wait(cluster, "the same counter on all nodes", agree, &value);
}

/* ---- Proposals ---- */

Test(log, lines_proposed_at_the_leader_are_applied_on_all_nodes_in_the_same_order)
{
    struct cluster *cluster = start(STEADY);
    uint64_t before = 0;
    int value = 0;
    for (int i = 1; i <= 50; i++) {
        add(cluster, i, value += i);
        uint64_t index = show(cluster, cluster->leader).index;
        cr_assert_gt(index, before);
        before = index;
    }
    await_agreement(cluster, value);
    cluster_free(cluster);
}

Test(log, many_lines_at_once_each_get_their_own_answer)
{
    struct cluster *cluster = start(STEADY);
    int leader = cluster_settle(cluster);
    for (int i = 1; i <= 1000; i++)
        ask(cluster, leader, "add 1");
    bool has_value[1001] = {false}, has_line[1001] = {false};
    for (int i = 1; i <= 1000; i++) {
        const char *reply = cluster_expect_error(cluster, leader, "Reply ");
        long long line = (long long)line_number(reply, "line"), value = value_in(reply);
        cr_assert(line >= 1 && line <= 1000 && !has_line[line], "%s", reply);
        cr_assert(value >= 1 && value <= 1000 && !has_value[value], "%s", reply);
        has_line[line] = has_value[value] = true;
    }
    await_agreement(cluster, 1000);
    cluster_free(cluster);
}

Test(log, a_request_that_the_machine_refuses_is_not_logged)
{
    struct cluster *cluster = start(STEADY);
    add(cluster, 5, 5);
    const char *reply = ask_leader(cluster, "multiply 7");
    assert_says(reply, " done=0 refused=1 ");
    assert_says(reply, " bytes=\"ERR ");
    add(cluster, 5, 10);
    await_agreement(cluster, 10);
    cr_assert_eq(show(cluster, cluster->leader).commands, 2);
    cluster_free(cluster);
}

Test(log, a_follower_lets_the_leader_execute_a_proposal_once)
{
    struct cluster *cluster = start(STEADY);
    int leader = cluster_settle(cluster);
    add(cluster, 5, 5);
    cr_assert_eq(value_in(ask_and_await(cluster, leader % 3 + 1, "add 1")), 6);
    add(cluster, 5, 11);
    await_agreement(cluster, 11);
    cluster_free(cluster);
}

/* ---- Deaths ---- */

Test(log, what_was_answered_survives_the_death_of_each_node)
{
    struct cluster *cluster = start(STEADY);
    int value = 0;
    for (int id = 1; id <= 3; id++) {
        int leader = cluster_settle(cluster);
        add(cluster, 1, ++value);
        uint64_t term = cluster->leader_term;
        cluster_kill(cluster, id);
        if (id == leader)
            cluster_later_leader(cluster, term);
        add(cluster, 1, ++value);
        cluster_start_node(cluster, id, NULL);
        cluster_settle(cluster);
        await_agreement(cluster, value);
    }
    cluster_free(cluster);
}

/* Waits for a node's next reply. Returns its value, or `highest` if that is higher. */
static long long take_reply(struct cluster *cluster, int id, long long highest)
{
    long long value = value_in(cluster_expect_error(cluster, id, "Reply "));
    return value > highest ? value : highest;
}

/* Kills all nodes while proposals are on their way. */
Test(log, what_was_answered_survives_the_death_of_all_nodes_at_once, IS_SLOW)
{
    struct cluster *cluster = start(STEADY);
    int leader = cluster_settle(cluster);
    int asked = 0;
    long long value = 0;
    for (int round = 1; round <= 3; round++) {
        for (int i = 0; i < 2000; i++)
            ask(cluster, leader, "add 1");
        asked += 2000;
        for (int i = 0; i < 300; i++)
            value = take_reply(cluster, leader, value);
        for (int id = 1; id <= 3; id++)
            process_signal(&cluster_node(cluster, id)->process, SIGKILL);
        for (int id = 1; id <= 3; id++)
            cr_assert_eq(cluster_await_end(cluster, id), 128 + SIGKILL);
        const struct printed *replies = &cluster_node(cluster, leader)->process.printed[1];
        while (strstr(replies->text + replies->seen, "Reply ") != NULL)
            value = take_reply(cluster, leader, value);
        uint64_t term = cluster->leader_term;
        for (int id = 1; id <= 3; id++)
            cluster_start_node(cluster, id, NULL);
        cluster_later_leader(cluster, term);
        long long found = value_in(ask_leader(cluster, "get"));
        cr_assert(found >= value && found <= asked, "%lld of %d were added, and at least %lld answered", found, asked,
                  value);
        value = found;
        await_agreement(cluster, value);
        leader = cluster_settle(cluster);
    }
    cluster_free(cluster);
}

/* ---- Damaged logs ---- */

#define SMALL_FILES ",\"segment_bytes\":65536,\"max_entry_bytes\":32768"
#define LONG_ADD    "add 0000000000000000000000000000000000000000000000000000001"

static int other_node(const struct cluster *cluster)
{
    return cluster->leader % 3 + 1;
}

Test(log, a_node_that_lacks_a_file_of_its_log_names_it_and_heals)
{
    char path[CLUSTER_PATH_MAX];
    struct cluster *cluster = start(STEADY SMALL_FILES);
    int leader = cluster_settle(cluster), damaged = other_node(cluster);
    add_many(cluster, leader, 5000, LONG_ADD);
    await_agreement(cluster, 5000);
    cluster_stop(cluster, damaged);
    cr_assert_eq(unlink(damage_log_path(cluster, damaged, 3, path)), 0);
    cluster_start_node(cluster, damaged, NULL);
    assert_says(cluster_expect(cluster, damaged, EVENT_FOUND_DAMAGE), path);
    cluster_expect(cluster, damaged, EVENT_HEALED);
    cr_assert_eq(cluster_settle(cluster), leader);
    await_agreement(cluster, 5000);
    cluster_free(cluster);
}

/* ---- An emptied folder ---- */

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

static void empty_folder(struct cluster *cluster, int id)
{
    char name[20], path[CLUSTER_PATH_MAX];
    snprintf(name, sizeof(name), "data%d", id);
    cluster_path(cluster, name, path);
    cr_assert_eq(nftw(path, remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
    cluster_node(cluster, id)->term = 0; /* the node has forgotten its term, too */
}

Test(log, a_node_that_comes_back_with_an_empty_folder_is_reported_and_votes_for_nobody)
{
    struct cluster *cluster = start(STEADY);
    int leader = cluster_settle(cluster);
    int empty = other_node(cluster), other = empty % 3 + 1;
    add(cluster, 1, 1);
    await_agreement(cluster, 1);
    cluster_stop(cluster, empty);
    empty_folder(cluster, empty);
    cluster_start_node(cluster, empty, NULL);
    cluster_expect(cluster, empty, EVENT_CAME_EMPTY);
    cluster_expect(cluster, leader, EVENT_OTHER_EMPTY, empty);
    add(cluster, 1, 2); /* acknowledged by the other node */
    uint64_t term = cluster->leader_term;
    cluster_kill(cluster, leader);
    cluster_expect(cluster, other, EVENT_STILL_NO_LEADER);
    cr_assert_eq(cluster->leader_term, term);
    cluster_start_node(cluster, leader, NULL);
    leader = cluster_later_leader(cluster, term);
    cr_assert_neq(leader, empty);
    add(cluster, 1, 3);
    cluster_free(cluster);
}

Test(log, rejoin_empty_lets_a_node_back_and_it_counts_again)
{
    struct cluster *cluster = start(STEADY);
    int leader = cluster_settle(cluster);
    int empty = other_node(cluster), other = empty % 3 + 1;
    add(cluster, 1, 1);
    await_agreement(cluster, 1);
    cluster_stop(cluster, empty);
    empty_folder(cluster, empty);
    cluster_node(cluster, empty)->option = "--rejoin-empty";
    cluster_start_node(cluster, empty, NULL);
    cluster_settle(cluster);
    cluster_expect(cluster, empty, EVENT_FOLDER_COUNTS);
    await_agreement(cluster, 1);
    uint64_t term = cluster->leader_term;
    cluster_kill(cluster, other);
    add(cluster, 1, 2); /* acknowledged by the returned node */
    cluster_kill(cluster, leader);
    cluster_start_node(cluster, other, NULL);
    cr_assert_eq(cluster_later_leader(cluster, term), empty, "the other lacks an entry that was answered");
    add(cluster, 1, 3);
    cluster_start_node(cluster, leader, NULL);
    cluster_settle(cluster);
    await_agreement(cluster, 3);
    cluster_free(cluster);
}

Test(log, emptied_nodes_found_no_cluster_while_the_one_with_the_data_is_down)
{
    struct cluster *cluster = start(STEADY);
    uint64_t term = cluster->leader_term;
    for (int i = 0; i < 3; i++) /* the leader comes last, because otherwise the others could elect a new one */
        cluster_kill(cluster, (cluster->leader + i) % 3 + 1);
    for (int id = 1; id <= 2; id++) {
        empty_folder(cluster, id);
        cluster_start_node(cluster, id, NULL);
    }
    for (int id = 1; id <= 2; id++)
        cluster_expect(cluster, id, "missing=\"3 at 127.0.0.1:%d\"", cluster_node(cluster, 3)->port);
    cluster_start_node(cluster, 3, NULL);
    for (int id = 1; id <= 2; id++)
        cluster_expect(cluster, id, EVENT_NEW_FOLDER);
    cr_assert_eq(cluster->leader_term, term);
    cluster_free(cluster);
}
