/* Scenarios in which the leader dies while a restarted node applies its log (raft/succession.h). */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SEEDS       20
#define FAILOVER_US (50 * MS) /* a third of the shortest election timeout */

static struct sim *sim;
static raft_id old, late, other;

static void restart_slowly(raft_id id, int64_t replay_us)
{
    sim_kill(sim, id);
    sim_restart(sim, id);
    sim_machine(sim, id)->life->replay_end_us = sim_now_us(sim) + replay_us;
}

static void begin(uint64_t seed)
{
    sim = served_cluster(seed, 3);
    old = sim_leader(sim);
    late = old % 3 + 1;
    other = late % 3 + 1;
    restart_slowly(late, 5 * SECOND);
    sim_run_us(sim, 500 * MS);
}

static void assert_answer(raft_id id, const char *command, const char *expected)
{
    struct caller *caller = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(caller, "%s", command), expected);
    caller_close(caller);
}

Test(replays, a_ready_node_wins_at_once_even_if_it_lacks_the_last_write)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        if (seed % 2 == 0)
            sim_narrow(sim, old, other, CHANNEL_BULK, 0);
        assert_answer(old, "INCR count", "1");
        sim_kill(sim, old);
        cr_assert(sim_run_until_leader(sim, FAILOVER_US), "no node wins");
        cr_assert_eq(sim_leader(sim), other, "the node that replays has won");
        assert_answer(other, "INCR count", "2");
        sim_free(sim);
    }
}

Test(replays, a_node_that_replays_wins_if_no_other_stands)
{
    begin(1);
    sim_server(sim, other)->digests.parted = sim_machine(sim, other)->ghost.spoiled = true;
    sim_kill(sim, old);
    cr_assert(sim_run_until_leader(sim, 2 * SECOND));
    cr_assert_eq(sim_leader(sim), late);
    sim_free(sim);
}

Test(replays, a_node_stands_as_soon_as_its_replay_has_ended)
{
    begin(1);
    sim_run_us(sim, 4450 * MS);
    sim_server(sim, other)->digests.parted = sim_machine(sim, other)->ghost.spoiled = true;
    sim_kill(sim, old);
    cr_assert_not(sim_run_until_leader(sim, 50 * MS));
    cr_assert(sim_run_until_leader(sim, FAILOVER_US));
    sim_free(sim);
}

Test(replays, no_node_stands_back_if_none_is_ready)
{
    begin(1);
    restart_slowly(other, 5 * SECOND);
    sim_run_us(sim, SECOND);
    sim_kill(sim, old);
    cr_assert(sim_run_until_leader(sim, FAILOVER_US));
    sim_free(sim);
}

Test(replays, no_node_stands_back_after_a_start_of_all)
{
    begin(1);
    sim_log_keep(sim);
    for (raft_id id = 1; id <= 3; id++)
        restart_slowly(id, 5 * SECOND);
    cr_assert(sim_run_until_leader(sim, 300 * MS + FAILOVER_US));
    for (raft_id id = 1; id <= 3; id++)
        cr_assert_not(sim_log_has(sim, id, "Not standing"));
    sim_free(sim);
}

Test(replays, a_leader_that_stops_hands_over_to_the_ready_node)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        restart_slowly(late, 5 * SECOND);
        sim_run_us(sim, (int64_t)seed * 15 * MS);
        sim_stop(sim, old);
        sim_run_us(sim, FAILOVER_US);
        cr_assert_eq(sim_leader(sim), other);
        sim_free(sim);
    }
}
