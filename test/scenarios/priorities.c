/* Scenarios with voters of different priorities (raft/succession.h). */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

#define WAIT_US    ((int64_t)PREFERENCE_WAIT_US)
#define PROOF_US   (INT64_C(2) * SECOND) /* enough to catch up, and to try all links */
#define LASTING_US (7 * WAIT_US)         /* more than a leader must last */

#define MTU_BYTES 1400

static bool leads(struct sim *sim, void *id)
{
    return sim_leader(sim) == *(const raft_id *)id;
}

static bool comes_to_lead(struct sim *sim, raft_id id, int64_t within_us)
{
    return sim_run_until(sim, within_us, leads, &id);
}

static void add_node(struct sim *sim, raft_id id, int count, int priority)
{
    struct node_settings settings;
    sim_configure(&settings, id, count);
    settings.segment_bytes = UINT64_C(392) * 1024;
    settings.snapshot_log_bytes = 100000;
    placement_set_priority(&settings.members.list[id - 1].placement, priority);
    sim_add_node(sim, &settings);
}

/* Returns a cluster of three whose node 1 has led for long. */
static struct sim *open_scene(uint64_t seed, int first, int second, int third)
{
    struct sim *sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, INT64_C(5) * SECOND);
    add_node(sim, 1, 3, first);
    add_node(sim, 2, 3, second);
    add_node(sim, 3, 3, third);
    cr_assert(comes_to_lead(sim, 1, WAIT_US + PROOF_US));
    sim_run_us(sim, LASTING_US);
    return sim;
}

static void assert_answers(struct sim *sim, raft_id id, const char *command, const char *text)
{
    struct caller *caller = caller_open(sim, id);
    const char *answer = caller_ask(caller, "%s", command);
    cr_assert(strstr(answer, text) != NULL, "%s lacks \"%s\": %s", command, text, answer);
    caller_close(caller);
}

/* Kills node 1, and starts it again when its successor leads. */
static void restart_preferred(struct sim *sim)
{
    sim_kill(sim, 1);
    served_settle(sim);
    sim_restart(sim, 1);
}

static void assert_leader_stays(struct sim *sim, int64_t us)
{
    raft_term term = sim->led_term;
    sim_run_us(sim, us);
    cr_assert_eq(sim->led_term, term);
}

/* ---- Standing ---- */

Test(priorities, the_higher_priority_wins_after_a_kill_and_after_a_silence, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct sim *sim = open_scene(seed, 100, 60, 40);
        raft_term term = sim->led_term;
        if (seed % 2 == 0)
            sim_kill(sim, 1);
        else
            sim_isolate(sim, 1);
        cr_assert(comes_to_lead(sim, 2, (seed % 2 == 0 ? 10 : 310) * (int64_t)MS), "seed %d", (int)seed);
        cr_assert_eq(sim->led_term, term + 1);
        sim_free(sim);
    }
}

Test(priorities, priority_0_leads_if_only_it_has_the_log_and_gives_way_at_once)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    sim_cut(sim, 1, 2);
    assert_answers(sim, 1, "SET k v", "OK");
    sim_kill(sim, 1);
    cr_assert(comes_to_lead(sim, 3, SECOND));
    cr_assert(comes_to_lead(sim, 2, PROOF_US));
    assert_answers(sim, 2, "GET k", "v");
    sim_free(sim);
}

Test(priorities, a_leader_that_stops_chooses_the_higher_priority, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct sim *sim = open_scene(seed, 100, seed % 2 == 0 ? 60 : 30, 40);
        sim_stop(sim, 1);
        cr_assert(comes_to_lead(sim, seed % 2 == 0 ? 2 : 3, 10 * (int64_t)MS));
        sim_free(sim);
    }
}

Test(priorities, equal_priorities_move_nothing)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        add_node(sim, id, 3, 0);
    served_settle(sim);
    assert_leader_stays(sim, LASTING_US);
    sim_free(sim);
}

/* ---- Giving way ---- */

Test(priorities, the_lead_returns_after_the_wait_and_no_client_notices, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct sim *sim = open_scene(seed, 100, 50, 0);
        restart_preferred(sim);
        int64_t began_us = sim_now_us(sim);
        raft_term term = sim->led_term;
        sim_run_us(sim, WAIT_US - 100 * (int64_t)MS);
        struct caller *callers[] = {caller_open(sim, 1), caller_open(sim, 2), caller_open(sim, 3)};
        long count = 0;
        for (; sim_leader(sim) != 1; count += 3) {
            cr_assert_lt(sim_now_us(sim), began_us + WAIT_US + PROOF_US);
            for (int i = 0; i < 3; i++)
                caller_say(callers[i], "INCR count");
            for (int i = 0; i < 3; i++)
                cr_assert_gt(strtol(caller_wait(callers[i]), NULL, 10), count);
        }
        cr_assert_gt(sim_now_us(sim), began_us + WAIT_US);
        cr_assert_eq(served_count(sim, "count"), count);
        cr_assert_eq(sim->led_term, term + 1);
        for (raft_id id = 1; id <= 3; id++) {
            assert_answers(sim, id, "RAFT WHY", "because it gave way to a voter with a higher priority.");
            caller_close(callers[id - 1]);
        }
        sim_kill(sim, 2);
        assert_answers(sim, 3, "RAFT WHY", "because it gave way to a voter with a higher priority.");
        sim_free(sim);
    }
}

Test(priorities, the_choice_of_an_operator_holds_for_its_term)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    struct caller *caller = caller_open(sim, 1);
    caller_say(caller, "RAFT TRANSFER 3");
    while (sim_server(sim, 1)->role == LEADER)
        sim_run_us(sim, 10);
    caller_close(caller); /* the operator does not wait for the answer */
    cr_assert(comes_to_lead(sim, 3, SECOND));
    assert_leader_stays(sim, LASTING_US);
    sim_kill(sim, 3);
    cr_assert(comes_to_lead(sim, 1, SECOND));
    sim_restart(sim, 3);
    sim_run_us(sim, SECOND);

    restart_preferred(sim);
    assert_answers(sim, 2, "RAFT TRANSFER 2", "OK");
    assert_leader_stays(sim, 2 * LASTING_US);
    sim_free(sim);
}

Test(priorities, no_lead_moves_while_the_members_change)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    struct node_settings settings;
    restart_preferred(sim);
    sim_configure(&settings, 4, 4);
    settings.birth = BIRTH_NEVER;
    sim_add_node(sim, &settings);
    sim_run_us(sim, SECOND);
    sim_disk_hang(sim, 4, true);
    struct caller *caller = caller_open(sim, 2);
    caller_say(caller, "RAFT ADD 4");
    sim_run_us(sim, SECOND);
    cr_assert_eq(sim_server(sim, 2)->configuration.joining_id, 4);
    assert_leader_stays(sim, 3 * WAIT_US);
    sim_disk_hang(sim, 4, false);
    cr_assert(comes_to_lead(sim, 1, 3 * PROOF_US));
    caller_close(caller);
    sim_free(sim);
}

/* ---- Voters that cannot lead ---- */

/* Kills node 1 a second after each time that it has begun to lead. Returns how long it had to wait for the next. */
static int64_t fail_as_leader(struct sim *sim)
{
    sim_run_us(sim, SECOND);
    restart_preferred(sim);
    int64_t began_us = sim_now_us(sim);
    cr_assert(comes_to_lead(sim, 1, 100 * WAIT_US));
    return sim_now_us(sim) - began_us;
}

Test(priorities, each_failure_doubles_the_wait_and_leading_well_shortens_it_again, IS_SLOW)
{
    static const int OTHERS[] = {50, 0};
    for (size_t i = 0; i < sizeof OTHERS / sizeof *OTHERS; i++) {
        struct sim *sim = open_scene(i, 100, OTHERS[i], OTHERS[i]);
        cr_assert_eq(fail_as_leader(sim) / WAIT_US, OTHERS[i] == 0 ? 0 : 1);
        for (int64_t waits = 2; waits <= 16; waits *= 2)
            cr_assert_eq(fail_as_leader(sim) / WAIT_US, waits);
        sim_run_us(sim, 3 * LASTING_US);
        cr_assert_eq(fail_as_leader(sim) / WAIT_US, 2);
        sim_free(sim);
    }
}

static bool is_handing_over(struct sim *sim, void *context)
{
    (void)context;
    return sim_server(sim, 2)->handover.successor_id == 1;
}

Test(priorities, a_successor_that_dies_during_the_hand_over_has_failed)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    restart_preferred(sim);
    cr_assert(sim_run_until(sim, 2 * WAIT_US, is_handing_over, NULL));
    sim_kill(sim, 1);
    assert_answers(sim, 3, "SET k v", "OK");
    served_settle(sim);
    cr_assert_eq(sim_server(sim, 2)->peers[0].record.failures, 1);
    assert_answers(sim, 3, "RAFT WHY", "because a hand-over to a voter with a higher priority failed.");
    sim_free(sim);
}

Test(priorities, a_voter_that_is_never_fit_for_long_gets_no_lead)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    restart_preferred(sim);
    for (int i = 0; i < 10; i++) {
        assert_leader_stays(sim, WAIT_US - SECOND);
        sim_kill(sim, 1);
        sim_restart(sim, 1);
    }
    sim_free(sim);
}

Test(priorities, a_voter_whose_disk_is_short_of_room_gets_no_lead)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_fill(sim, id, id == 1);
    while (sim_leader(sim) == 1)
        assert_answers(sim, 2, "SET k v", "OK");
    served_settle(sim);
    assert_leader_stays(sim, LASTING_US);
    sim_disk_fill(sim, 1, false);
    cr_assert(comes_to_lead(sim, 1, 2 * WAIT_US));
    sim_free(sim);
}

/* The fault begins when the connections are open, and no large message would show it. */
Test(priorities, a_voter_gets_no_lead_while_large_messages_fail_on_one_of_its_links, IS_SLOW)
{
    for (int fault = 0; fault < 8; fault++) {
        struct sim *sim = open_scene(1, 100, 50, 0);
        raft_id other = 2 + fault % 2;
        bool is_outwards = fault / 2 % 2 == 0;
        restart_preferred(sim);
        sim_run_us(sim, WAIT_US / 2);
        sim_narrow(sim, is_outwards ? 1 : other, is_outwards ? other : 1, fault < 4 ? CHANNEL_BULK : CHANNEL_CLIENTS,
                   MTU_BYTES);
        assert_leader_stays(sim, LASTING_US);
        sim_heal(sim);
        cr_assert(comes_to_lead(sim, 1, 2 * WAIT_US), "fault %d", fault);
        sim_free(sim);
    }
}

Test(priorities, a_voter_that_is_cut_off_from_another_member_gets_no_lead)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    restart_preferred(sim);
    sim_cut(sim, 1, 3);
    sim_cut(sim, 3, 1);
    assert_leader_stays(sim, LASTING_US);
    cr_assert_eq(sim_log_count(sim, 2, "does not reach all members that we reach peer=1 reached=1"), 1);
    sim_heal(sim);
    cr_assert(comes_to_lead(sim, 1, 2 * WAIT_US));
    sim_free(sim);
}

Test(priorities, the_next_voter_leads_if_the_best_one_cannot_prove_its_links)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, SECOND);
    for (raft_id id = 3; id <= 5; id++)
        add_node(sim, id, 5, id == 3 ? 1 : 0);
    cr_assert(comes_to_lead(sim, 3, PROOF_US));
    add_node(sim, 1, 5, 100);
    add_node(sim, 2, 5, 50);
    sim_cut(sim, 1, 5);
    sim_cut(sim, 5, 1);
    cr_assert(comes_to_lead(sim, 2, 2 * WAIT_US));
    assert_leader_stays(sim, LASTING_US);
    sim_free(sim);
}

Test(priorities, a_voter_that_answers_too_late_gets_no_lead_in_an_idle_cluster)
{
    struct sim *sim = open_scene(1, 100, 50, 50);
    restart_preferred(sim);
    raft_id leader = sim_leader(sim);
    sim_run_us(sim, SECOND);
    sim_throttle(sim, 1, leader, CHANNEL_URGENT, 1000);
    assert_leader_stays(sim, LASTING_US);
    sim_free(sim);
}

/* ---- Distances ---- */

#define ROUND_TRIP_US (INT64_C(20) * MS)

static int64_t round_trips_of(struct sim *sim, raft_id id, const char *command)
{
    struct caller *caller = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(caller, "PING"), "PONG");
    sim_run_us(sim, SECOND);
    int64_t began_us = sim_now_us(sim);
    caller_ask(caller, "PING"); /* the way between the client and its node does not count */
    int64_t asked_us = sim_now_us(sim);
    cr_assert_neq(caller_ask(caller, "%s", command)[0], '-');
    caller_close(caller);
    return (sim_now_us(sim) - asked_us - (asked_us - began_us) + ROUND_TRIP_US / 4) / ROUND_TRIP_US;
}

/* Checks the table of costs in conf/manual/zones.md. */
Test(priorities, commands_cost_the_round_trips_that_the_manual_names)
{
    static const struct {
        raft_id id;
        int64_t writes[2], reads[2]; /* without and with leases */
    } COSTS[] = {{1, {1, 1}, {1, 0}}, {2, {1, 2}, {1, 1}}, {4, {2, 2}, {2, 1}}};
    for (int has_leases = 0; has_leases <= 1; has_leases++) {
        struct sim *sim = sim_new(1);
        sim_serve(sim, SECOND);
        for (raft_id id = 1; id <= 4; id++) {
            struct node_settings settings;
            sim_configure(&settings, id, id == 4 ? 4 : 3);
            settings.birth = id == 4 ? BIRTH_NEVER : BIRTH_ALL;
            settings.lease_us = has_leases ? 100 * MS : 0;
            placement_set_priority(&settings.members.list[id - 1].placement, id == 2 || id == 3 ? 0 : 10 * id);
            sim_add_node(sim, &settings);
        }
        cr_assert(comes_to_lead(sim, 1, WAIT_US));
        sim_run_us(sim, SECOND);
        assert_answers(sim, 1, "RAFT ADD 4 LEARNER", "OK");
        sim_network(sim)->delay_min_us = ROUND_TRIP_US / 2;
        sim_network(sim)->delay_max_us = ROUND_TRIP_US / 2 + 1;
        assert_leader_stays(sim, 2 * WAIT_US); /* the learner has the highest priority */
        for (size_t i = 0; i < sizeof COSTS / sizeof *COSTS; i++) {
            cr_expect_eq(round_trips_of(sim, COSTS[i].id, "SET k v"), COSTS[i].writes[has_leases], "node %d",
                         COSTS[i].id);
            cr_expect_eq(round_trips_of(sim, COSTS[i].id, "GET k"), COSTS[i].reads[has_leases], "node %d", COSTS[i].id);
        }
        sim_free(sim);
    }
}

/* ---- Two reasons that pull in different directions ---- */

/* Lets the leader's links lose packets under a large write, and returns who leads next. */
static raft_id lose_packets(struct sim *sim)
{
    raft_id leader = sim_leader(sim);
    raft_term term = sim->led_term;
    struct caller *caller = caller_open(sim, leader);
    for (raft_id id = 1; id <= 3; id++)
        if (id != leader)
            sim_add_hop(sim, leader, id, 30000, 20);
    for (int i = 0; i < 500; i++)
        caller_say(caller, "SET k %02000d", 0);
    sim_run_us(sim, INT64_C(5) * SECOND);
    caller_close(caller);
    cr_assert_eq(sim->led_term, term + 1);
    return sim_leader(sim);
}

Test(priorities, lossy_links_move_the_lead_to_the_next_priority_and_it_does_not_come_back, IS_SLOW)
{
    for (raft_id second = 2; second <= 3; second++) {
        struct sim *sim = open_scene(1, 100, second == 2 ? 60 : 30, 40);
        cr_assert_eq(lose_packets(sim), second);
        assert_leader_stays(sim, LASTING_US);
        sim_free(sim);
    }
}

static void fill_disk(struct sim *sim, raft_id id)
{
    sim_disk_fill(sim, id, true);
    while (sim_server(sim, id)->room.own == MAILRAFT_ROOM_ENOUGH)
        assert_answers(sim, 3, "SET k v", "OK");
    sim_run_us(sim, SECOND);
}

Test(priorities, room_on_the_disk_counts_before_the_priority_whatever_the_reason, IS_SLOW)
{
    for (int reason = 0; reason < 3; reason++) {
        struct sim *sim = open_scene(1, 100, 60, 40);
        raft_term term = sim->led_term;
        fill_disk(sim, 2);
        if (reason == 0)
            sim_stop(sim, 1);
        else if (reason == 1)
            assert_answers(sim, 1, "RAFT TRANSFER", "OK");
        else
            lose_packets(sim);
        cr_assert(comes_to_lead(sim, 3, SECOND), "reason %d", reason);
        cr_assert_eq(sim->led_term, term + 1);
        sim_free(sim);
    }
}

Test(priorities, an_urgent_hand_over_does_not_wait_for_the_back_off_of_a_preferred_voter, IS_SLOW)
{
    for (int reason = 0; reason < 3; reason++) {
        struct sim *sim = open_scene(1, 100, 50, 0);
        for (int i = 0; i < 3; i++)
            fail_as_leader(sim);
        restart_preferred(sim);
        if (reason == 1) /* the preferred voter answers last */
            sim_throttle(sim, 1, 2, CHANNEL_URGENT, 20000);
        assert_leader_stays(sim, WAIT_US + PROOF_US);
        raft_term term = sim->led_term;
        if (reason == 0)
            sim_stop(sim, 2);
        else if (reason == 1)
            fill_disk(sim, 2);
        else
            lose_packets(sim);
        cr_assert(comes_to_lead(sim, 1, 10 * (int64_t)MS), "reason %d", reason);
        cr_assert_eq(sim->led_term, term + 1);
        sim_free(sim);
    }
}

Test(priorities, the_choice_of_an_operator_does_not_hold_against_lossy_links)
{
    struct sim *sim = open_scene(1, 100, 50, 0);
    assert_answers(sim, 1, "RAFT TRANSFER 3", "OK");
    assert_leader_stays(sim, WAIT_US);
    cr_assert_neq(lose_packets(sim), 3); /* the first voter that can win, which need not be the best */
    cr_assert(comes_to_lead(sim, 1, LASTING_US));
    sim_free(sim);
}
