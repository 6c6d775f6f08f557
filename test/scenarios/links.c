/* Scenarios with links that half work, and with links that are only slow (raft/repair/links.h). */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

#define MTU_BYTES   1400
#define LARGE_BYTES 2000
#define RECOVERY_US (INT64_C(5) * SECOND)
#define EVERY       ((channel_set)((1U << CHANNEL_COUNT) - 1))

struct scene {
    struct sim *sim;
    raft_id leader, follower, third;
    raft_term term;
};

static struct scene open_scene(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    sim_run_us(sim, SECOND + sim_draw_us(sim, SECOND));
    raft_id leader = sim_leader(sim);
    return (struct scene){sim, leader, leader % 3 + 1, (leader + 1) % 3 + 1, sim_server(sim, leader)->current_term};
}

static void narrow(struct sim *sim, raft_id from, raft_id to, channel_set channels, size_t bytes)
{
    for (enum channel channel = 0; channel < CHANNEL_COUNT; channel++)
        if (channels_have(channels, channel) && from != to)
            sim_narrow(sim, from, to, channel, bytes);
}

/* Returns whether a node has acknowledged a large write, and then returned it, both as a query and from the leader. */
static bool writes(struct sim *sim, raft_id id)
{
    struct caller *caller = caller_open(sim, id);
    bool has_written = strcmp(caller_ask(caller, "SET large %0*d", LARGE_BYTES, 0), "OK") == 0 &&
                       strlen(caller_ask(caller, "GET large")) == LARGE_BYTES + 2 &&
                       strlen(caller_ask(caller, "GETEX large")) == LARGE_BYTES + 2;
    caller_close(caller);
    return has_written;
}

static void assert_writes_until(struct sim *sim, raft_id id, int64_t deadline_us)
{
    while (!writes(sim, id) && sim_now_us(sim) < deadline_us)
        sim_run_us(sim, 10 * (int64_t)MS);
    cr_assert_lt(sim_now_us(sim), deadline_us, "node %d does not write", id);
}

static bool serves(struct sim *sim, raft_id id)
{
    return sim_server(sim, id)->routing.route.open;
}

static bool has_logged(struct sim *sim, raft_id id, const char *event, raft_id from, raft_id to, enum channel channel)
{
    char text[200];
    snprintf(text, sizeof text, "%s from=%d to=%d channel=%s", event, from, to, CHANNEL_NAMES[channel]);
    return sim_log_has(sim, id, text);
}

static void assert_says(struct sim *sim, raft_id id, const char *command, const char *text)
{
    struct caller *caller = caller_open(sim, id);
    const char *answer = caller_ask(caller, "%s", command);
    cr_assert(strstr(answer, text) != NULL, "%s lacks \"%s\": %s", command, text, answer);
    caller_close(caller);
}

static void assert_nothing_was_stuck(const struct scene *scene)
{
    for (raft_id id = 1; id <= 3; id++)
        cr_assert_not(sim_log_has(scene->sim, id, "stuck"), "%s", sim_log_text(scene->sim, id));
    cr_assert_eq(sim_server(scene->sim, scene->leader)->current_term, scene->term);
}

/* Begins to write so many bytes in one pipeline. */
static struct caller *upload(struct sim *sim, raft_id id, int bytes)
{
    struct caller *caller = caller_open(sim, id);
    for (int i = 0; i < bytes / LARGE_BYTES; i++)
        caller_say(caller, "SET huge %0*d", LARGE_BYTES, 0);
    return caller;
}

static void add_hops_from(struct sim *sim, raft_id from, int64_t bytes_per_second, int lost_percent)
{
    for (raft_id to = 1; to <= 3; to++)
        if (to != from)
            sim_add_hop(sim, from, to, bytes_per_second, lost_percent);
}

static raft_term newest_term(const struct scene *scene)
{
    return scene->sim->led_term;
}

/* ---- One node ---- */

/* TCP resumes one connection later than the others. */
Test(links, a_link_that_lags_after_a_partition_is_blamed_only_if_that_lasts)
{
    for (int64_t lag_s = 3; lag_s <= 9; lag_s += 6) {
        struct scene scene = open_scene(1);
        narrow(scene.sim, scene.leader, scene.follower, EVERY, 0);
        narrow(scene.sim, scene.follower, scene.leader, EVERY, 0);
        sim_run_us(scene.sim, RECOVERY_US);
        sim_heal(scene.sim);
        sim_narrow(scene.sim, scene.leader, scene.follower, CHANNEL_BULK, 0);
        sim_run_us(scene.sim, lag_s * SECOND);
        cr_assert_not(serves(scene.sim, scene.follower));
        sim_heal(scene.sim);
        sim_run_us(scene.sim, RECOVERY_US);
        cr_assert_eq(sim_log_has(scene.sim, scene.leader, "MTU"), lag_s == 9);
        cr_assert_eq(sim_log_has(scene.sim, scene.follower, "MTU"), lag_s == 9);
        sim_free(scene.sim);
    }
}

/* The fault begins without any large message on its way. The first one comes from a client of a healthy node. */
static void break_half(uint64_t seed, bool at_leader, bool outwards, channel_set channels, size_t bytes)
{
    struct scene scene = open_scene(seed);
    struct sim *sim = scene.sim;
    raft_id victim = at_leader ? scene.leader : scene.follower;
    for (raft_id id = 1; id <= 3; id++)
        narrow(sim, outwards ? victim : id, outwards ? id : victim, channels, bytes);
    int64_t deadline_us = sim_now_us(sim) + RECOVERY_US;
    assert_writes_until(sim, scene.third, deadline_us);
    assert_writes_until(sim, at_leader ? scene.follower : scene.leader, deadline_us);
    if (bytes > 0) /* the victim's own clients may be the only ones whose messages are too large */
        writes(sim, victim);
    sim_run_us(sim, 2 * RECOVERY_US);
    bool is_idle = bytes > 0 && channels == channels_of(CHANNEL_BULK) && at_leader != outwards;
    cr_assert_eq(serves(sim, victim), is_idle, "seed %d, channels %u", (int)seed, channels);
    cr_assert(writes(sim, scene.third));
    cr_assert_leq(sim_server(sim, scene.third)->current_term, scene.term + (at_leader ? 2 : 0));

    sim_heal(sim);
    assert_writes_until(sim, victim, sim_now_us(sim) + RECOVERY_US);
    sim_free(sim);
}

static void break_half_everywhere(channel_set channels, size_t bytes)
{
    for (uint64_t seed = 0; seed < 8; seed++)
        break_half(seed, seed % 2 == 0, seed / 2 % 2 == 0, channels, bytes);
}

Test(links, the_others_write_again_if_one_node_loses_its_large_messages, IS_SLOW)
{
    break_half_everywhere(EVERY, MTU_BYTES);
    break_half_everywhere(channels_of(CHANNEL_BULK), MTU_BYTES);
    break_half_everywhere(channels_of(CHANNEL_CLIENTS), MTU_BYTES);
}

Test(links, the_others_write_again_if_one_or_two_channels_of_one_node_carry_nothing, IS_SLOW)
{
    for (channel_set channels = 1; channels < EVERY; channels++)
        break_half_everywhere(channels, 0);
}

Test(links, a_leader_that_steps_down_for_its_links_says_which_are_stuck)
{
    struct scene scene = open_scene(1);
    struct sim *sim = scene.sim;
    char text[200];
    narrow(sim, scene.leader, scene.follower, EVERY, MTU_BYTES);
    narrow(sim, scene.leader, scene.third, EVERY, MTU_BYTES);
    assert_writes_until(sim, scene.follower, sim_now_us(sim) + RECOVERY_US);
    cr_assert(sim_log_has(sim, scene.leader, "LEADER -> FOLLOWER cause=\"too many of our links are stuck\""));
    sim_run_us(sim, RECOVERY_US);

    raft_id leader = sim_leader(sim);
    cr_assert(has_logged(sim, leader, "firewalls", scene.leader, leader, CHANNEL_BULK));
    cr_assert(has_logged(sim, scene.leader, "firewalls", scene.leader, leader, CHANNEL_BULK));
    assert_says(sim, leader, "RAFT MEMBERS", "state=stuck");
    assert_says(sim, leader, "RAFT MEMBERS", " stuck_from=bulk,clients");
    assert_says(sim, scene.leader, "RAFT MEMBERS", " stuck_to=bulk,clients");
    assert_says(sim, leader, "RAFT WHY", "because too many of its links were stuck");
    snprintf(text, sizeof text, "finds that the bulk link from node %d to node %d is stuck.", scene.leader, leader);
    assert_says(sim, leader, "RAFT WHY", text);
    snprintf(text, sizeof text, "RAFT TRANSFER %d", scene.leader);
    assert_says(sim, leader, text, "is not ready to lead");

    sim_heal(sim);
    assert_writes_until(sim, scene.leader, sim_now_us(sim) + RECOVERY_US);
    cr_assert(has_logged(sim, leader, "A link works again", scene.leader, leader, CHANNEL_BULK));
    assert_says(sim, leader, "RAFT WHY", "because too many of its links were stuck");
    sim_free(sim);
}

Test(links, a_leader_whose_urgent_links_are_stuck_is_not_taken_for_dead)
{
    struct scene scene = open_scene(1);
    narrow(scene.sim, scene.follower, scene.leader, channels_of(CHANNEL_URGENT), 0);
    narrow(scene.sim, scene.third, scene.leader, channels_of(CHANNEL_URGENT), 0);
    sim_run_us(scene.sim, RECOVERY_US);
    assert_says(scene.sim, sim_leader(scene.sim), "RAFT WHY", "it runs, but a link with it is stuck now");
    sim_free(scene.sim);
}

/* Returns how many terms have passed. */
static raft_term break_two_of_five(bool is_leaders_fault)
{
    struct sim *sim = served_cluster(1, 5);
    raft_id leader = sim_leader(sim), one = leader % 5 + 1, other = one % 5 + 1;
    raft_term term = sim_server(sim, leader)->current_term;
    for (raft_id from = 1; from <= 5; from++)
        if (from == leader || !is_leaders_fault) {
            narrow(sim, from, one, EVERY, MTU_BYTES);
            narrow(sim, from, other, EVERY, MTU_BYTES);
        }
    int64_t deadline_us = sim_now_us(sim) + RECOVERY_US;
    cr_assert(writes(sim, leader));
    if (is_leaders_fault) {
        assert_writes_until(sim, one, deadline_us);
        assert_writes_until(sim, other, deadline_us);
        assert_says(sim, sim_leader(sim), "RAFT WHY", "because too many of its links were stuck");
    }
    for (int i = 0; i < 60; i++, sim_run_us(sim, SECOND))
        cr_assert(writes(sim, leader));
    term = sim_server(sim, leader)->current_term - term;
    sim_free(sim);
    return term;
}

Test(links, a_leader_with_a_majority_hands_over_once_if_several_voters_have_stuck_links_with_it, IS_SLOW)
{
    cr_assert_eq(break_two_of_five(true), 1U);
    cr_assert_leq(break_two_of_five(false), 3U);
}

/* ---- One link ---- */

Test(links, a_leader_stays_if_only_one_link_is_stuck_and_the_follower_sends_its_clients_away)
{
    struct scene scene = open_scene(2);
    struct sim *sim = scene.sim;
    struct caller *caller = caller_open(sim, scene.follower);
    narrow(sim, scene.leader, scene.follower, EVERY, MTU_BYTES);
    cr_assert(writes(sim, scene.leader));
    for (int64_t end_us = sim_now_us(sim) + 12 * RECOVERY_US; sim_now_us(sim) < end_us; sim_run_us(sim, SECOND))
        cr_assert(writes(sim, scene.third));
    cr_assert_eq(sim_server(sim, scene.third)->current_term, scene.term);
    cr_assert_str_eq(caller_ask(caller, "PING"), "lost");
    cr_assert_eq(sim_log_count(sim, scene.follower, "A link is stuck"), 2, "new connections must not hide the fault");
    sim_log_level(sim, LOG_DEBUG);
    sim_run_us(sim, RECOVERY_US);
    cr_assert(sim_log_has(sim, scene.third, "is_padded=0") && !sim_log_has(sim, scene.third, "is_padded=1"));
    sim_kill(sim, scene.follower);
    sim_run_us(sim, RECOVERY_US);
    cr_assert(sim_log_has(sim, scene.leader, "Stuck links are forgotten"));
    caller_close(caller);
    sim_free(sim);
}

Test(links, a_fault_shows_on_a_new_connection_although_no_large_message_is_sent)
{
    struct scene scene = open_scene(3);
    narrow(scene.sim, scene.follower, scene.third, EVERY, MTU_BYTES);
    sim_break_channel(scene.sim, scene.follower, scene.third, CHANNEL_BULK);
    sim_run_us(scene.sim, RECOVERY_US);
    cr_assert(has_logged(scene.sim, scene.third, "firewalls", scene.follower, scene.third, CHANNEL_BULK));
    cr_assert(has_logged(scene.sim, scene.third, "firewalls", scene.follower, scene.third, CHANNEL_CLIENTS));
    cr_assert(serves(scene.sim, scene.follower) && serves(scene.sim, scene.third));
    sim_free(scene.sim);
}

/* The leader looks at its links alternately after and before the follower's probes arrive. So it finds two new rounds
 * at every other look, and none in between. */
Test(links, a_stuck_link_is_found_in_time_although_probes_arrive_unevenly)
{
    struct scene scene = open_scene(1);
    struct sim *sim = scene.sim;
    struct probing *looking = &sim_server(sim, scene.leader)->probing;
    const struct probing *sending = &sim_server(sim, scene.follower)->probing;
    const struct life *leader = sim_machine(sim, scene.leader)->life, *sender = sim_machine(sim, scene.follower)->life;
    sim_run_us(sim, life_moment_us(sender, sending->due_us) + LINKS_ROUND_US / 2 - sim_now_us(sim));
    narrow(sim, scene.follower, scene.leader, channels_of(CHANNEL_BULK), 0);
    for (int round = 0; round <= LINKS_PATIENCE_US / LINKS_ROUND_US; round++) {
        cr_assert_not(looking->has_stuck, "after only %d rounds", round);
        int64_t shift_us = (round % 2 == 0 ? LINKS_ROUND_US : -LINKS_ROUND_US) / 4;
        looking->due_us = life_clock_us(leader, life_moment_us(sender, sending->due_us) + shift_us);
        sim_run_us(sim, LINKS_ROUND_US);
    }
    cr_assert(looking->has_stuck);
    sim_free(sim);
}

Test(links, a_leader_that_can_commit_stays_if_no_other_node_could_do_better)
{
    struct scene scene = open_scene(4);
    sim_kill(scene.sim, scene.third);
    narrow(scene.sim, scene.follower, scene.leader, channels_of(CHANNEL_CLIENTS), 0);
    sim_run_us(scene.sim, 2 * RECOVERY_US);
    cr_assert(writes(scene.sim, scene.leader));
    cr_assert_eq(sim_server(scene.sim, scene.leader)->current_term, scene.term);
    cr_assert_not(serves(scene.sim, scene.follower));
    sim_free(scene.sim);
}

/* ---- All links ---- */

Test(links, terms_do_not_race_if_all_links_are_stuck_and_the_cluster_recovers_with_them)
{
    const channel_set kinds[] = {EVERY, channels_of(CHANNEL_CLIENTS)};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        struct scene scene = open_scene(5);
        for (raft_id from = 1; from <= 3; from++)
            for (raft_id to = 1; to <= 3; to++)
                narrow(scene.sim, from, to, kinds[i], MTU_BYTES);
        cr_assert_not(writes(scene.sim, scene.follower));
        sim_run_us(scene.sim, INT64_C(120) * SECOND);
        raft_term term = sim_server(scene.sim, scene.leader)->current_term;
        cr_assert_gt(term, scene.term, "some node must stand again");
        cr_assert_lt(term, scene.term + 30);
        sim_heal(scene.sim);
        assert_writes_until(scene.sim, scene.follower, sim_now_us(scene.sim) + RECOVERY_US);
        sim_free(scene.sim);
    }
}

/* ---- Links that lose packets ---- */

#define LOSSY_SPEED 30000 /* bytes a second that TCP still gets through */

Test(links, a_leader_whose_links_lose_packets_hands_over_and_names_them, IS_SLOW)
{
    for (uint64_t seed = 0; seed < 4; seed++) {
        struct scene scene = open_scene(seed);
        struct sim *sim = scene.sim;
        char text[100];
        add_hops_from(sim, scene.leader, LOSSY_SPEED, 20);
        for (raft_id id = 1; id <= 3 && seed % 2 == 1; id++) /* the cable is bad in both directions */
            if (id != scene.leader)
                sim_add_hop(sim, id, scene.leader, LOSSY_SPEED, 20);
        struct caller *caller = upload(sim, scene.leader, 1000000);
        sim_run_us(sim, RECOVERY_US);
        cr_assert_eq(newest_term(&scene), scene.term + 1, "a leader with lossy links stays");
        cr_assert(writes(sim, scene.third));
        snprintf(text, sizeof text, "A link loses packets: check the cables and the ports from=%d to=%d percent=16",
                 scene.leader, scene.third);
        cr_assert(sim_log_has(sim, scene.leader, text));
        snprintf(text, sizeof text, "finds that the link from node %d to node %d loses packets", scene.leader,
                 scene.third);
        /* The old leader's diary for the new one may wait behind the upload, which it forwards over a lossy link. */
        assert_says(sim, sim_leader(sim) == scene.follower ? scene.third : scene.follower, "RAFT WHY", text);
        sim_run_us(sim, 4 * RECOVERY_US);
        cr_assert_eq(newest_term(&scene), scene.term + 1);

        add_hops_from(sim, scene.leader, 0, 0);
        sim_run_us(sim, 2 * RECOVERY_US);
        cr_assert(has_logged(sim, scene.leader, "A link works again", scene.leader, scene.third, CHANNEL_BULK));
        caller_close(caller);
        sim_free(sim);
    }
}

Test(links, a_leader_stays_if_all_links_lose_packets_or_only_one)
{
    for (uint64_t seed = 0; seed < 2; seed++) {
        struct scene scene = open_scene(seed);
        for (raft_id id = 1; id <= 3 && seed == 0; id++)
            add_hops_from(scene.sim, id, LOSSY_SPEED, 20);
        sim_add_hop(scene.sim, scene.leader, scene.third, LOSSY_SPEED, 20);
        struct caller *caller = upload(scene.sim, scene.leader, 1000000);
        sim_run_us(scene.sim, 4 * RECOVERY_US);
        cr_assert_eq(newest_term(&scene), scene.term, "the lead goes round");
        assert_says(scene.sim, scene.leader, "RAFT MEMBERS", " lossy_to=bulk");
        caller_close(caller);
        sim_free(scene.sim);
    }
}

Test(links, a_leader_with_a_lossy_link_stays_if_nobody_could_be_elected_without_it)
{
    struct scene scene = open_scene(1);
    sim_kill(scene.sim, scene.third);
    sim_add_hop(scene.sim, scene.leader, scene.follower, LOSSY_SPEED, 20);
    struct caller *caller = upload(scene.sim, scene.leader, 1000000);
    sim_run_us(scene.sim, 4 * RECOVERY_US);
    cr_assert(sim_log_has(scene.sim, scene.leader, "A link loses packets"));
    cr_assert_not(sim_log_has(scene.sim, scene.leader, "Handing over"));
    caller_close(caller);
    sim_free(scene.sim);
}

/* As behind a policer, which lets the probes pass and drops a part of the load. */
Test(links, hand_overs_become_rare_if_each_leader_loses_packets_only_while_it_leads, IS_SLOW)
{
    struct scene scene = open_scene(2);
    struct caller *caller = NULL;
    raft_term late_term = 0;
    for (raft_id loaded = 0, step = 0; step < 6000; step++, sim_run_us(scene.sim, 100 * (int64_t)MS)) {
        raft_id leader = sim_leader(scene.sim);
        late_term = step == 3000 ? newest_term(&scene) : late_term;
        if (leader <= 0 || (leader == loaded && step % 100 != 0))
            continue;
        for (raft_id id = 1; id <= 3 && leader != loaded; id++)
            add_hops_from(scene.sim, id, id == leader ? LOSSY_SPEED : 0, id == leader ? 20 : 0);
        if (caller != NULL)
            caller_close(caller);
        caller = upload(scene.sim, loaded = leader, 400000);
    }
    cr_assert_gt(late_term, scene.term + 2);
    cr_assert_leq(newest_term(&scene), late_term + 6, "%d more terms", (int)(newest_term(&scene) - late_term));
    caller_close(caller);
    sim_free(scene.sim);
}

/* ---- No fault of a link ---- */

Test(links, a_link_that_is_only_slow_is_not_stuck)
{
    struct scene scene = open_scene(6);
    struct caller *caller = caller_open(scene.sim, scene.leader);
    sim_throttle(scene.sim, scene.leader, scene.follower, CHANNEL_BULK, 500);
    sim_throttle(scene.sim, scene.leader, scene.third, CHANNEL_BULK, 500);
    caller_say(caller, "SET large %0*d", LARGE_BYTES, 0);
    sim_run_us(scene.sim, 2 * RECOVERY_US);
    assert_nothing_was_stuck(&scene);
    caller_close(caller);
    sim_free(scene.sim);
}

Test(links, entries_fill_a_slow_link_which_is_neither_stuck_nor_lossy, IS_SLOW)
{
    static const int64_t SPEEDS[] = {125000, 1250000, 12500000};
    for (size_t i = 0; i < sizeof SPEEDS / sizeof *SPEEDS; i++) {
        struct scene scene = open_scene(i);
        add_hops_from(scene.sim, scene.leader, SPEEDS[i], 0);
        int64_t began_us = sim_now_us(scene.sim), bytes = 1000000;
        struct caller *caller = upload(scene.sim, scene.leader, (int)bytes);
        while (caller_waits(caller) > 0)
            cr_assert_str_eq(caller_wait(caller), "OK");
        caller_close(caller);
        cr_assert_lt(sim_now_us(scene.sim) - began_us, bytes * SECOND / SPEEDS[i] * 5 / 4 + 50 * MS);
        assert_nothing_was_stuck(&scene);
        cr_assert_not(sim_log_has(scene.sim, scene.leader, "loses packets"));
        sim_free(scene.sim);
    }
}

Test(links, a_node_that_is_paused_or_has_a_slow_disk_has_no_stuck_links)
{
    struct scene scene = open_scene(7);
    sim_pause(scene.sim, scene.follower);
    sim_run_us(scene.sim, RECOVERY_US);
    sim_resume(scene.sim, scene.follower);
    sim_disk_sync_us(scene.sim, scene.follower, INT64_C(3) * SECOND, INT64_C(4) * SECOND);
    sim_disk_sync_us(scene.sim, scene.third, INT64_C(3) * SECOND, INT64_C(4) * SECOND);
    for (int i = 0; i < 5; i++)
        writes(scene.sim, scene.leader);
    assert_nothing_was_stuck(&scene);
    sim_free(scene.sim);
}
