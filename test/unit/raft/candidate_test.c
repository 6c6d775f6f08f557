/* Figure 2, "Rules for Servers", Candidates; the pre-vote: dissertation, section 9.6. */
#include "unit/lib/played_peers.h"

/* ---- Asking ---- */

Test(candidate, asks_all_others_whether_it_could_win_before_it_raises_its_term)
{
    struct sim *sim = stage_open(3);
    sim_run_us(sim, 300 * US);
    for (raft_id peer = 2; peer <= 3; peer++) {
        struct message request = stage_expect(sim, peer, REQUEST_PRE_VOTE);
        cr_assert_eq(request.curr_term, 1, "the term in which it would stand");
    }
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    cr_assert(sim_log_has(sim, 1,
                          "role=CANDIDATE Pre-vote! STATE: FOLLOWER -> CANDIDATE cause=\"election timeout, no "
                          "leader heard in this term\" term_wanted=1"));
    stage_close(sim);
}

Test(candidate, says_in_its_requests_how_far_its_log_is)
{
    struct sim *sim = stage_open_with_log(3, 4, 2);
    sim_run_us(sim, 301 * US);
    struct message request = stage_expect(sim, 2, REQUEST_PRE_VOTE);
    cr_assert_eq(request.last_log_index, 4);
    cr_assert_eq(request.last_log_term, 2);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    request = stage_expect(sim, 2, REQUEST_VOTE);
    cr_assert_eq(request.last_log_index, 4);
    cr_assert_eq(request.last_log_term, 2);
    cr_assert(sim_log_has(sim, 1, "last_log=4@2"));
    stage_close(sim);
}

Test(candidate, names_the_data_id_that_is_listed_for_each_receiver)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2);
    sim_run_us(sim, 301 * US);
    struct data_id second = data_id_of(sim, 2);
    struct message request = stage_expect(sim, 2, REQUEST_PRE_VOTE);
    cr_assert(data_id_equal(&request.data_id, &second));
    request = stage_expect(sim, 3, REQUEST_PRE_VOTE);
    cr_assert(data_id_is_none(&request.data_id));
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    request = stage_expect(sim, 2, REQUEST_VOTE);
    cr_assert(data_id_equal(&request.data_id, &second));
    stage_close(sim);
}

Test(candidate, raises_its_term_once_a_majority_would_vote_for_it)
{
    struct sim *sim = stage_open(5);
    stage_pre_candidate(sim);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->current_term, 0, "two of five members are not a majority");
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->current_term, 1);
    cr_assert_eq(stage_server(sim)->voted_for, 1);
    for (raft_id peer = 2; peer <= 5; peer++) {
        struct message request = stage_expect(sim, peer, REQUEST_VOTE);
        cr_assert_eq(request.curr_term, 1);
        cr_assert_not(request.transfer);
    }
    cr_assert(sim_log_has(sim, 1, "Current Term: 1 cause=\"pre-vote won 3/5\""));
    cr_assert(sim_log_has(sim, 1, "Candidate! cause=\"pre-vote won 3/5\" last_log=0@0"));
    stage_close(sim);
}

Test(candidate, asks_for_no_vote_before_its_own_is_durable)
{
    struct sim *sim = stage_open(3);
    stage_pre_candidate(sim);
    sim_disk_hang(sim, 1, true);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    sim_run_us(sim, 1000 * US);
    stage_expect_silence(sim);
    cr_assert_not(sim_log_has(sim, 1, "Current Term: 1"));
    cr_assert_not(sim_log_has(sim, 1, "Candidate!"));
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    stage_expect(sim, 2, REQUEST_VOTE);
    stage_close(sim);
}

Test(candidate, restarts_its_deadline_when_it_stands)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    cr_assert_geq(stage_server(sim)->election_deadline_us, stage_server(sim)->now_us + 149 * US);
    stage_close(sim);
}

/* ---- Answers ---- */

Test(candidate, ignores_pre_votes_of_another_round)
{
    struct sim *sim = stage_open(3);
    stage_pre_candidate(sim);
    struct message vote = stage_vote(sim, RESPONSE_PRE_VOTE, 2, 1, true);
    vote.round++;
    sim_deliver(sim, 1, &vote);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    stage_close(sim);
}

Test(candidate, leads_when_a_majority_votes_for_it)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    peer_grants(sim, 3, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    cr_assert(sim_log_has(sim, 1, "Reading mail from 3 vote granted: 1"));
    cr_assert(sim_log_has(sim, 1, "role=LEADER Leader! STATE: CANDIDATE -> LEADER cause=\"votes 2/3\" took_ms="));
    stage_close(sim);
}

Test(candidate, leads_at_once_in_a_cluster_of_one)
{
    struct sim *sim = stage_open(1);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    cr_assert_eq(stage_server(sim)->current_term, 1);
    sim_run_us(sim, 10000 * US);
    cr_assert_eq(stage_server(sim)->role, LEADER, "it is a majority by itself");
    stage_close(sim);
}

Test(candidate, does_not_lead_with_half_of_the_votes)
{
    struct sim *sim = stage_open(4);
    stage_candidate(sim);
    peer_grants(sim, 2, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(candidate, counts_a_vote_once_although_it_comes_three_times)
{
    struct sim *sim = stage_open(5);
    stage_candidate(sim);
    for (int i = 0; i < 3; i++)
        peer_grants(sim, 2, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(candidate, ignores_votes_of_earlier_terms_and_rounds_and_of_strangers)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 4); /* so that there is an earlier term */
    sim_run_us(sim, 300 * US);
    sim_forget_sent(sim, 1);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    struct message vote = stage_vote(sim, RESPONSE_VOTE, 2, 4, true);
    sim_deliver(sim, 1, &vote);
    vote = stage_vote(sim, RESPONSE_VOTE, 2, 5, true);
    vote.round--;
    sim_deliver(sim, 1, &vote);
    vote = stage_vote(sim, RESPONSE_VOTE, 9, 5, true);
    stage_deliver_of_stranger(sim, &vote);
    vote = stage_vote(sim, RESPONSE_PRE_VOTE, 2, 6, true);
    sim_deliver(sim, 1, &vote);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(candidate, logs_why_a_vote_was_refused)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    struct message vote = stage_vote(sim, RESPONSE_VOTE, 2, 1, false);
    vote.refusal = REFUSAL_VOTED;
    vote.refusal_detail = 3;
    sim_deliver(sim, 1, &vote);
    cr_assert(sim_log_has(sim, 1, "Reading mail from 2 vote granted: 0 reason=\"voted for 3\""));
    stage_close(sim);
}

/* ---- Other candidates and leaders ---- */

Test(candidate, refuses_its_vote_to_another_candidate_of_its_term)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    stage_deliver(sim, REQUEST_VOTE, 3, 1);
    struct message answer = stage_expect(sim, 3, RESPONSE_VOTE);
    cr_assert_not(answer.vote_granted);
    cr_assert_eq(answer.refusal, REFUSAL_VOTED);
    cr_assert_eq(answer.curr_term, 1);
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(candidate, votes_for_another_while_it_only_asks_for_pre_votes)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 4);
    sim_run_us(sim, 300 * US);
    sim_forget_sent(sim, 1);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_deliver(sim, REQUEST_VOTE, 3, 4);
    cr_assert(stage_expect(sim, 3, RESPONSE_VOTE).vote_granted);
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(candidate, follows_a_leader_of_its_term_and_keeps_its_vote)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 1);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->leader_id, 3);
    cr_assert_eq(stage_server(sim)->voted_for, 1, "it has voted in this term");
    cr_assert(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).entries_appended);
    stage_expect_silence(sim);
    cr_assert(sim_log_has(sim, 1, "Follower! STATE: CANDIDATE -> FOLLOWER cause=\"3 leads our term\""));
    stage_close(sim);
}

Test(candidate, ignores_late_entries_of_a_leader_whose_connection_closed)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_follower(sim);
    sim_close_peer(sim, 1, 2);
    stage_pre_candidate(sim);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), stage_terms(1, "1"));
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_expect_silence(sim);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1); /* a heartbeat over a new connection: it lives */
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(candidate, follows_a_leader_whose_connection_never_closed)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_pre_candidate(sim); /* because the timeout has passed */
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), stage_terms(1, "1"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_str_eq(stage_log(sim), "1");
    stage_close(sim);
}

Test(candidate, keeps_its_deadline_when_a_higher_term_makes_it_a_follower)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    int64_t deadline_us = stage_server(sim)->election_deadline_us;
    stage_deliver(sim, RESPONSE_VOTE, 2, 3);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->current_term, 3);
    cr_assert_eq(stage_server(sim)->voted_for, NO_ONE);
    cr_assert_eq(stage_server(sim)->election_deadline_us, deadline_us);
    cr_assert(sim_log_has(sim, 1, "STATE: CANDIDATE -> FOLLOWER cause=\"higher term in RESPONSE_VOTE of 2\""));
    stage_close(sim);
}

/* ---- Deadline ---- */

Test(candidate, gives_up_if_it_turns_out_to_be_an_outsider)
{
    struct sim *sim = stage_open(3);
    stage_pre_candidate(sim);
    peer_knows_of_the_birth(sim, 2);
    sim_open_channel(sim, 1, 2, CHANNEL_URGENT);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert(sim_log_has(sim, 1, "STATE: CANDIDATE -> FOLLOWER cause=\"our data folder is new to the cluster\""));
    stage_close(sim);
}

Test(candidate, starts_over_with_a_pre_vote_after_the_timeout)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    sim_run_us(sim, 300 * US);
    cr_assert_eq(stage_expect(sim, 2, REQUEST_PRE_VOTE).curr_term, 2);
    cr_assert_eq(stage_server(sim)->current_term, 1, "the term rises only when a pre-vote was won");
    cr_assert(sim_log_has(sim, 1, "Pre-vote! cause=\"election timeout, votes granted 1/3\" term_wanted=2"));
    stage_close(sim);
}

Test(candidate, waits_for_its_timeout_even_if_all_have_refused)
{
    struct sim *sim = stage_open(3);
    stage_pre_candidate(sim);
    for (raft_id peer = 2; peer <= 3; peer++) {
        struct message vote = stage_vote(sim, RESPONSE_PRE_VOTE, peer, 0, false);
        sim_deliver(sim, 1, &vote);
    }
    cr_assert(stage_server(sim)->campaign.round_lost);
    cr_assert_eq(sim_log_count(sim, 1, "Pre-vote!"), 1);
    sim_run_us(sim, 300 * US);
    cr_assert(sim_log_has(sim, 1, "Pre-vote! cause=\"election timeout, pre-votes granted 1/3\" term_wanted=1"));
    stage_close(sim);
}

Test(candidate, never_raises_its_term_if_nobody_answers)
{
    struct sim *sim = stage_open(3);
    sim_run_us(sim, 10000 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    stage_close(sim);
}

Test(candidate, logs_three_failed_rounds_and_then_a_summary_each_second)
{
    struct sim *sim = stage_open(3);
    sim_run_us(sim, 10000 * US);
    cr_assert_eq(sim_log_count(sim, 1, "Pre-vote!"), 3);
    int summaries = sim_log_count(sim, 1, "Still no leader rounds=");
    cr_assert(summaries >= 7 && summaries <= 11, "%d summaries in about 9 seconds", summaries);
    cr_assert(sim_log_has(sim, 1, "not_reached=2,3"));
    stage_close(sim);
}

Test(candidate, asks_for_pre_votes_again_after_a_failed_hand_over)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_deliver(sim, TIMEOUT_NOW, 2, 1);
    cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    sim_forget_sent(sim, 1);
    sim_run_us(sim, 300 * US);
    cr_assert_eq(stage_expect(sim, 3, REQUEST_PRE_VOTE).curr_term, 3);
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_not(stage_expect(sim, 3, REQUEST_VOTE).transfer);
    stage_close(sim);
}
