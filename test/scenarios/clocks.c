/* Scenarios about time: wall clocks that jump, and nodes that are paused. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "state_log.h"

#define HOUR (3600 * (int64_t)SECOND)

/* The wall clocks of the leader, a follower or all nodes jump an hour ahead and back. There must be no election, and
 * keys must expire after their time. */
Test(clocks, a_wall_clock_that_jumps_changes_neither_the_leader_nor_the_time_that_keys_have_left)
{
    static const int64_t JUMPS[] = {HOUR, -HOUR, 0, -HOUR, HOUR, 0};
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    raft_term term = sim_server(sim, leader)->current_term;
    struct caller *caller = caller_open(sim, leader % 3 + 1);
    for (int whose = 0; whose < 3; whose++)
        for (size_t i = 0; i < sizeof(JUMPS) / sizeof(*JUMPS); i++) {
            cr_assert_str_eq(caller_ask(caller, "SET a 1 PX 700"), "OK");
            for (int node = 0; node < 3; node++)
                if (whose == 2 || node == whose)
                    sim_set_wall_clock(sim, (leader - 1 + node) % 3 + 1, JUMPS[i]);
            sim_run_us(sim, 500 * MS);
            long left_ms = atol(caller_ask(caller, "PTTL a"));
            cr_assert(left_ms > 150 && left_ms <= 200, "%ld", left_ms);
            sim_run_us(sim, 200 * MS);
            cr_assert_str_eq(caller_ask(caller, "GET a"), "nil");
            cr_assert_eq(sim_leader(sim), leader);
            cr_assert_eq(sim_server(sim, leader)->current_term, term);
        }
    caller_close(caller);
    sim_free(sim);
}

/* Without counts_downtime, the cluster's time goes on from the last entry in the log. So the leader
 * has to log entries even if nobody writes. */
Test(clocks, a_restart_of_all_nodes_gives_keys_at_most_a_second_more, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = served_cluster(seed, 3);
        struct caller *caller = caller_open(sim, 1);
        cr_assert_str_eq(caller_ask(caller, "SET a 1 PX 60000"), "OK");
        sim_run_us(sim, 5 * SECOND + sim_draw_us(sim, 5 * SECOND));
        long left_ms = atol(caller_ask(caller, "PTTL a"));
        caller_close(caller);
        for (raft_id id = 1; id <= 3; id++)
            sim_kill(sim, id);
        sim_run_us(sim, 100 * SECOND);
        for (raft_id id = 1; id <= 3; id++)
            sim_restart(sim, id);
        cr_assert(sim_run_until_leader(sim, 10 * SECOND));
        caller = caller_open(sim, 1);
        long left_again_ms = atol(caller_ask(caller, "PTTL a"));
        cr_assert(left_again_ms > left_ms - 5000 && left_again_ms <= left_ms + 1000, "seed %d: %ld ms, then %ld ms",
                  (int)seed, left_ms, left_again_ms);
        caller_close(caller);
        sim_free(sim);
    }
}

/* A node that was paused for a second wakes up long after its deadline. The leader's messages wait in its sockets. The
 * node must read them before it starts an election. */
Test(clocks, a_follower_that_was_paused_reads_its_mail_before_it_starts_an_election, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = served_cluster(seed, 3);
        raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
        sim_log_clear(sim, follower);
        for (int i = 0; i < 5; i++) {
            sim_pause(sim, follower);
            sim_run_us(sim, SECOND + sim_draw_us(sim, 100 * MS));
            sim_resume(sim, follower);
            sim_run_us(sim, 200 * MS);
        }
        cr_assert_not(sim_log_has(sim, follower, EVENT_PRE_VOTE), "seed %d: %s", (int)seed,
                      sim_log_text(sim, follower));
        cr_assert_eq(sim_leader(sim), leader);
        sim_free(sim);
    }
}
