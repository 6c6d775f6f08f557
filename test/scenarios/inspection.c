/* Scenarios about what clients can find out about a cluster, and about CLIENT UNBLOCK. */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

static struct sim *sim;
static struct caller *at[4]; /* by node */
static raft_id leader, follower, other;

static void start(void)
{
    sim = served_cluster(1, 3);
    leader = sim_leader(sim);
    follower = leader % 3 + 1;
    other = follower % 3 + 1;
    for (raft_id id = 1; id <= 3; id++) {
        at[id] = caller_open(sim, id);
        cr_assert_str_eq(caller_ask(at[id], "CLIENT SETNAME worker"), "OK");
    }
}

static void stop(void)
{
    for (raft_id id = 1; id <= 3; id++)
        caller_close(at[id]);
    sim_free(sim);
}

static int count_workers(raft_id id)
{
    int count = 0;
    for (const char *rest = caller_ask(at[id], "CLIENT LIST"); (rest = strstr(rest, "name=worker")) != NULL; rest++)
        count++;
    return count;
}

static long figure(raft_id id, const char *name)
{
    return strtol(strstr(caller_ask(at[id], "INFO stats memory"), name) + strlen(name) + 1, NULL, 10);
}

Test(inspection, client_list_has_all_members_that_answer_if_the_operator_wants_that)
{
    start();
    cr_assert_eq(count_workers(follower), 1);
    cr_assert_str_eq(caller_ask(at[follower], "CONFIG SET list-all-clients yes"), "OK");
    cr_assert_eq(count_workers(follower), 3);
    cr_assert_eq(count_workers(leader), 1);

    sim_pause(sim, other);
    cr_assert_eq(count_workers(follower), 2);
    sim_resume(sim, other);
    cr_assert_eq(count_workers(follower), 3);
    stop();
}

Test(inspection, only_the_node_that_answers_counts_a_hit_or_a_miss)
{
    start();
    cr_assert_str_eq(caller_ask(at[follower], "SET a 1"), "OK");
    caller_ask(at[follower], "GET a");
    sim_run_us(sim, SECOND);
    for (int i = 0; i < 100; i++) { /* the follower runs the read, too, whenever the leader's answer comes late */
        caller_ask(at[other], "MULTI");
        caller_ask(at[other], "MGET a b");
        cr_assert_str_eq(caller_ask(at[other], "EXEC"), "[[\"1\", nil]]");
    }
    sim_run_us(sim, SECOND);
    long checks = figure(follower, "keyspace_misses"); /* the simulator reads absent keys at every node */
    for (raft_id id = 1; id <= 3; id++) {
        cr_assert_eq(figure(id, "keyspace_hits"), id == leader ? 100 : id == follower ? 1 : 0);
        cr_assert_eq(figure(id, "keyspace_misses") - checks, id == leader ? 100 : 0);
    }
    caller_ask(at[leader], "CONFIG RESETSTAT");
    cr_assert_eq(figure(leader, "keyspace_hits"), 0);
    stop();
}

Test(inspection, the_memory_is_known_after_a_snapshot_was_loaded)
{
    start();
    cr_assert_str_eq(caller_ask(at[follower], "SETRANGE a 4999 x"), "5000");
    sim_run_us(sim, SECOND);
    long used = figure(follower, "used_memory"), dataset = figure(follower, "used_memory_dataset");
    cr_assert_gt(dataset, 5000);
    cr_assert_str_eq(caller_ask(at[follower], "SAVE"), "OK");
    caller_close(at[follower]);
    sim_kill(sim, follower);
    sim_restart(sim, follower);
    sim_run_us(sim, SECOND);
    at[follower] = caller_open(sim, follower);
    cr_assert_eq(figure(follower, "used_memory"), used);
    cr_assert_eq(figure(follower, "used_memory_dataset"), dataset);
    stop();
}

Test(inspection, the_rate_is_that_of_the_last_whole_second)
{
    start();
    for (int i = 0; i < 30; i++) {
        caller_say(at[leader], "PING");
        sim_run_us(sim, 100 * MS);
    }
    while (caller_waits(at[leader]) > 0)
        caller_wait(at[leader]);
    cr_assert_leq(labs(figure(leader, "instantaneous_ops_per_sec") - 10), 1);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(figure(leader, "instantaneous_ops_per_sec"), 0);
    stop();
}

Test(inspection, client_unblock_ends_a_wait_as_a_timeout_or_with_an_error)
{
    static const char *const CASES[][2] = {
        {"BLPOP l 0", "nil"}, {"XREAD BLOCK 900000 STREAMS s $", "nil"}, {"WAIT 9 0", "2"}};
    start();
    struct caller *client = caller_open(sim, follower);
    long long id = strtoll(caller_ask(client, "CLIENT ID"), NULL, 10);
    for (int i = 0; i < 9; i++) {
        bool is_early = i / 3 == 2, wants_error = i / 3 >= 1; /* early: before the leader has answered at all */
        caller_say(client, "%s", CASES[i % 3][0]);
        sim_run_us(sim, is_early ? 0 : SECOND);
        while (strcmp(caller_ask(at[follower], "CLIENT UNBLOCK %lld %s", id, wants_error ? "ERROR" : "TIMEOUT"), "1") !=
               0)
            cr_assert(is_early);
        cr_assert_str_eq(caller_wait(client),
                         wants_error ? "-UNBLOCKED client unblocked via CLIENT UNBLOCK" : CASES[i % 3][1]);
        cr_assert_str_eq(caller_ask(at[follower], "CLIENT UNBLOCK %lld", id), "0");
    }
    cr_assert_str_eq(caller_ask(at[leader], "RPUSH l x"), "1");
    cr_assert_str_eq(caller_ask(client, "BLPOP l 0"), "[\"l\", \"x\"]"); /* no ended command has taken it */
    caller_close(client);
    stop();
}

/* The section alone comes from another operation of the store than a report with more sections. */
Test(inspection, info_keyspace_alone_equals_that_section_of_a_longer_report_and_keeps_its_place_in_a_pipeline)
{
    struct sim *cluster = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++) {
        struct caller *client = caller_open(cluster, id);
        static const char *const COMMANDS[] = {"FLUSHALL", "SET a 1",       "SELECT 3", "SET b 1",
                                               "SET c 1",  "INFO keyspace", "SET d 1"};
        for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++)
            caller_say(client, "%s", COMMANDS[i]);
        for (int i = 0; i < 5; i++)
            cr_assert_str_eq(caller_wait(client), "OK");
        char *alone = strdup(caller_wait(client));
        cr_assert_not_null(strstr(alone, "db3:keys=2,"), "%s", alone);
        cr_assert_str_eq(caller_wait(client), "OK");
        cr_assert_str_eq(caller_ask(client, "DEL d"), "1");
        cr_assert_str_eq(caller_ask(client, "INFO keyspace other"), alone);
        free(alone);
        caller_close(client);
    }
    sim_free(cluster);
}
