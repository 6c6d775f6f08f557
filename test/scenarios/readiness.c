/* Scenarios about what readiness probes say: whether a node has caught up, and whether two clusters share a name. */
#include "scenarios/hands.h"

#include "base/memory.h"
#include "raft/repair/healing.h"
#include "raft/members/namesakes.h"
#include "raft/quorum.h"
#include "raft/members/refound.h"
#include "raft/requests/route.h"
#include "sim/faults/rot.h"
#include "sim/world.h"

/* ---- Catching up ---- */

static bool has_caught_up(struct sim *sim, raft_id id)
{
    const struct server *server = sim_server(sim, id);
    return server != NULL && server->now_us < server->catchup.until_us;
}

/* Runs until the very step in which a node has caught up. It must have applied this entry by then. */
static void await_caught_up(struct sim *sim, raft_id id, raft_index index)
{
    int64_t end_us = sim_now_us(sim) + 10 * SECOND;
    while (!has_caught_up(sim, id))
        cr_assert(sim_step(sim) && sim_now_us(sim) < end_us, "node %d never catches up", id);
    cr_assert_geq(sim_server(sim, id)->applied_index, index);
}

static raft_index write_many(struct sim *sim)
{
    raft_id leader = sim_leader(sim);
    for (int i = 0; i < 30; i++)
        hands_write(sim, leader, "add 1");
    return sim_server(sim, leader)->commit_index;
}

Test(catchup, old_heartbeats_do_not_prove_that_a_restarted_node_has_caught_up)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), away = hands_next(leader, 1, 3);
    hands_keep(leader, away, REQUEST_APPEND_ENTRIES);
    sim_run_us(sim, 200 * US);
    hands_keep_nothing();
    sim_kill(sim, away);
    hands_lose(leader, away, ANYTHING);
    raft_index index = write_many(sim);
    sim_restart(sim, away);
    sim_run_us(sim, 50 * US);
    hands_deliver_kept(sim);
    cr_assert_eq(sim_server(sim, away)->applied_index, hands_last_index(sim, away));
    hands_lose_nothing();
    hands_lose(leader, away, ENTRIES);
    sim_run_us(sim, SECOND);
    cr_assert_not(has_caught_up(sim, away));
    hands_lose_nothing();
    sim_break_connection(sim, leader, away);
    await_caught_up(sim, away, index);
    hands_close(sim);
}

Test(catchup, all_nodes_catch_up_after_a_start_of_all)
{
    for (int count = 1; count <= 3; count++) {
        struct sim *sim = hands_open((uint64_t)count, count);
        raft_index index = write_many(sim);
        for (raft_id id = 1; id <= count; id++) {
            cr_assert(has_caught_up(sim, id));
            sim_power_cut(sim, id);
        }
        for (raft_id id = 1; id <= count; id++) {
            sim_disk_sync_us(sim, id, 10 * US, 20 * US);
            sim_restart(sim, id);
        }
        for (raft_id id = 1; id <= count; id++)
            await_caught_up(sim, id, index + 1);
        hands_close(sim);
    }
}

Test(catchup, two_nodes_stay_caught_up_under_load_and_through_a_failover)
{
    struct sim *sim = hands_open(1, 3);
    raft_id dead = sim_leader(sim), one = hands_next(dead, 1, 3), other = hands_next(dead, 2, 3);
    sim_disk_sync_us(sim, one, 20 * US, 100 * US);
    sim_power_cut(sim, dead);
    for (int i = 0; i < 2000; i++) {
        sim_propose_anywhere(sim, other, "add 1");
        sim_run_us(sim, 10 * US);
        cr_assert(has_caught_up(sim, one) && has_caught_up(sim, other));
    }
    cr_assert_gt(sim_outcomes(sim, OUTCOME_APPLIED), 100);
    hands_close(sim);
}

Test(catchup, a_node_that_is_cut_off_for_long_falls_behind_until_it_is_back)
{
    struct sim *sim = hands_open(1, 3);
    raft_id cut = sim_leader(sim);
    sim_isolate(sim, cut);
    sim_run_us(sim, 9 * SECOND);
    cr_assert_not(has_caught_up(sim, cut));
    raft_index index = write_many(sim);
    sim_heal(sim);
    await_caught_up(sim, cut, index);
    hands_close(sim);
}

/* Returns what a node would publish for the probes now. */
static struct vitals vitals_of(struct sim *sim, raft_id id)
{
    static struct board board;
    struct server *server = sim_server(sim, id);
    board = (struct board){.period_us = 10 * US};
    server->settings.board = &board;
    sim_run_us(sim, 400 * US);
    server->settings.board = NULL;
    return board.status->vitals;
}

Test(catchup, a_learner_is_counted_and_catches_up)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), learner = hands_next(leader, 1, 3);
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, learner, 0});
    sim_run_us(sim, SECOND);
    cr_assert_not(vitals_of(sim, learner).is_counted);
    sim_order(sim, leader, &(struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, learner, 0, 0});
    sim_run_us(sim, 10 * SECOND);
    cr_assert_not(quorum_is_voter(sim_server(sim, learner), sim_server(sim, learner)->self));
    cr_assert(vitals_of(sim, learner).is_counted && has_caught_up(sim, learner));
    hands_close(sim);
}

static void with_large_files(struct node_settings *settings)
{
    settings->segment_bytes = 1024 * 1024;
}

Test(catchup, a_node_with_a_debt_is_not_counted)
{
    struct sim *sim = hands_open_with(1, 3, with_large_files);
    raft_id leader = sim_leader(sim), damaged = hands_next(leader, 1, 3);
    char path[DISK_PATH_MAX];
    write_many(sim);
    write_many(sim); /* a follower that rests has fewer frames */
    sim_run_us(sim, SECOND);
    segment_path(SIM_DATA_DIR, sim_server(sim, damaged)->compaction.last_file, path);
    sim_kill(sim, damaged);
    rot_at(sim_machine(sim, damaged), path, 15 * DISK_PAGE, ROT_ZEROS);
    hands_lose(ANYBODY, damaged, ANYTHING);
    sim_restart(sim, damaged);
    sim_run_us(sim, SECOND);
    const struct server *server = sim_server(sim, damaged);
    cr_assert(healing_has_debt(server) && quorum_counts(server, server->self));
    cr_assert_not(vitals_of(sim, damaged).is_counted);
    hands_lose_nothing();
    sim_run_us(sim, 2 * SECOND);
    cr_assert(vitals_of(sim, damaged).is_counted && has_caught_up(sim, damaged));
    hands_close(sim);
}

/* ---- Two clusters under one name ---- */

static void refound_main(void *context)
{
    struct machine *machine = context;
    struct refound_report report;
    struct mailraft_error err;
    counting_begin(machine->life);
    cr_assert(refound_from_folder(&machine->settings, false, &report, &err), "%s", err.message);
}

/* Stops a cluster of three, and founds a new cluster on each of the first nodes. */
static struct sim *refound(uint64_t seed, int founders)
{
    struct sim *sim = hands_open(seed, 3);
    write_many(sim);
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_kill(sim, id);
    sim->refounded = true;
    for (raft_id id = 1; id <= founders; id++)
        cr_assert(sim_run_on(sim, id, refound_main, sim_machine(sim, id)));
    return sim;
}

static bool leads(struct sim *sim, raft_id id)
{
    return sim_server(sim, id)->role == LEADER;
}

static bool is_ready(struct sim *sim, raft_id id)
{
    return sim_server(sim, id)->routing.route.open && !namesakes_forbid_readiness(sim_server(sim, id));
}

static void assert_state(struct sim *sim, raft_id asked, raft_id id, const char *state)
{
    struct status *status = route_status(sim_server(sim, asked));
    cr_assert_str_eq(status->members[members_find(&status->configured, id)].state, state);
    memory_free(status);
}

static void join(struct sim *sim, raft_id id, raft_id founder)
{
    sim_disk_empty(sim, id);
    sim_restart(sim, id);
    sim_run_us(sim, SECOND);
    sim_order(sim, founder, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, id, 0, 0});
    sim_run_us(sim, 2 * SECOND);
    cr_assert(is_ready(sim, id));
}

Test(namesakes, one_of_three_founders_serves_whenever_they_start, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct sim *sim = refound(seed, 3);
        bool start_together = seed <= 12;
        for (int i = 0; i < 3; i++) {
            sim_restart(sim, hands_next((raft_id)(seed % 3 + 1), seed % 2 == 0 ? i : 2 * i, 3));
            sim_run_us(sim, (int64_t)(sim_random(sim) % (start_together ? 100 * US : 1400 * US)));
        }
        sim_run_us(sim, NAMESAKES_MEMORY_US + 2 * SECOND);
        cr_assert_eq(leads(sim, 1) + leads(sim, 2) + leads(sim, 3), 1, "seed %d", (int)seed);
        cr_assert(leads(sim, 1) || !start_together);
        for (raft_id id = 1; id <= 3; id++) {
            cr_assert_eq(is_ready(sim, id), leads(sim, id));
            cr_assert_eq(sim_server(sim, id)->namesakes.holds_back, !leads(sim, id));
        }
        hands_close(sim);
    }
}

Test(namesakes, a_founder_holds_back_until_it_is_restarted_without_the_old_majority)
{
    struct sim *sim = refound(1, 1);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    sim_run_us(sim, 10 * SECOND);
    cr_assert(!leads(sim, 1) && is_ready(sim, 2) && is_ready(sim, 3));
    cr_assert_eq(sim_log_count(sim, 1, "Holding back"), 1);
    assert_state(sim, 2, 1, "other-cluster");
    assert_state(sim, 3, 1, "other-cluster");
    sim_kill(sim, 2);
    sim_run_us(sim, NAMESAKES_MEMORY_US + 2 * SECOND);
    cr_assert_not(leads(sim, 1));
    sim_kill(sim, 1);
    sim_run_us(sim, NAMESAKES_MEMORY_US + SECOND);
    assert_state(sim, 3, 1, "down");
    sim_restart(sim, 1);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(is_ready(sim, 1));
    hands_close(sim);
}

Test(namesakes, founders_outwait_a_reboot_of_the_winner_and_the_one_that_is_restarted_serves)
{
    struct sim *sim = refound(1, 3);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    sim_run_us(sim, 3 * SECOND);
    sim_kill(sim, 1);
    sim_run_us(sim, 60 * SECOND);
    cr_assert(!leads(sim, 2) && !leads(sim, 3));
    sim_kill(sim, 3);
    sim_restart(sim, 3);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(is_ready(sim, 3) && !leads(sim, 2));
    hands_close(sim);
}

Test(namesakes, a_founder_does_not_wait_for_one_that_never_served)
{
    struct sim *sim = refound(1, 2);
    sim_restart(sim, 1);
    sim_restart(sim, 2);
    sim_run_us(sim, NAMESAKES_LISTEN_US - 100 * US);
    sim_kill(sim, 1);
    sim_run_us(sim, NAMESAKES_MEMORY_US + 2 * SECOND);
    cr_assert(is_ready(sim, 2) && sim_log_has(sim, 2, "No longer holding back"));
    hands_close(sim);
}

Test(namesakes, the_learner_of_an_only_voter_does_not_speak_for_a_majority)
{
    struct sim *sim = refound(1, 1);
    sim_restart(sim, 1);
    sim_disk_empty(sim, 2);
    sim_restart(sim, 2);
    sim_run_us(sim, 3 * SECOND);
    sim_order(sim, 1, &(struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, 2, 0, 0});
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(sim_server(sim, 2)->namesakes.stance, STANCE_SERVES_ALONE);
    hands_close(sim);
}

Test(namesakes, two_clusters_that_meet_late_are_unready_until_one_is_gone)
{
    struct sim *sim = refound(1, 2);
    sim_isolate(sim, 1);
    sim_restart(sim, 1);
    sim_restart(sim, 2);
    sim_run_us(sim, 10 * SECOND);
    cr_assert(is_ready(sim, 1) && is_ready(sim, 2));
    sim_heal(sim);
    sim_run_us(sim, 2 * SECOND);
    for (raft_id id = 1; id <= 2; id++)
        cr_assert(!is_ready(sim, id) && sim_log_has(sim, id, "Another cluster with our name serves"));
    sim_kill(sim, 2);
    sim_run_us(sim, NAMESAKES_MEMORY_US + SECOND);
    cr_assert(is_ready(sim, 1) && !sim_server(sim, 1)->namesakes.is_alarmed);

    join(sim, 3, 1);
    sim_restart(sim, 2);
    sim_run_us(sim, 3 * SECOND);
    cr_assert(is_ready(sim, 1) && is_ready(sim, 3) && sim_server(sim, 1)->namesakes.is_alarmed);
    cr_assert(leads(sim, 2) && !is_ready(sim, 2));

    sim_order(sim, 1, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, 1, 0});
    sim_run_us(sim, 3 * SECOND);
    cr_assert(leads(sim, 3) && !sim_log_has(sim, 3, "Holding back"), "the last voter is no founder");
    hands_close(sim);
}

Test(namesakes, an_old_leader_that_has_just_lost_its_majority_raises_no_alarm)
{
    struct sim *sim = refound(1, 1);
    sim_restart(sim, 2);
    sim_restart(sim, 3);
    sim_run_us(sim, 2 * SECOND);
    raft_id stray = leads(sim, 2) ? 2 : 3;
    sim_isolate(sim, 1);
    sim_restart(sim, 1);
    sim_run_us(sim, 3 * SECOND);
    sim_kill(sim, 5 - stray);
    sim_heal(sim);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(sim_server(sim, 1)->namesakes.serving.id, stray);
    cr_assert(is_ready(sim, 1) && !sim_log_has(sim, 1, "Another cluster"));
    hands_close(sim);
}

/* ---- A founder that mailraftd --restore has made ---- */

static struct sim *refound_with_waiting(int founders)
{
    struct sim *sim = refound(1, 0);
    for (raft_id id = 1; id <= founders; id++) {
        sim_machine(sim, id)->settings.founder_awaits_peers = true;
        cr_assert(sim_run_on(sim, id, refound_main, sim_machine(sim, id)));
    }
    return sim;
}

Test(namesakes, a_restored_founder_waits_for_a_majority_of_empty_nodes_and_only_once)
{
    struct sim *sim = refound_with_waiting(1);
    sim_restart(sim, 1);
    sim_restart(sim, 2);
    sim_run_us(sim, 30 * SECOND);
    cr_assert_not(leads(sim, 1), "node 2 has old data");
    cr_assert_eq(sim_log_count(sim, 1, "Waiting for other nodes with an empty or restored data_dir"), 1);
    sim_disk_empty(sim, 3);
    sim_restart(sim, 3);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(is_ready(sim, 1));
    for (raft_id id = 1; id <= 3; id++)
        sim_kill(sim, id);
    sim_restart(sim, 1);
    sim_run_us(sim, SECOND);
    cr_assert(is_ready(sim, 1));
    hands_close(sim);
}

Test(namesakes, one_of_two_restored_founders_serves)
{
    struct sim *sim = refound_with_waiting(2);
    sim_restart(sim, 2);
    sim_run_us(sim, 5 * SECOND);
    sim_restart(sim, 1);
    sim_run_us(sim, 3 * SECOND);
    cr_assert(is_ready(sim, 1) && !leads(sim, 2));
    hands_close(sim);
}

Test(namesakes, a_survivor_goes_before_a_restored_founder_with_a_lower_id)
{
    struct sim *sim = refound_with_waiting(1);
    cr_assert(sim_run_on(sim, 2, refound_main, sim_machine(sim, 2)));
    sim_restart(sim, 1);
    sim_run_us(sim, 5 * SECOND);
    sim_restart(sim, 2);
    sim_run_us(sim, 3 * SECOND);
    cr_assert(is_ready(sim, 2) && !leads(sim, 1));
    hands_close(sim);
}

/* ---- A learner that is promoted ---- */

/* Starts three voters and the learner 4, and stops that. */
static struct sim *lose_learner(void)
{
    struct sim *sim = hands_open(1, 3);
    struct node_settings settings;
    sim_configure(&settings, 4, 4);
    sim_add_node(sim, &settings);
    sim_run_us(sim, SECOND);
    sim_order(sim, sim_leader(sim), &(struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, 4, 0, 0});
    sim_run_us(sim, 2 * SECOND);
    write_many(sim);
    sim_run_us(sim, SECOND);
    sim_kill(sim, 4);
    return sim;
}

static void promote_learner(struct sim *sim)
{
    sim->refounded = true;
    cr_assert(sim_run_on(sim, 4, refound_main, sim_machine(sim, 4)));
    sim_restart(sim, 4);
    sim_run_us(sim, 3 * SECOND);
}

static void for_voters(struct sim *sim, void (*act)(struct sim *sim, raft_id id))
{
    for (raft_id id = 1; id <= 3; id++)
        act(sim, id);
}

static bool has_ready_voter(struct sim *sim)
{
    return is_ready(sim, 1) || is_ready(sim, 2) || is_ready(sim, 3);
}

Test(namesakes, old_voters_hold_back_beside_their_successor_until_they_restart_without_it)
{
    struct sim *sim = lose_learner();
    for_voters(sim, sim_kill);
    promote_learner(sim);
    for_voters(sim, sim_restart);
    sim_run_us(sim, 10 * SECOND);
    cr_assert(is_ready(sim, 4) && !sim_server(sim, 4)->namesakes.is_alarmed);
    sim_kill(sim, 4);
    sim_run_us(sim, 20 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        cr_assert_eq(sim_server(sim, id)->leader_id, NO_ONE);
        cr_assert_eq(namesakes_successor(sim_server(sim, id)), 4);
    }
    sim_kill(sim, 1);
    sim_restart(sim, 1);
    sim_run_us(sim, 5 * SECOND);
    cr_assert_not(has_ready_voter(sim), "the other two must not vote");
    sim_kill(sim, 2);
    sim_restart(sim, 2);
    sim_run_us(sim, 5 * SECOND);
    cr_assert(is_ready(sim, 3) && sim_log_has(sim, 3, "No longer holding back: our cluster has a leader"));
    hands_close(sim);
}

Test(namesakes, a_running_cluster_outlasts_a_rehearsal_of_the_promotion)
{
    struct sim *sim = lose_learner();
    sim_isolate(sim, 4);
    promote_learner(sim);
    sim_heal(sim);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(namesakes_successor(sim_server(sim, 1)), 4);
    for (raft_id id = 1; id <= 3; id++) {
        sim_kill(sim, id);
        sim_run_us(sim, SECOND);
        sim_restart(sim, id);
        sim_run_us(sim, SECOND);
        cr_assert(is_ready(sim, 1) && is_ready(sim, 2) && is_ready(sim, 3));
    }
    hands_close(sim);
}

Test(namesakes, a_start_waits_only_for_a_learner_that_is_down_and_only_briefly)
{
    struct sim *sim = lose_learner();
    for_voters(sim, sim_kill);
    for_voters(sim, sim_restart);
    sim_run_us(sim, NAMESAKES_LEARNERS_US - 100 * US);
    cr_assert_not(has_ready_voter(sim));
    sim_run_us(sim, SECOND);
    cr_assert(has_ready_voter(sim));
    for_voters(sim, sim_kill);
    sim_restart(sim, 4);
    for_voters(sim, sim_restart);
    sim_run_us(sim, SECOND);
    cr_assert(has_ready_voter(sim));
    hands_close(sim);
}
