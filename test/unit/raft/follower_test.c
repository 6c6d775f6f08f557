/* Figure 2, "Rules for Servers", Followers. */
#include "unit/lib/stage.h"

/* ---- Mail ---- */

Test(follower, believes_no_second_leader_in_a_term)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 1);
    cr_assert_not(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).entries_appended);
    cr_assert_eq(stage_server(sim)->leader_id, 2);
    cr_assert(sim_log_has(sim, 1, "Two leaders in term 1: 2 and 3"));
    stage_close(sim);
}

Test(follower, stays_a_follower_while_its_leader_speaks)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    for (int i = 0; i < 20; i++) { /* 2 seconds, far more than a timeout */
        sim_run_us(sim, 100 * US);
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    }
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(follower, logs_its_role_once_however_many_heartbeats_come)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    for (int i = 0; i < 50; i++)
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_eq(sim_log_count(sim, 1, "Follower!"), 1);
    cr_assert_eq(sim_log_count(sim, 1, "Election timeout milliseconds: "), 1);
    cr_assert_eq(sim_log_count(sim, 1, "Following leader 2"), 1);
    stage_close(sim);
}

Test(follower, does_not_take_late_entries_for_a_sign_that_its_leader_lives)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_follower(sim);
    sim_close_peer(sim, 1, 2);
    cr_assert(stage_server(sim)->hint.leader_silent);
    int64_t deadline_us = stage_server(sim)->election_deadline_us;
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), stage_terms(1, "1"));
    cr_assert_str_eq(stage_log(sim), "1");
    cr_assert(stage_server(sim)->hint.leader_silent);
    cr_assert_eq(stage_server(sim)->election_deadline_us, deadline_us);
    stage_close(sim);
}

Test(follower, follows_a_leader_even_if_it_rejects_its_entries)
{
    struct sim *sim = stage_open(3);
    struct message append = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    append.prev_index = 3;
    append.prev_term = 1;
    sim_deliver(sim, 1, &append);
    cr_assert_not(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).entries_appended);
    cr_assert_eq(stage_server(sim)->leader_id, 2);
    stage_close(sim);
}

Test(follower, does_not_stand_while_its_disk_hangs)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    sim_disk_hang(sim, 1, true);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), stage_terms(1, "1"));
    for (int i = 0; i < 11; i++) {
        sim_run_us(sim, 100 * US);
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    }
    sim_forget_sent(sim, 1);
    sim_run_us(sim, 1000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_expect_silence(sim);
    cr_assert(sim_log_has(sim, 1, "Not standing cause=\"the disk has not answered for "));
    stage_deliver(sim, TIMEOUT_NOW, 2, 1);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER, "not even if its leader hands over");
    sim_disk_hang(sim, 1, false);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(follower, takes_over_only_from_its_leader_of_this_term)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_deliver(sim, TIMEOUT_NOW, 3, 1); /* 3 does not lead */
    stage_deliver(sim, TIMEOUT_NOW, 2, 0); /* an earlier term */
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(follower, stands_without_a_pre_vote_when_its_leader_hands_over)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_deliver(sim, TIMEOUT_NOW, 2, 1);
    struct message request = stage_expect(sim, 2, REQUEST_VOTE);
    cr_assert(request.transfer);
    cr_assert_eq(request.curr_term, 2);
    stage_expect(sim, 3, REQUEST_VOTE);
    cr_assert(sim_log_has(sim, 1, "Hand-over! STATE: FOLLOWER -> CANDIDATE cause=\"leader 2 hands over\""));
    stage_close(sim);
}

Test(follower, restarts_its_deadline_when_it_grants_a_vote)
{
    struct sim *sim = stage_open(3);
    sim_run_us(sim, 100 * US);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    cr_assert_geq(stage_server(sim)->election_deadline_us, stage_server(sim)->now_us + 149 * US);
    stage_close(sim);
}

Test(follower, keeps_its_deadline_if_a_higher_term_gets_no_vote)
{
    struct sim *sim = stage_open_with_log(3, 4, 1);
    int64_t deadline_us = stage_server(sim)->election_deadline_us;
    sim_run_us(sim, 50 * US);
    stage_deliver(sim, REQUEST_VOTE, 2, 7); /* its log is empty */
    cr_assert_eq(stage_server(sim)->current_term, 7);
    cr_assert_eq(stage_server(sim)->voted_for, NO_ONE);
    cr_assert_eq(stage_expect(sim, 2, RESPONSE_VOTE).refusal, REFUSAL_LOG_BEHIND);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 3, 8);
    cr_assert_eq(stage_server(sim)->current_term, 8);
    cr_assert_eq(stage_server(sim)->election_deadline_us, deadline_us);
    stage_close(sim);
}

/* ---- Deadline ---- */

Test(follower, stands_when_the_timeout_passes_without_a_leader)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    sim_run_us(sim, 149 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    sim_run_us(sim, 151 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    cr_assert(sim_log_has(sim, 1, "STATE: FOLLOWER -> CANDIDATE cause=\"election timeout, leader 2 heard "));
    stage_close(sim);
}

Test(follower, reads_waiting_messages_before_it_stands)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    sim_pause(sim, 1);
    sim_run_us(sim, 5000 * US);
    struct message heartbeat = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    sim_put(sim, 1, &heartbeat);
    sim_resume(sim, 1);
    sim_run_us(sim, 20 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER, "a paused process does not stand against a living leader");
    cr_assert_eq(sim_log_count(sim, 1, "CANDIDATE"), 0);
    stage_close(sim);
}

Test(follower, starts_without_a_leader)
{
    struct sim *sim = stage_open(3);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->leader_id, NO_ONE);
    cr_assert_eq(sim_log_count(sim, 1, "Follower! cause=\"started\""), 1);
    cr_assert_eq(sim_log_count(sim, 1, "Election timeout milliseconds: "), 1);
    stage_close(sim);
}
