/* Scenarios with the setting redeliver-pops (store/waiting/waiters.h, redis/waiting/receipts.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define FIRST     "[\"jobs\", \"a\"]"
#define ALL       "[\"a\", \"b\", \"c\"]"
#define REST      "[\"b\", \"c\"]"
#define LAPSED_US (4 * SECOND)

static struct sim *sim;
static raft_id node; /* a follower */
static struct caller *producer, *worker;

static void assert_answer(const char *command, const char *expected)
{
    const char *answer = caller_ask(producer, "%s", command);
    cr_assert_str_eq(answer, expected, "%s gets %s in place of %s", command, answer, expected);
}

static void begin(void)
{
    sim = sim_new(1);
    sim_serve(sim, 60 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = settings.segment_bytes;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, 2 * SECOND);
    node = sim_leader(sim) % 3 + 1;
    producer = caller_open(sim, sim_leader(sim));
    worker = caller_open(sim, node);
    assert_answer("CONFIG SET redeliver-pops job*", "OK");
    assert_answer("RPUSH jobs a b c", "3");
}

static void finish(void)
{
    caller_close(producer);
    caller_close(worker);
    sim_free(sim);
}

TestSuite(redelivery, .init = begin, .fini = finish);

static void assert_jobs(const char *expected)
{
    assert_answer("LRANGE jobs 0 -1", expected);
}

static int count_returned(void)
{
    return atoi(strstr(caller_ask(producer, "INFO stats"), "returned_elements:") + strlen("returned_elements:"));
}

/* Sends a command whose answer stays in the cable. */
static void ask_slowly(const char *command, int64_t us)
{
    caller_delay(worker, us);
    caller_say(worker, "%s", command);
    sim_run_us(sim, 100 * MS);
}

static void cut_power(void)
{
    sim_power_cut(sim, node);
    sim_run_us(sim, LAPSED_US);
}

/* ---- The node fails ---- */

Test(redelivery, returns_an_element_that_was_on_its_way)
{
    ask_slowly("BLPOP jobs 0", 60 * SECOND);
    sim_run_us(sim, LAPSED_US);
    assert_jobs(REST);
    cut_power();
    assert_jobs(ALL);
    cr_assert_eq(count_returned(), 1);
}

Test(redelivery, returns_pipelined_pops_in_their_order)
{
    caller_say(worker, "BLPOP jobs 0");
    ask_slowly("BLMPOP 0 1 jobs LEFT COUNT 2", 60 * SECOND);
    assert_jobs("[]");
    cut_power();
    assert_jobs(ALL);
    cr_assert_eq(count_returned(), 3);
}

Test(redelivery, returns_a_member_with_its_score_to_which_a_waiter_was_served)
{
    ask_slowly("BZPOPMIN other job-set 0", 60 * SECOND);
    assert_answer("ZADD job-set 1.5 a", "1");
    sim_run_us(sim, 100 * MS);
    cut_power();
    assert_answer("ZSCORE job-set a", "\"1.5\"");
    cr_assert_eq(count_returned(), 1);
}

Test(redelivery, returns_a_job_of_sidekiq_by_the_built_in_rule)
{
    assert_answer("CONFIG SET redeliver-pops @default", "OK");
    assert_answer("LPUSH queue:default job", "1");
    ask_slowly("BRPOP queue:default 0", 60 * SECOND);
    cut_power();
    assert_answer("LLEN queue:default", "1");
}

/* The restart makes a node rebuild its index of the pending elements from a snapshot. */
Test(redelivery, returns_no_element_into_a_key_that_was_deleted_meanwhile)
{
    raft_id other = node % 3 + 1;
    ask_slowly("BLPOP jobs 0", 60 * SECOND);
    struct caller *admin = caller_open(sim, other);
    cr_assert_str_eq(caller_ask(admin, "SAVE"), "OK");
    caller_close(admin);
    sim_kill(sim, other);
    sim_restart(sim, other);
    served_settle(sim);
    assert_answer("DEL jobs", "1");
    cut_power();
    assert_jobs("[]");
    cr_assert_eq(count_returned(), 0);
}

Test(redelivery, returns_no_token_of_another_key_and_undoes_no_move)
{
    assert_answer("RPUSH tokens t", "1");
    caller_say(worker, "BLMOVE jobs jobs-taken LEFT LEFT 0");
    ask_slowly("BLPOP tokens jobs 0", 60 * SECOND);
    cut_power();
    assert_answer("LLEN tokens", "0");
    assert_jobs(REST);
    cr_assert_eq(count_returned(), 0);
}

Test(redelivery, returns_no_element_that_has_arrived_a_moment_before)
{
    cr_assert_str_eq(caller_ask(worker, "BLPOP jobs 0"), FIRST);
    sim_run_us(sim, 12 * MS);
    cut_power();
    assert_jobs(REST);
}

Test(redelivery, outlasts_its_pattern_a_snapshot_and_a_long_outage)
{
    ask_slowly("BLPOP jobs 0", 60 * SECOND);
    assert_answer("CONFIG SET redeliver-pops other", "OK");
    assert_answer("SAVE", "OK");
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    sim_run_us(sim, 1800 * SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    served_settle(sim);
    sim_run_us(sim, LAPSED_US);
    caller_close(producer);
    producer = caller_open(sim, node);
    assert_jobs(ALL);
    assert_answer("CONFIG GET redeliver-pops", "[\"redeliver-pops\", \"other\"]");
}

Test(redelivery, returns_an_element_once_if_the_lease_and_the_connection_end)
{
    ask_slowly("BLPOP jobs 0", 60 * SECOND);
    sim_pause(sim, node);
    sim_run_us(sim, LAPSED_US);
    assert_jobs(ALL);
    sim_resume(sim, node);
    caller_close(worker);
    worker = NULL;
    sim_run_us(sim, LAPSED_US);
    assert_jobs(ALL);
}

/* The node repeats the pop, because a snapshot hides its outcome. */
Test(redelivery, a_pop_that_is_repeated_after_the_return_takes_no_second_element)
{
    raft_id leader = sim_leader(sim);
    sim_cut(sim, leader, node);
    caller_say(worker, "BLPOP jobs 0");
    sim_run_us(sim, 20 * MS);
    sim_isolate(sim, node);
    assert_jobs(REST);
    for (int i = 0; i < 200; i++) {
        caller_ask(producer, "SET filler %0500d", i);
        sim_run_us(sim, 100 * MS);
    }
    assert_jobs(ALL);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(worker), FIRST);
    sim_run_us(sim, LAPSED_US);
    assert_jobs(ALL);
}

/* ---- The node lives ---- */

Test(redelivery, returns_an_element_at_once_if_its_connection_breaks)
{
    ask_slowly("BLPOP jobs 0", 60 * SECOND);
    caller_close(worker);
    worker = NULL;
    sim_run_us(sim, 100 * MS);
    assert_jobs(ALL);
}

Test(redelivery, repeats_nothing_for_a_distant_worker_that_quits)
{
    caller_say(worker, "BLPOP jobs 0");
    ask_slowly("QUIT", 300 * MS);
    cr_assert_str_eq(caller_wait(worker), FIRST);
    cr_assert_str_eq(caller_wait(worker), "OK");
    sim_run_us(sim, LAPSED_US);
    cr_assert(caller_is_lost(worker));
    assert_jobs(REST);
}

Test(redelivery, returns_the_element_of_a_silent_worker_which_then_never_gets_it)
{
    ask_slowly("BLPOP jobs 0", 70 * SECOND);
    sim_run_us(sim, 59 * SECOND);
    assert_jobs(REST);
    sim_run_us(sim, 2 * SECOND);
    assert_jobs(ALL);
    cr_assert_str_eq(caller_wait(worker), "lost");
}

Test(redelivery, a_silent_worker_does_not_use_up_a_drain)
{
    ask_slowly("BLPOP jobs 0", 10 * SECOND);
    sim_stop(sim, node);
    sim_run_us(sim, 2200 * MS);
    cr_assert_not(sim_lives(sim, node));
    assert_jobs(ALL);
    cr_assert_str_eq(caller_wait(worker), "lost");
}

Test(redelivery, repeats_nothing_in_a_planned_stop)
{
    ask_slowly("BLPOP jobs 0", 1900 * MS);
    sim_stop(sim, node);
    cr_assert_str_eq(caller_wait(worker), FIRST);
    sim_run_us(sim, LAPSED_US);
    cr_assert_not(sim_lives(sim, node));
    assert_jobs(REST);
}

/* ---- The setting ---- */

Test(redelivery, is_set_together_with_other_settings_or_not_at_all)
{
    const char *answer = caller_ask(producer, "CONFIG SET redeliver-pops x maxmemory 1mb cache-databases 1=1gb");
    cr_assert_not_null(strstr(answer, "CONFIG SET failed"), "%s", answer);
    assert_answer("CONFIG GET redeliver-pops", "[\"redeliver-pops\", \"job*\"]");
    assert_answer("CONFIG SET notify-keyspace-events Kl redeliver-pops y maxmemory-policy volatile-lru", "OK");
    assert_answer(
        "CONFIG GET redeliver* notify* *-policy",
        "[\"maxmemory-policy\", \"volatile-lru\", \"notify-keyspace-events\", \"lK\", \"redeliver-pops\", \"y\"]");
}
