/* Rounds of heartbeats, and what the answers prove. */
#include <inttypes.h>

#include "unit/lib/played_peers.h"

/* ---- Sending ---- */

Test(heartbeat, is_repeated_with_the_next_round)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    for (uint64_t round = 2; round < 20; round++) {
        peer_answers_round(sim, 2, round - 1);
        sim_run_us(sim, 50 * US);
        cr_assert_eq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).round, round);
    }
    cr_assert_eq(stage_server(sim)->role, LEADER);
    cr_assert_eq(sim_log_count(sim, 1, "Leader!"), 1);
    stage_close(sim);
}

Test(heartbeat, names_the_last_entry_that_its_receiver_has_acknowledged)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    for (uint64_t number = 1; number <= 4; number++)
        stage_propose_line(sim, number, "add 1");
    stage_acknowledge(sim, 2, 1, 3);
    sim_forget_sent(sim, 1);
    sim_run_us(sim, 50 * US);
    struct message second = stage_expect(sim, 2, REQUEST_APPEND_ENTRIES);
    cr_assert_eq(second.prev_index, 3);
    cr_assert_eq(second.prev_term, 1);
    cr_assert_eq(second.entry_count, 0);
    cr_assert_eq(second.commit_index, 3);
    cr_assert_eq(stage_expect(sim, 3, REQUEST_APPEND_ENTRIES).prev_index, 1, "3 has acknowledged only entry 1");
    stage_close(sim);
}

Test(heartbeat, announces_a_commit_once_unless_entries_carry_it)
{
    struct sim *sim = stage_open(2);
    stage_leader(sim);
    for (uint64_t number = 1; number <= 5; number++) {
        stage_propose_line(sim, number, "add 1");
        sim_run_us(sim, 3 * US);
        cr_assert_eq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).entry_count, 1);
        stage_acknowledge(sim, 2, 1, number + 1);
        sim_run_us(sim, US / 2);
        stage_expect_silence(sim);
    }
    sim_run_us(sim, US);
    cr_assert_eq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).commit_index, 6);
    sim_run_us(sim, 40 * US);
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(heartbeat, a_large_commit_waits_longer_for_entries_that_carry_it)
{
    struct sim *sim = stage_open(2);
    stage_leader(sim);
    for (uint64_t number = 1; number <= 200; number++)
        stage_propose_line(sim, number, "add 1");
    sim_run_us(sim, 3 * US);
    stage_acknowledge(sim, 2, 1, 2); /* lets the other entries leave */
    sim_forget_sent(sim, 1);
    stage_acknowledge(sim, 2, 1, 201);
    sim_run_us(sim, 3 * US);
    stage_expect_silence(sim);
    sim_run_us(sim, 2 * US);
    cr_assert_eq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).commit_index, 201);
    stage_close(sim);
}

Test(heartbeat, carries_the_slowest_round_trip)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_run_us(sim, 2 * US);
    peer_answers_round(sim, 2, 1);
    sim_run_us(sim, 5 * US);
    peer_answers_round(sim, 3, 1);
    sim_run_us(sim, 50 * US);
    uint32_t slowest_us = stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).round_trip_max_us;
    cr_assert(slowest_us >= 7000 && slowest_us < 8000, "%" PRIu32 " us", slowest_us);
    stage_close(sim);
}

Test(heartbeat, does_not_carry_the_round_trip_of_a_member_that_is_gone)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_run_us(sim, 45 * US);
    peer_answers_round(sim, 3, 1); /* the last answer of member 3 */
    sim_run_us(sim, 10 * US);
    for (uint64_t round = 2; round < 20; round++) { /* member 2 answers within 5 ms */
        peer_answers_round(sim, 2, round);
        sim_forget_sent(sim, 1);
        sim_run_us(sim, 50 * US);
        if (round == 2)
            cr_assert_geq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).round_trip_max_us, 45 * US);
    }
    cr_assert_lt(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).round_trip_max_us, 10 * US);
    stage_close(sim);
}

/* ---- Answers ---- */

Test(heartbeat, proves_nothing_about_the_time_after_it_left)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 2, 1);
    sim_run_us(sim, 250 * US);
    peer_answers_round(sim, 2, 1); /* comes again, 250 ms after round 1 has left */
    peer_answers_round(sim, 3, 1); /* another member's first answer, but to the same round */
    sim_run_us(sim, 60 * US);
    cr_assert_neq(stage_server(sim)->role, LEADER, "answers to round 1 prove nothing about 300 ms later");
    stage_close(sim);
}

Test(heartbeat, proves_nothing_new_if_a_paused_leader_reads_the_answer_late)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 2, 1);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 3, 0); /* so that its connection is open */
    sim_pause(sim, 1);
    struct message answer = stage_acknowledgement(sim, 3, CHANNEL_URGENT, 1);
    answer.round = 1;
    sim_put(sim, 1, &answer);
    sim_run_us(sim, 3000 * US);
    sim_resume(sim, 1);
    sim_run_us(sim, 30 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(heartbeat, is_not_answered_before_it_has_left)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 2, 1000000);
    cr_assert_eq(stage_server(sim)->peers[1].answered_round, 0);
    stage_close(sim);
}

Test(heartbeat, is_not_answered_over_an_earlier_connection)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    struct message answer = stage_acknowledgement(sim, 2, CHANNEL_URGENT, 1);
    answer.round = 1;
    sim_lose_peer(sim, 1, 2, CHANNEL_URGENT);
    sim_reach_peer(sim, 1, 2, CHANNEL_URGENT);
    sim_deliver(sim, 1, &answer);
    cr_assert_eq(stage_server(sim)->peers[1].answered_round, 0);
    peer_answers_round(sim, 2, 1);
    cr_assert_eq(stage_server(sim)->peers[1].answered_round, 1);
    stage_close(sim);
}

Test(heartbeat, can_be_answered_when_many_others_have_left)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.heartbeat_us = US;
    settings.election_timeout_min_us = 2000 * US;
    settings.election_timeout_max_us = 4000 * US;
    struct sim *sim = stage_open_with(&settings);
    sim_run_us(sim, 4000 * US);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    peer_grants(sim, 2, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    uint64_t round = stage_server(sim)->heartbeats.round;
    sim_run_us(sim, 300 * US);
    peer_answers_round(sim, 2, round);
    cr_assert_eq(stage_server(sim)->peers[1].answered_round, round);
    cr_assert_gt(stage_server(sim)->heartbeats.round, round);
    stage_close(sim);
}

/* Each query begins a round. A near member answers at once, and meanwhile a far one answers rounds of long ago. */
Test(heartbeat, keeps_its_age_over_thousands_of_rounds, IS_SLOW)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    for (uint64_t number = 1; number <= 20 * ROUNDS_KEPT; number++) {
        if (number % 16 == 0)
            sim_run_us(sim, US / 2);
        stage_ask_query(sim, number, "get", false);
        peer_answers_round(sim, 2, stage_server(sim)->heartbeats.round);
        if (number > 2 * ROUNDS_KEPT && number % 100 == 0)
            peer_answers_round(sim, 3, stage_server(sim)->heartbeats.round - 2 * ROUNDS_KEPT); /* it left 64 ms ago */
        sim_forget_sent(sim, 1);
    }
    const struct server *server = stage_server(sim);
    cr_assert_eq(server->role, LEADER);
    int64_t silent_us = server->now_us - server->peers[2].answered_sent_us;
    cr_assert_geq(silent_us, 64 * US, "the answer is not taken for a newer one");
    cr_assert_lt(silent_us, 64 * US + 300 * US / 8, "%" PRId64 " us", silent_us);
    stage_close(sim);
}
