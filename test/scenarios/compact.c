/* Scenarios about the forms that FEATURE_COMPACT brings. The simulator compares the nodes' digests all the time. */
#include <stdio.h>
#include <stdlib.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

#define ROUND 40 /* members and entries */

/* Adds members and entries, every other one by a script. */
static void add_round(struct sim *sim, int round)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    for (int i = round * ROUND + 1; i <= (round + 1) * ROUND; i++) {
        const char *run = i % 2 == 0 ? "" : "EVAL \"return redis.call(unpack(ARGV))\" 0 ";
        cr_assert_str_eq(caller_ask(caller, "%sZADD z %d %d", run, i, i), "1");
        cr_assert_eq(caller_ask(caller, "%sXADD s %d-0 field v", run, i)[0], '"');
    }
    caller_close(caller);
}

static long usage_of(struct sim *sim, const char *key)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    long bytes = atol(caller_ask(caller, "MEMORY USAGE %s", key));
    caller_close(caller);
    return bytes;
}

static void check_at(struct sim *sim, raft_id id)
{
    struct caller *caller = caller_open(sim, id);
    sim_run_us(sim, 100 * MS); /* a heartbeat tells the leader that this node has loaded its snapshot */
    cr_assert_str_eq(caller_ask(caller, "RAFT TRANSFER %d", id), "OK");
    cr_assert_str_eq(caller_ask(caller, "ZRANGE z 40 41 BYSCORE WITHSCORES"), "[\"40\", \"40\", \"41\", \"41\"]");
    cr_assert_str_eq(caller_ask(caller, "XRANGE s 40 41"),
                     "[[\"40-0\", [\"field\", \"v\"]], [\"41-0\", [\"field\", \"v\"]]]");
    cr_assert_str_eq(caller_ask(caller, "XLEN s"), "120");
    caller_close(caller);
}

Test(compact, keys_get_smaller_when_the_level_rises_and_both_forms_survive_snapshots, .timeout = 120)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = 4000;
        settings.feature_allowed = id == 3 ? FEATURE_COMPACT - 1 : FEATURE_COMPACT;
        settings.feature_served = FEATURE_COMPACT - 1; /* so that the nodes store what 0.3 did */
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    add_round(sim, 0);
    cr_assert_eq(usage_of(sim, "z"), 506, "as in 9e989cb7");
    cr_assert_eq(usage_of(sim, "s"), 1556, "as in 9e989cb7");

    sim_kill(sim, 3);
    sim_machine(sim, 3)->settings.feature_allowed = FEATURE_COMPACT;
    sim_restart(sim, 3);
    sim_run_us(sim, 3 * SECOND);
    served_settle(sim);
    cr_assert_lt(usage_of(sim, "z"), 506);
    cr_assert_lt(usage_of(sim, "s"), 1556);
    add_round(sim, 1);
    sim_power_cut(sim, sim_leader(sim));
    served_settle(sim);
    add_round(sim, 2);
    cr_assert_lt(usage_of(sim, "z"), 1400);
    cr_assert_lt(usage_of(sim, "s"), 3000);

    for (raft_id id = 1; id <= 3; id++) {
        if (sim_server(sim, id) != NULL)
            sim_power_cut(sim, id);
        sim_restart(sim, id);
    }
    served_settle(sim);
    for (raft_id id = 1; id <= 3; id++) {
        cr_assert_gt(sim_server(sim, id)->compaction.status.index, 2 * ROUND, "a snapshot has both forms");
        check_at(sim, id);
    }
    sim_free(sim);
}
