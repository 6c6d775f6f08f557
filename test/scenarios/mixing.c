/* Scenarios with a connection that many callers share, at a follower (redis/queue/path.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define COUNT "EVAL \"return redis.call('INCR', 'n')\" 0"

static struct sim *sim;
static struct caller *caller;
static raft_id leader, node;

static void begin(uint64_t seed, int count)
{
    sim = served_cluster_patient(seed, count, 10 * SECOND);
    leader = sim_leader(sim);
    node = leader % count + 1;
    caller = caller_open(sim, node);
    for (int i = 0; i < 50; i++) /* a new session has only few requests in flight */
        cr_assert_str_eq(caller_ask(caller, "GET n"), "nil");
}

static void end(void)
{
    caller_close(caller);
    sim_free(sim);
}

static long taken(const char *path)
{
    const char *found = strstr(caller_ask(caller, "INFO stats"), path);
    cr_assert_not_null(found);
    return atol(found + strlen(path) + 1);
}

static void say_transaction(const char *command)
{
    caller_say(caller, "MULTI");
    caller_say(caller, "%s", command);
    caller_say(caller, "EXEC");
}

static const char *wait_for_transaction(void)
{
    caller_wait(caller);
    caller_wait(caller);
    return caller_wait(caller);
}

/* Sends a write, and then reads so often that some read is always in flight. */
static void write_and_read(int reads)
{
    caller_say(caller, "DEL n");
    for (int i = 0; i < reads; i++) {
        sim_run_us(sim, 100);
        caller_say(caller, "GET n");
    }
    cr_assert_str_eq(caller_wait(caller), "0");
    for (int i = 0; i < reads; i++)
        cr_assert_str_eq(caller_wait(caller), "nil");
}

Test(mixing, reads_are_logged_after_a_write_and_then_return_to_the_own_copy)
{
    begin(1, 3);
    write_and_read(300);
    cr_assert_gt(taken("raft_path_logged"), 0);
    cr_assert_gt(taken("raft_path_local"), 50 + 230);
    end();
}

Test(mixing, a_read_of_a_whole_collection_is_not_logged_only_because_a_write_was_recent)
{
    begin(1, 3);
    for (int i = 0; i < 20; i++) {
        caller_say(caller, i < 2 ? "DEL n" : "LRANGE n 0 -1");
        sim_run_us(sim, 50);
    }
    while (caller_waits(caller) > 0)
        cr_assert_neq(caller_wait(caller)[0], '-');
    cr_assert_gt(taken("raft_path_behind"), 0);
    cr_assert_eq(taken("raft_path_logged"), 0, "a read of any size was logged");
    end();
}

Test(mixing, reads_are_not_logged_while_any_disk_is_short)
{
    begin(1, 3);
    raft_id third = node % 3 + 1;
    sim_disk_fill(sim, third, true);
    while (sim_server(sim, third)->room.own == MAILRAFT_ROOM_ENOUGH)
        cr_assert_str_eq(caller_ask(caller, "SET other 1"), "OK");
    sim_run_us(sim, 100 * MS);
    for (int i = 0; i < 10; i++)
        write_and_read(10);
    cr_assert_eq(taken("raft_path_logged"), 0, "reads were logged");
    sim_disk_fill(sim, third, false);
    sim_run_us(sim, 5 * SECOND);
    for (int i = 0; i < 10; i++)
        write_and_read(10);
    cr_assert_gt(taken("raft_path_logged"), 0);
    end();
}

Test(mixing, reads_are_not_logged_without_memory_for_large_answers)
{
    begin(1, 3);
    sim_machine(sim, node)->life->headroom.bytes = 1000000;
    for (int i = 0; i < 10; i++)
        write_and_read(10);
    cr_assert_eq(taken("raft_path_logged"), 0);
    end();
}

Test(mixing, each_request_runs_once_and_in_order_through_a_failover, IS_SLOW)
{
    for (int seed = 1; seed <= 20; seed++) {
        begin((uint64_t)seed, 3);
        for (int i = 1; i <= 20; i++) {
            caller_say(caller, COUNT);
            sim_run_us(sim, sim_draw_us(sim, 200));
            say_transaction("INCR n");
            sim_run_us(sim, sim_draw_us(sim, 200));
            caller_say(caller, "GET n");
            if (i == seed)
                sim_kill(sim, leader);
        }
        for (int i = 1; i <= 20; i++) {
            cr_assert_eq(atoi(caller_wait(caller)), 2 * i - 1);
            cr_assert_eq(atoi(wait_for_transaction() + 1), 2 * i);
            cr_assert_eq(atoi(caller_wait(caller) + 1), 2 * i);
        }
        cr_assert_gt(taken("raft_path_trial"), 30);
        end();
    }
}

/* ---- How many commits a pipeline takes ---- */

#define TURNS   12         /* the small limits of a simulated node let this many be in flight */
#define SYNC_US (100 * MS) /* so slow that the time counts the commits */

enum change { NOTHING, LEADER_DIES, LEADER_HANDS_OVER, LINK_BREAKS, OWN_LEAD_ENDS, NODE_DRAINS, CHANGE_COUNT };

/* Keeps the leader from committing what the caller sends next. */
static void begin_change(enum change change)
{
    if (change == OWN_LEAD_ENDS)
        sim_isolate(sim, leader);
    else if (change != NOTHING)
        sim_narrow(sim, node, leader, CHANNEL_CLIENTS, 0);
}

static void end_change(enum change change)
{
    if (change == NODE_DRAINS)
        sim_stop(sim, node);
    if (change == LEADER_DIES)
        sim_kill(sim, leader);
    if (change == LEADER_HANDS_OVER || change == NODE_DRAINS)
        sim_order(sim, leader, &(struct admin){ADMIN_TRANSFER, ADMIN_CHECKED, node % 3 + 1, 0, 0});
    if (change == LINK_BREAKS)
        sim_break_channel(sim, node, leader, CHANNEL_CLIENTS);
    if (change == OWN_LEAD_ENDS)
        sim_run_us(sim, 2 * SECOND);
    if (change == OWN_LEAD_ENDS || change == LINK_BREAKS)
        sim_heal(sim);
}

/* Sends a write and a read in turns. Both must answer with the number of the turn, as the first number in the answer.
 * Returns how many commits follow the first answer, or -1 if a drain has dropped writes that were not yet sent. */
static int64_t count_commits(uint64_t seed, const char *write, const char *read, enum change change)
{
    begin(seed, 3);
    if (change == OWN_LEAD_ENDS) {
        caller_close(caller);
        caller = caller_open(sim, leader);
    }
    for (int i = 0; i < 50; i++)
        caller_ask(caller, "GET n");
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, SYNC_US, SYNC_US);
    begin_change(change);
    for (int turn = 1; turn <= TURNS; turn++) {
        caller_say(caller, "%s", write);
        caller_say(caller, "%s", read);
    }
    sim_run_us(sim, 10 * MS);
    end_change(change);
    int64_t began_us = 0;
    for (int i = 0; i < 2 * TURNS - (change == NODE_DRAINS); i++) { /* a drain drops the read behind the last write */
        const char *answer = caller_wait(caller);
        if (change == NODE_DRAINS && strcmp(answer, "lost") == 0) {
            caller_close(caller);
            caller = caller_open(sim, leader);
            answer = caller_ask(caller, "%s", read);
            cr_assert_eq(atoi(answer + strcspn(answer, "0123456789")), (i + 1) / 2, "a write has run without a reply");
            end();
            return -1;
        }
        cr_assert_eq(atoi(answer + strcspn(answer, "0123456789")), i / 2 + 1, "change %d: %s", change, answer);
        began_us = i == 0 ? sim->now_us : began_us;
    }
    int64_t commits = (sim->now_us - began_us) / SYNC_US;
    end();
    return commits;
}

static void check_few_commits(const char *write, const char *read, int64_t most)
{
    for (enum change change = 0; change < CHANGE_COUNT; change++) {
        int64_t commits = -1;
        for (uint64_t seed = 1; commits < 0; seed++) {
            cr_assert_leq(seed, 30, "the whole pipeline is never in flight when the drain begins");
            commits = count_commits(seed, write, read, change);
        }
        cr_assert_leq(commits, most, "the pipeline takes %d more commits after change %d", (int)commits, change);
    }
}

Test(mixing, writes_and_reads_in_turns_take_few_commits_after_any_change_of_leader)
{
    check_few_commits("INCR n", "GET n", 3);
}

Test(mixing, writes_and_reads_of_a_whole_hash_in_turns_take_few_commits_after_any_change_of_leader)
{
    check_few_commits("HINCRBY hash n 1", "HGETALL hash", 3);
}

/* A simulated script is so slow that a trial takes only a few. */
Test(mixing, scripts_and_reads_in_turns_take_few_commits_after_any_change_of_leader)
{
    check_few_commits(COUNT, "GET n", TURNS * 3 / 4);
}

/* ---- Transactions between scripts ---- */

/* The script and the transaction gather behind a read, and so leave together. */
static const char *ask_between_scripts(const char *command)
{
    caller_say(caller, "GET n");
    caller_say(caller, COUNT);
    say_transaction(command);
    caller_say(caller, COUNT);
    caller_wait(caller);
    cr_assert_str_eq(caller_wait(caller), "1");
    return wait_for_transaction();
}

Test(mixing, a_transaction_between_scripts_gets_an_answer_of_any_size)
{
    begin(1, 3);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE large 9999 x"), "10000");
    const char *answer = ask_between_scripts("GETDEL large");
    cr_assert_eq(strncmp(answer, "[\"", 2), 0, "EXEC has failed: %s", answer);
    cr_assert_str_eq(caller_wait(caller), "2");
    cr_assert_eq(taken("raft_path_trial"), 3);
    end();
}

Test(mixing, a_spoiled_transaction_between_scripts_is_aborted)
{
    begin(1, 3);
    cr_assert_not_null(strstr(ask_between_scripts("INCR"), "-EXECABORT"));
    cr_assert_str_eq(caller_wait(caller), "2");
    end();
}

Test(mixing, a_transaction_between_scripts_is_tracked)
{
    begin(1, 3);
    struct caller *listener = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "CLIENT TRACKING ON REDIRECT %s NOLOOP", caller_ask(listener, "CLIENT ID")),
                     "OK");
    caller_ask(listener, "SUBSCRIBE __redis__:invalidate");
    cr_assert_str_eq(ask_between_scripts("EXISTS page"), "[0]");
    cr_assert_str_eq(caller_wait(caller), "2");
    struct caller *other = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(other, "SET page 1"), "OK");
    cr_assert_not_null(strstr(caller_listen(listener), "[\"page\"]"));
    caller_close(listener);
    caller_close(other);
    end();
}

static bool answers_no_round(struct sim *world, const struct machine *from, const struct parcel *parcel)
{
    (void)world, (void)from;
    return parcel->message.type_of_message != RESPONSE_APPEND_ENTRIES || parcel->message.round == 0;
}

Test(mixing, a_query_that_needs_no_round_overtakes_none)
{
    begin(1, 4);
    sim->lets_pass = answers_no_round;
    caller_say(caller, "WATCH a");
    sim_run_us(sim, 5 * MS);
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, node % 4 + 1, 0});
    sim_run_us(sim, 50 * MS);
    cr_assert_eq(ids_count(sim->lineup.voters), 3);
    cr_assert_not(caller_has_answer(caller), "one of four voters has confirmed the leader");
    caller_say(caller, "GET a");
    sim_run_us(sim, 5 * MS);
    cr_assert(caller_has_answer(caller));
    cr_assert_str_eq(caller_take(caller), "OK");
    cr_assert_str_eq(caller_take(caller), "nil");
    end();
}
