/* Scenarios with scripts that are slow, or that change more than an entry holds (raft/machine/trials.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SLOW_US (400 * MS)

#define COUNT_SCRIPT "EVAL \"return redis.call('INCR', 'n')\" 0"

/* ---- Slow scripts ---- */

/* Increments n again and again until the caller has an answer. Returns how often. */
static long count_meanwhile(struct sim *sim, const struct caller *caller)
{
    struct caller *other = caller_open(sim, sim_leader(sim));
    long count = 0;
    for (; !caller_has_answer(caller); count++)
        cr_assert_gt(atol(caller_ask(other, "INCR n")), 0);
    caller_close(other);
    return count;
}

Test(scripts, a_slow_one_on_a_busy_key_runs_once)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct sim *sim = served_cluster(seed, 3);
        struct caller *caller = caller_open(sim, (raft_id)(seed % 3 + 1));
        bool is_transaction = seed % 2 == 0;
        caller_ask(caller, "SET expiring x PX 100"); /* the leader must not log the time during the trial */
        if (is_transaction) {
            caller_ask(caller, "MULTI");
            caller_ask(caller, COUNT_SCRIPT);
        }
        sim->script_us = SLOW_US;
        int64_t began_us = sim_now_us(sim);
        caller_say(caller, is_transaction ? "EXEC" : COUNT_SCRIPT);
        long count = count_meanwhile(sim, caller);
        cr_assert_lt(sim_now_us(sim) - began_us, SLOW_US * 3 / 2);
        cr_assert_gt(atol(caller_wait(caller) + is_transaction), 0);
        cr_assert_eq(served_count(sim, "n"), count + 1);
        caller_close(caller);
        sim_free(sim);
    }
}

/* Nobody writes, so only an entry for the time lets the key expire. */
Test(scripts, slow_ones_in_a_row_do_not_keep_a_key_from_expiring)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *readers[] = {caller_open(sim, sim_leader(sim)), caller_open(sim, sim_leader(sim))};
    struct caller *other = caller_open(sim, 1);
    cr_assert_str_eq(caller_ask(other, "EVAL \"return 1\" 0"), "1");
    cr_assert_str_eq(caller_ask(other, "SET lock x PX 300"), "OK");
    sim->script_us = 30 * MS;
    caller_say(readers[1], "EVAL \"return 1\" 0");
    for (int i = 0; i < 30; i++) {
        caller_say(readers[i % 2], "EVAL \"return 1\" 0");
        cr_assert_str_eq(caller_wait(readers[(i + 1) % 2]), "1");
    }
    cr_assert_eq(sim_server(sim, sim_leader(sim))->machine.deadline_us, MAILRAFT_NO_DEADLINE, "the key is gone");
    cr_assert_str_eq(caller_ask(other, "EXISTS lock"), "0");
    caller_close(readers[0]);
    caller_close(readers[1]);
    caller_close(other);
    sim_free(sim);
}

/* No entry has come when the trial is found to be slow. Then it goes on, and later commands wait. */
Test(scripts, a_slow_one_is_not_spoiled_by_a_late_write)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *caller = caller_open(sim, 1), *other = caller_open(sim, 2);
    sim->script_us = SLOW_US;
    int64_t began_us = sim_now_us(sim);
    caller_say(caller, COUNT_SCRIPT);
    sim_run_us(sim, SLOW_US / 2);
    cr_assert_str_eq(caller_ask(other, "INCR n"), "2");
    cr_assert_str_eq(caller_wait(caller), "1");
    cr_assert_lt(sim_now_us(sim) - began_us, SLOW_US * 5 / 4);
    caller_close(caller);
    caller_close(other);
    sim_free(sim);
}

/* Other writes overtake each trial, so the next one waits for a commit. Short trials would need about 90 commits. */
Test(scripts, get_longer_trials_among_other_writes_if_commits_are_slow)
{
    enum { SCRIPTS = 200 };
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, leader), *writer = caller_open(sim, leader);
    sim_network(sim)->delay_min_us = 20 * MS;
    sim_network(sim)->delay_max_us = 21 * MS;
    sim->script_us = MS;
    for (int i = 0; i < SCRIPTS; i++)
        caller_say(caller, COUNT_SCRIPT);
    for (int answers = 0; answers < SCRIPTS; sim_run_us(sim, 4 * MS)) {
        caller_say(writer, "INCR other");
        while (caller_has_answer(writer))
            caller_take(writer);
        while (caller_has_answer(caller))
            cr_assert_eq(atol(caller_take(caller)), ++answers);
    }
    cr_assert_lt(sim_server(sim, leader)->trials.ended, 70);
    caller_close(caller);
    caller_close(writer);
    sim_free(sim);
}

/* ---- Long commands ---- */

/* The clock stands still in a script, so only their count of work makes these long. PFCOUNT checks that count at each
 * key, and LCS only before it begins. */
#define STEPWISE_COMMAND "redis.pcall('PFCOUNT', ('k'):rep(500):byte(1, -1))"
#define ONE_STEP_COMMAND "redis.pcall('LCS', 'text', 'text', 'LEN')"

struct runs {
    int begun, ended; /* how often a script has reached its long command, and has passed it */
};

/* Calls a script that adds a command's answer to a key, while another client keeps changing that key. */
static struct runs run_on_a_busy_key(struct sim *sim, const char *command, long answer)
{
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, leader % 3 + 1);
    long before = served_count(sim, "n");
    sim_log_clear(sim, leader);
    caller_say(
        caller,
        "EVAL \"redis.log(2, 'begun') local n = %s redis.log(2, 'ended') return redis.call('INCRBY', 'n', n)\" 0",
        command);
    long count = count_meanwhile(sim, caller);
    cr_assert_geq(atol(caller_wait(caller)), before + answer);
    cr_assert_eq(served_count(sim, "n"), before + count + answer);
    caller_close(caller);
    return (struct runs){sim_log_count(sim, leader, "\"begun\""), sim_log_count(sim, leader, "\"ended\"")};
}

Test(scripts, a_long_command_on_a_busy_key_is_given_up_early_and_then_runs_once)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct sim *sim = served_cluster(seed, 3);
        sim_log_keep(sim);
        struct runs first = run_on_a_busy_key(sim, STEPWISE_COMMAND " + 7", 7);
        cr_assert_eq(first.begun, 2);
        cr_assert_eq(first.ended, 1);
        cr_assert_eq(run_on_a_busy_key(sim, STEPWISE_COMMAND " + 7", 7).begun, 1);
        sim_free(sim);
    }
}

Test(scripts, writes_wait_from_the_start_only_if_the_last_run_had_a_long_command)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *caller = caller_open(sim, 1);
    sim_log_keep(sim);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE text 3299 x"), "3300");
    cr_assert_eq(run_on_a_busy_key(sim, ONE_STEP_COMMAND, 3300).ended, 1);
    cr_assert_eq(run_on_a_busy_key(sim, ONE_STEP_COMMAND, 3300).begun, 1);
    cr_assert_str_eq(caller_ask(caller, "SET text x"), "OK");
    cr_assert_eq(run_on_a_busy_key(sim, ONE_STEP_COMMAND, 1).begun, 1);
    cr_assert_gt(run_on_a_busy_key(sim, ONE_STEP_COMMAND, 1).begun, 1, "it is quick now, so writes overtake it");
    caller_close(caller);
    sim_free(sim);
}

/* ---- Large effects ---- */

#define LARGE_BYTES 30000 /* some sixty parts */

/* Appends to a key in small pieces, so a part that is lost or doubled shows in the value. */
#define LARGE_SCRIPT                                                                                                   \
    "EVAL \"for i = 1, 30 do redis.call('APPEND', 'large', string.char(97 + i %% 10):rep(1000)) end "                  \
    "return redis.call('INCR', 'n')\" 0"

static struct sim *open_cluster(uint64_t seed, uint64_t segment_bytes)
{
    struct sim *sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.trial_bytes_max = 2 * LARGE_BYTES;
        settings.segment_bytes = segment_bytes;
        settings.snapshot_log_bytes = 64 * 1024; /* snapshots become due between the parts */
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    return sim;
}

static bool has_parts(struct sim *sim, void *context)
{
    const struct batch *parts = sim_server(sim, *(raft_id *)context)->handing.parts;
    return parts != NULL && parts->count >= 3;
}

static void run_until_parts(struct sim *sim, raft_id id)
{
    cr_assert(sim_run_until(sim, SECOND, has_parts, &id));
}

static void assert_runs(struct sim *sim, struct caller *caller, long runs)
{
    cr_assert_eq(served_count(sim, "n"), runs);
    cr_assert_eq(atol(caller_ask(caller, "STRLEN large")), runs * LARGE_BYTES);
}

Test(scripts, large_effects_count_once_whichever_node_dies_between_their_parts)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct sim *sim = open_cluster(seed, 64 * 1024);
        raft_id node = sim_leader(sim) % 3 + 1, victim = seed % 2 == 0 ? sim_leader(sim) : node % 3 + 1;
        struct caller *caller = caller_open(sim, node);
        caller_say(caller, LARGE_SCRIPT);
        caller_say(caller, LARGE_SCRIPT);
        run_until_parts(sim, victim);
        sim_run_us(sim, sim_draw_us(sim, (int64_t)seed * 4 * MS));
        sim_power_cut(sim, victim);
        cr_assert_str_eq(caller_wait(caller), "1");
        sim_restart(sim, victim);
        cr_assert_str_eq(caller_wait(caller), "2");
        assert_runs(sim, caller, 2);
        caller_close(caller);
        sim_free(sim);
    }
}

Test(scripts, a_follower_forgets_its_parts_when_it_loads_a_snapshot)
{
    struct sim *sim = open_cluster(1, 64 * 1024);
    raft_id follower = sim_leader(sim) % 3 + 1;
    struct caller *caller = caller_open(sim, sim_leader(sim));
    caller_say(caller, LARGE_SCRIPT);
    run_until_parts(sim, follower);
    sim_isolate(sim, follower);
    cr_assert_str_eq(caller_wait(caller), "1");
    cr_assert_str_eq(caller_ask(caller, LARGE_SCRIPT), "2");
    sim_run_us(sim, 2 * SECOND);
    sim_heal(sim);
    cr_assert_str_eq(caller_ask(caller, LARGE_SCRIPT), "3");
    assert_runs(sim, caller, 3);
    cr_assert(sim_log_has(sim, follower, "Got a snapshot of the leader"));
    caller_close(caller);
    sim_free(sim);
}

Test(scripts, other_writes_wait_for_the_last_part)
{
    struct sim *sim = open_cluster(1, 64 * 1024);
    struct caller *caller = caller_open(sim, 1), *other = caller_open(sim, 2);
    caller_say(caller, LARGE_SCRIPT);
    run_until_parts(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(other, "INCR n"), "2");
    cr_assert_str_eq(caller_wait(caller), "1");
    caller_close(caller);
    caller_close(other);
    sim_free(sim);
}

/* The order goes straight to the server, because a client's RAFT REMOVE would wait for the script. */
Test(scripts, large_effects_begin_again_behind_a_change_of_members)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct sim *sim = open_cluster(seed, 64 * 1024);
        raft_id leader = sim_leader(sim);
        struct caller *caller = caller_open(sim, leader);
        cr_assert_str_eq(caller_ask(caller, "DBSIZE"), "0"); /* so the node knows the users, and delays no request */
        caller_say(caller, LARGE_SCRIPT);
        run_until_parts(sim, leader);
        sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, leader % 3 + 1, 0});
        cr_assert_str_eq(caller_wait(caller), "1");
        cr_assert_eq(ids_count(sim->lineup.voters), 2);
        cr_assert_eq(atol(caller_ask(caller, "STRLEN large")), LARGE_BYTES);
        caller_close(caller);
        sim_free(sim);
    }
}

static void fill_disks(struct sim *sim, bool full)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_fill(sim, id, full);
}

/* The parts need more than two files of the log, and no third one can be made. */
Test(scripts, effects_that_the_disks_cannot_take_are_refused_and_leave_room_to_delete)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct sim *sim = open_cluster(seed, 112 * 1024);
        struct caller *caller = caller_open(sim, (raft_id)(seed % 3 + 1));
        caller_ask(caller, "SET old x");
        sim_run_us(sim, SECOND);
        fill_disks(sim, true);
        const char *answer = caller_ask(caller, LARGE_SCRIPT);
        cr_assert_not_null(strstr(answer, "MISCONF"), "%s", answer);
        cr_assert_str_eq(caller_ask(caller, "GET n"), "nil");
        cr_assert_str_eq(caller_ask(caller, "DEL old"), "1");
        fill_disks(sim, false);
        sim_run_us(sim, 3 * SECOND);
        answer = caller_ask(caller, LARGE_SCRIPT);
        cr_assert_not_null(strstr(answer, "too large"), "%s", answer);
        sim_run_us(sim, 60 * SECOND);
        cr_assert_str_eq(caller_ask(caller, LARGE_SCRIPT), "1");
        assert_runs(sim, caller, 1);
        caller_close(caller);
        sim_free(sim);
    }
}
