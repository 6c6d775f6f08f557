/* Scenarios with scripts that are slow, or that change more than an entry holds (raft/trials.h). */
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
