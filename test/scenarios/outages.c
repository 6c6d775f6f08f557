/* Scenarios about the cluster's time through an outage (raft/requests/downtime.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define HOUR      (3600 * (int64_t)SECOND)
#define LIFE_MS   100000000
#define SKEW_US   (30 * MS)
#define OUTAGE_US (10 * SECOND)

#define NODE(id) (1u << (id))
#define ALL      0x3eu

static struct sim *sim;
static int64_t set_us; /* when the key was set */

static const char *ask(const char *command)
{
    static char answer[100];
    cr_assert(sim_run_until_leader(sim, 60 * SECOND));
    struct caller *caller = caller_open(sim, sim_leader(sim));
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", command));
    caller_close(caller);
    return answer;
}

static void set_key(void)
{
    cr_assert_str_eq(ask("SET key v PX 100000000"), "OK");
    set_us = sim_now_us(sim);
}

static void begin(uint64_t seed, int count)
{
    sim = served_cluster(seed, count);
    for (raft_id id = 1; id <= count; id++)
        sim_machine(sim, id)->settings.counts_downtime = sim_server(sim, id)->settings.counts_downtime = true;
    sim_run_us(sim, SECOND);
    set_key();
}

/* Returns by how much the key will expire too late. */
static int64_t delay_us(void)
{
    int64_t left_ms = strtol(ask("PTTL key"), NULL, 10);
    int64_t delay = sim_now_us(sim) - set_us - (LIFE_MS - left_ms) * MS;
    cr_assert_gt(delay, -SKEW_US, "the key expires early by %ld ms", (long)(-delay / MS));
    return delay;
}

static void assert_punctual(void)
{
    int64_t delay = delay_us();
    cr_assert_lt(delay, SKEW_US, "the key expires late by %ld ms", (long)(delay / MS));
}

static void stop(unsigned nodes)
{
    for (raft_id id = 1; id <= sim->machine_count; id++)
        if ((nodes & NODE(id)) != 0 && sim_lives(sim, id))
            sim_power_cut(sim, id);
    sim_run_us(sim, OUTAGE_US);
}

static void start(unsigned nodes)
{
    for (raft_id id = 1; id <= sim->machine_count; id++)
        if ((nodes & NODE(id)) != 0 && !sim_lives(sim, id))
            sim_restart(sim, id);
}

static void set_clocks(unsigned nodes)
{
    for (raft_id id = 1; id <= sim->machine_count; id++)
        if ((nodes & NODE(id)) != 0)
            sim_set_wall_clock(sim, id, sim_draw_us(sim, 2 * HOUR) - HOUR);
}

static unsigned draw_nodes(int count)
{
    unsigned nodes = 0;
    while (__builtin_popcount(nodes) < count)
        nodes |= NODE(1 + sim_draw_us(sim, sim->machine_count));
    return nodes;
}

/* All clocks are wrong from the start. In two of three seeds, those of a minority also jump during each outage. */
Test(outages, drawn_outages_let_no_key_expire_early_and_none_late_unless_a_clock_jumps, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= CHECK_MANY(60); seed++) {
        int count = 1 + (int)(seed % 5);
        begin(seed, count);
        unsigned jumping = seed % 3 == 0 ? 0 : draw_nodes((count - 1) / 2);
        set_clocks(ALL);
        sim_run_us(sim, SECOND);
        assert_punctual();
        for (int round = 0; round < 8; round++) {
            stop(draw_nodes(count - (int)sim_draw_us(sim, 2)));
            set_clocks(jumping);
            start(draw_nodes(count / 2 + 1));
            if (jumping == 0)
                assert_punctual();
            else
                delay_us();
            set_key();
        }
        sim_free(sim);
    }
}

/* DBSIZE looks at no expiry, so it shows the time of the last entry. */
Test(outages, the_first_answer_lacks_the_keys_and_fields_that_have_expired_meanwhile)
{
    begin(1, 3);
    cr_assert_str_eq(ask("SET token v EX 5"), "OK");
    cr_assert_str_eq(ask("HSETEX hash EX 5 FIELDS 1 field v"), "1");
    int64_t time_us = sim_server(sim, sim_leader(sim))->time.entry_time_us;
    stop(ALL);
    start(ALL);
    cr_assert_str_eq(ask("DBSIZE"), "1", "a read precedes the leap");
    const struct server *leader = sim_server(sim, sim_leader(sim));
    cr_assert_gt(raft_log_at(&leader->raft_log, leader->term_begin_index)->time_us, time_us + OUTAGE_US,
                 "a read precedes the leap");
    sim_free(sim);
}

Test(outages, a_voter_that_has_kept_running_outweighs_all_wall_clocks)
{
    begin(1, 3);
    raft_id leader = sim_leader(sim), running = leader % 3 + 1;
    sim_isolate(sim, running);
    set_key(); /* so that node cannot win */
    stop(ALL & ~NODE(running));
    sim_set_wall_clock(sim, leader, -HOUR);
    sim_set_wall_clock(sim, running, HOUR);
    sim_heal(sim);
    start(NODE(leader));
    assert_punctual();
    sim_free(sim);
}

/* Node 2 names no estimate, as an older member does. */
static void lose_an_outage(void)
{
    sim_machine(sim, 2)->settings.counts_downtime = false;
    stop(NODE(1) | NODE(2));
    sim_set_wall_clock(sim, 1, HOUR);
    start(NODE(1) | NODE(2));
    cr_assert_gt(delay_us(), OUTAGE_US - SKEW_US);
    set_key();
}

Test(outages, an_outage_without_all_estimates_is_not_counted_then_nor_later)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        begin(seed, 3);
        stop(NODE(3));
        lose_an_outage();
        start(NODE(3));
        sim_run_us(sim, 3 * SECOND);
        stop(ALL);
        start(NODE(1) | NODE(3));
        assert_punctual();
        sim_free(sim);
    }
}

Test(outages, a_node_that_has_missed_a_loss_of_time_does_not_bring_that_time_back)
{
    begin(1, 3);
    sim_isolate(sim, 3);
    lose_an_outage();
    stop(NODE(1) | NODE(2));
    sim_heal(sim);
    sim_set_wall_clock(sim, 1, 2 * HOUR);
    start(NODE(1));
    cr_assert_gt(delay_us(), 0);
    sim_free(sim);
}

/* A paused follower reads old heartbeats, so the next leader's time is behind that of the old one. */
Test(outages, time_that_a_pause_has_lost_does_not_come_back)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        begin(seed, 3);
        raft_id old = sim_leader(sim), paused = old % 3 + 1, third = paused % 3 + 1;
        bool are_both_paused = seed % 2 == 0;
        sim_pause(sim, paused);
        if (are_both_paused)
            sim_pause(sim, third);
        sim_run_us(sim, 120 * MS);
        sim_pause(sim, old);
        stop(are_both_paused ? 0 : NODE(third));
        sim_resume(sim, paused);
        if (are_both_paused)
            sim_resume(sim, third);
        start(NODE(third));
        sim_run_us(sim, 10 * MS);
        sim_isolate(sim, old);
        sim_run_us(sim, 3 * SECOND);
        set_key();
        stop(NODE(paused) | NODE(third));
        sim_set_wall_clock(sim, third, are_both_paused ? 0 : HOUR);
        sim_resume(sim, old);
        sim_run_us(sim, 30 * SECOND);
        sim_heal(sim);
        start(NODE(third));
        sim_run_us(sim, 5 * SECOND);
        delay_us();
        sim_free(sim);
    }
}

Test(outages, starts_with_a_date_in_the_past_cost_no_key_when_the_date_is_right_again)
{
    static const int64_t LEADS[] = {-1000 * HOUR, -1000 * HOUR, 0, 0};
    for (int count = 1; count <= 3; count += 2) {
        begin(1, count);
        for (size_t i = 0; i < sizeof LEADS / sizeof *LEADS; i++) {
            stop(ALL);
            for (raft_id id = 1; id <= count; id++)
                sim_set_wall_clock(sim, id, LEADS[i]);
            start(ALL);
            cr_assert_lt(delay_us(), (LEADS[i] != 0 ? OUTAGE_US + 2 * SECOND : 0) + SKEW_US);
            sim_run_us(sim, SECOND);
        }
        sim_free(sim);
    }
}

Test(outages, a_sole_voter_without_an_offset_of_its_own_takes_the_newest_one_in_its_log)
{
    sim = served_cluster(1, 1);
    stop(ALL);
    start(ALL);
    set_key();
    for (int i = 0; i < 300; i++) /* more than its cache holds */
        ask("INCR count");
    sim_machine(sim, 1)->settings.counts_downtime = true;
    stop(ALL);
    start(ALL);
    assert_punctual();
    sim_free(sim);
}

/* ---- Replaced entries ---- */

static raft_id starved_id; /* gets no entries; NO_ONE: no node gets any */

static bool starves(struct sim *unused, const struct machine *from, const struct parcel *parcel)
{
    (void)unused, (void)from;
    return parcel->channel != CHANNEL_BULK || (starved_id != NO_ONE && parcel->to != starved_id);
}

static void keep_from_standing(raft_id id)
{
    sim_server(sim, id)->settings.fast_failover = false;
    sim_server(sim, id)->settings.election_timeout_max_us = HOUR;
    sim_run_us(sim, 100 * MS); /* the next heartbeat restarts its timeout */
}

/* Returns a node that is down. Only its last entry counts an outage, which the others have lost. */
static raft_id count_an_outage_in_vain(void)
{
    stop(ALL);
    starved_id = NO_ONE;
    sim->lets_pass = starves;
    start(NODE(1) | NODE(2));
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    raft_id first = sim_leader(sim);
    sim_run_us(sim, 10 * MS);
    stop(ALL);
    sim->lets_pass = NULL;
    sim_machine(sim, 3)->settings.counts_downtime = false;
    start(ALL & ~NODE(first));
    cr_assert_gt(delay_us(), OUTAGE_US);
    sim_machine(sim, 3)->settings.counts_downtime = sim_server(sim, 3)->settings.counts_downtime = true;
    set_key();
    return first;
}

Test(outages, the_time_does_not_leap_to_that_of_a_replaced_entry)
{
    begin(1, 3);
    raft_id first = count_an_outage_in_vain();
    start(ALL);
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(ask(first == 1 ? "RAFT TRANSFER 1" : "RAFT TRANSFER 2"), "OK");
    assert_punctual();
    cr_assert_eq(sim_leader(sim), first);
    sim_free(sim);
}

/* That node hears heartbeats, but still has its entry. The other voter's clock is ahead, so it backs any estimate. */
Test(outages, neither_a_vote_nor_an_offset_has_the_time_of_an_entry_that_is_to_be_replaced)
{
    for (int is_restarted = 0; is_restarted <= 1; is_restarted++) {
        begin(1, 3);
        raft_id first = starved_id = count_an_outage_in_vain();
        sim->lets_pass = starves;
        start(ALL);
        sim_run_us(sim, 500 * MS);
        for (raft_id id = 1; id <= 3; id++)
            if (id != first || is_restarted)
                sim_kill(sim, id);
        sim->lets_pass = NULL;
        sim_set_wall_clock(sim, 3, HOUR);
        start(NODE(first) | NODE(3));
        delay_us();
        sim_free(sim);
    }
}

/* ---- Pauses ---- */

enum pause { IDLE, WITH_WRITE, VOTER_IS_BEHIND, OF_BOTH };

/* A follower is paused before the leader dies. It reads the leader's last messages much later, and wins. */
static void win_after_a_pause(enum pause kind)
{
    begin(1, 3);
    sim_log_keep(sim);
    raft_id old = sim_leader(sim), paused = old % 3 + 1, third = paused % 3 + 1;
    keep_from_standing(third);
    if (kind == VOTER_IS_BEHIND) {
        sim_cut(sim, old, third);
        set_key();
    }
    sim_pause(sim, paused);
    if (kind == OF_BOTH)
        sim_pause(sim, third);
    if (kind == WITH_WRITE)
        set_key();
    sim_run_us(sim, 120 * MS);
    sim_pause(sim, old);
    sim_run_us(sim, OUTAGE_US);
    sim_pause(sim, third);
    sim_resume(sim, paused);
    sim_run_us(sim, 20 * MS);
    sim_resume(sim, third);
    sim_run_us(sim, 20 * MS);
    sim_kill(sim, old);
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    cr_assert_eq(sim_leader(sim), paused);
}

Test(outages, a_winner_that_was_paused_takes_the_time_of_a_voter_that_has_kept_running)
{
    for (enum pause kind = IDLE; kind <= VOTER_IS_BEHIND; kind++) {
        win_after_a_pause(kind);
        assert_punctual();
        cr_assert(sim_log_has(sim, sim_leader(sim), "has kept running"));
        cr_assert_not(sim_log_has(sim, sim_leader(sim), "may expire late"));
        sim_free(sim);
    }
}

Test(outages, a_winner_that_was_paused_warns_if_no_voter_can_be_trusted)
{
    win_after_a_pause(OF_BOTH);
    cr_assert_gt(delay_us(), OUTAGE_US - SKEW_US);
    cr_assert(sim_log_has(sim, sim_leader(sim), "may expire late"));
    sim_free(sim);
}

/* With a replay, the node that was away gets the entries by a rescue, and wins. */
static void miss_a_suspension(bool has_replay)
{
    begin(1, 3);
    raft_id old = sim_leader(sim), away = old % 3 + 1, third = away % 3 + 1;
    sim_isolate(sim, away);
    sim->suspends = true;
    sim_pause(sim, old);
    sim_run_us(sim, OUTAGE_US);
    sim_resume(sim, old);
    sim_run_us(sim, 100 * MS);
    set_key();
    cr_assert_eq(sim_leader(sim), old);
    if (has_replay) {
        sim_kill(sim, third);
        sim_restart(sim, third);
        sim_machine(sim, third)->life->replay_end_us = sim_now_us(sim) + 5 * SECOND;
        sim_heal_way(sim, away, third);
        sim_heal_way(sim, third, away);
        sim_run_us(sim, SECOND);
    }
    sim_kill(sim, old);
    sim_heal(sim);
    assert_punctual();
    cr_assert_eq(sim_leader(sim), has_replay ? away : third);
    sim_free(sim);
}

Test(outages, a_voter_that_has_missed_the_suspension_of_the_leader_does_not_bring_that_time_back)
{
    miss_a_suspension(false);
    miss_a_suspension(true);
}

/* ---- Uneven networks ---- */

/* Lets the delay of all messages change between none and this much. Each delay lasts for 300 ms longer. */
static void run_with_jitter(int64_t jitter_us, int64_t us)
{
    for (int64_t end_us = sim_now_us(sim) + us; sim_now_us(sim) < end_us; sim_run_us(sim, 10 * (int64_t)MS)) {
        sim_network(sim)->delay_min_us = 100 + jitter_us * (sim_now_us(sim) / (jitter_us + 300 * (int64_t)MS) % 2);
        sim_network(sim)->delay_max_us = sim_network(sim)->delay_min_us + 100;
    }
}

/* The longer jitter is more than AGREEMENT_US, so the offset is saved in both directions. */
Test(outages, jitter_does_not_clog_a_slow_disk)
{
    static const int64_t JITTER_US[] = {40 * (int64_t)MS, 400 * (int64_t)MS}, SYNC_US[] = {300000, 600000},
                         WRITE_US[] = {700000, 5000000};
    for (int i = 0; i < 2; i++) {
        sim = served_cluster_patient(1, 3, 60 * (int64_t)SECOND);
        for (raft_id id = 1; id <= 3; id++) {
            struct node_settings *settings = &sim_server(sim, id)->settings;
            settings->counts_downtime = true;
            settings->election_timeout_min_us = 2 * (int64_t)SECOND;
            settings->election_timeout_max_us = 3 * (int64_t)SECOND;
            sim_machine(sim, id)->settings = *settings;
        }
        sim_run_us(sim, SECOND);
        for (raft_id id = 1; id <= 3; id++)
            sim_disk_sync_us(sim, id, SYNC_US[i], SYNC_US[i]);
        run_with_jitter(JITTER_US[i], 28 * (int64_t)SECOND);
        int64_t began_us = sim_now_us(sim);
        set_key();
        cr_assert_lt(sim_now_us(sim) - began_us, WRITE_US[i], "a write waits for %ld ms",
                     (long)((sim_now_us(sim) - began_us) / MS));
        sim_free(sim);
    }
}

Test(outages, an_offset_that_jitter_has_raised_lets_no_key_expire_early_and_falls_again)
{
    for (int calm_s = 0; calm_s <= 11; calm_s += 11) {
        begin(2, 3);
        run_with_jitter(80 * (int64_t)MS, 3 * (int64_t)SECOND);
        run_with_jitter(0, calm_s * (int64_t)SECOND + 100 * (int64_t)MS);
        stop(ALL);
        start(ALL);
        cr_assert_lt(delay_us(), calm_s == 0 ? 80 * MS + SKEW_US : SKEW_US);
        sim_free(sim);
    }
}
