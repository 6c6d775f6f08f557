/* The voter, in every role: Figure 2, RequestVote RPC; section 5.4.1; dissertation, sections 4.2.3 and 9.6. */
#include "unit/lib/played_peers.h"

static struct message ask(struct sim *sim, enum message_type type, raft_id from, raft_term term, raft_index last_index,
                          raft_term last_term)
{
    struct message request = stage_message(type, from, term);
    request.last_log_index = last_index;
    request.last_log_term = last_term;
    request.round = 99;
    sim_deliver(sim, 1, &request);
    struct message answer = stage_expect(sim, from, type == REQUEST_VOTE ? RESPONSE_VOTE : RESPONSE_PRE_VOTE);
    cr_assert_eq(answer.round, 99, "an answer echoes the round of its request");
    stage_expect_silence(sim);
    return answer;
}

/* ---- Living leaders ---- */

Test(vote, refuses_without_adopting_the_term_while_a_leader_lives)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    sim_run_us(sim, 12 * US);
    struct message answer = ask(sim, REQUEST_PRE_VOTE, 3, 2, 0, 0);
    cr_assert_eq(answer.refusal, REFUSAL_LEADER_LIVES);
    cr_assert_eq(answer.refusal_detail, 12);
    answer = ask(sim, REQUEST_VOTE, 3, 9, 0, 0);
    cr_assert_eq(answer.refusal, REFUSAL_LEADER_LIVES);
    cr_assert_eq(answer.curr_term, 1);
    cr_assert_eq(stage_server(sim)->current_term, 1);
    cr_assert(sim_log_has(sim, 1, "Sent mail to 3 vote granted: 0 reason=\"heard the leader 12 ms ago\""));
    stage_close(sim);
}

Test(vote, refuses_while_we_lead_and_a_majority_answers)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 2, 1);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    struct message answer = stage_expect(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_not(answer.vote_granted);
    cr_assert_eq(answer.refusal, REFUSAL_LEADING);
    cr_assert_eq(answer.curr_term, 1);
    stage_close(sim);
}

Test(vote, grants_if_the_leader_was_silent_for_the_minimum_timeout)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_server(sim)->election_deadline_us += 10000 * US; /* so that it does not stand itself */
    sim_run_us(sim, 149 * US);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    cr_assert_not(stage_expect(sim, 3, RESPONSE_PRE_VOTE).vote_granted);
    sim_run_us(sim, 2 * US);
    cr_assert(ask(sim, REQUEST_VOTE, 3, 2, 0, 0).vote_granted);
    stage_close(sim);
}

Test(vote, grants_a_pre_vote_at_once_if_the_leaders_connection_has_closed)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_follower(sim);
    cr_assert_not(ask(sim, REQUEST_PRE_VOTE, 3, 2, 0, 0).vote_granted);
    sim_close_peer(sim, 1, 2);
    cr_assert(ask(sim, REQUEST_PRE_VOTE, 3, 2, 0, 0).vote_granted);
    stage_close(sim);
}

Test(vote, grants_during_a_hand_over_although_the_leader_lives)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    struct message request = stage_message(REQUEST_VOTE, 3, 2);
    request.transfer = true;
    sim_deliver(sim, 1, &request);
    cr_assert(stage_expect(sim, 3, RESPONSE_VOTE).vote_granted);
    stage_close(sim);
}

/* ---- Logs and folders ---- */

Test(vote, refuses_a_candidate_with_an_older_log)
{
    struct sim *sim = stage_open_with_log(3, 10, 5);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 7);
    cr_assert_eq(ask(sim, REQUEST_PRE_VOTE, 2, 8, 99, 4).refusal, REFUSAL_LOG_BEHIND,
                 "a longer log that ends in an earlier term");
    cr_assert_eq(ask(sim, REQUEST_PRE_VOTE, 2, 8, 9, 5).refusal, REFUSAL_LOG_BEHIND,
                 "a shorter log that ends in the same term");
    cr_assert(ask(sim, REQUEST_PRE_VOTE, 2, 8, 10, 5).vote_granted, "an equal log");
    cr_assert(ask(sim, REQUEST_PRE_VOTE, 2, 8, 1, 6).vote_granted, "a shorter log that ends in a later term");
    cr_assert_eq(ask(sim, REQUEST_VOTE, 2, 8, 99, 4).refusal, REFUSAL_LOG_BEHIND);
    cr_assert_eq(ask(sim, REQUEST_VOTE, 2, 9, 9, 5).refusal, REFUSAL_LOG_BEHIND);
    cr_assert(ask(sim, REQUEST_VOTE, 2, 10, 10, 5).vote_granted);
    cr_assert(ask(sim, REQUEST_VOTE, 3, 11, 1, 6).vote_granted);
    stage_close(sim);
}

/* Asks for a vote or a pre-vote, in a request that lists this data id for the voter. Returns why the voter refuses. */
static enum refusal ask_naming(struct sim *sim, enum message_type type, raft_term term, const struct data_id *data_id)
{
    struct message request = stage_request_vote(sim, 3, term);
    request.type_of_message = type;
    request.data_id = *data_id;
    sim_forget_sent(sim, 1);
    sim_deliver(sim, 1, &request);
    struct message answer = stage_expect(sim, 3, type == REQUEST_VOTE ? RESPONSE_VOTE : RESPONSE_PRE_VOTE);
    cr_assert_eq(answer.vote_granted, answer.refusal == REFUSAL_NONE);
    return answer.refusal;
}

Test(vote, refuses_as_an_outsider_unless_the_request_lists_its_folder)
{
    static const struct data_id NONE, OTHER = {{9}};
    struct sim *sim = stage_open(3);
    struct data_id ours = stage_server(sim)->data_id;
    cr_assert_eq(ask_naming(sim, REQUEST_PRE_VOTE, 9, &NONE), REFUSAL_NONE,
                 "it is no outsider, because no cluster is born");
    peer_knows_of_the_birth(sim, 2);
    sim_open_channel(sim, 1, 2, CHANNEL_URGENT);
    cr_assert_eq(ask_naming(sim, REQUEST_PRE_VOTE, 9, &NONE), REFUSAL_NEW_FOLDER);
    cr_assert_eq(ask_naming(sim, REQUEST_PRE_VOTE, 9, &OTHER), REFUSAL_NEW_FOLDER);
    cr_assert_eq(ask_naming(sim, REQUEST_PRE_VOTE, 9, &ours), REFUSAL_NONE);
    cr_assert_eq(ask_naming(sim, REQUEST_VOTE, 9, &NONE), REFUSAL_NEW_FOLDER);
    cr_assert_eq(stage_server(sim)->voted_for, NO_ONE);
    cr_assert_eq(ask_naming(sim, REQUEST_VOTE, 10, &OTHER), REFUSAL_NEW_FOLDER);
    cr_assert_eq(ask_naming(sim, REQUEST_VOTE, 11, &ours), REFUSAL_NONE);
    stage_close(sim);
}

Test(vote, grants_as_a_listed_member_whatever_data_id_the_request_lists)
{
    static const struct data_id NONE, OTHER = {{9}};
    struct sim *sim = stage_open(3);
    peer_knows_of_the_birth(sim, 2);
    leader_lists(sim, 1, 3);
    stage_server(sim)->election_deadline_us += 10000 * US; /* otherwise the node might stand itself */
    sim_run_us(sim, 200 * US);                             /* the leader is silent */
    cr_assert_eq(ask_naming(sim, REQUEST_PRE_VOTE, 9, &OTHER), REFUSAL_NONE);
    cr_assert_eq(ask_naming(sim, REQUEST_VOTE, 9, &NONE), REFUSAL_NONE);
    stage_close(sim);
}

/* ---- Pre-votes ---- */

Test(vote, refuses_a_pre_vote_for_a_term_that_is_not_higher)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 7);
    struct message answer = ask(sim, REQUEST_PRE_VOTE, 2, 7, 0, 0);
    cr_assert_eq(answer.refusal, REFUSAL_STALE_TERM);
    cr_assert_eq(answer.curr_term, 7);
    stage_close(sim);
}

Test(vote, promises_nothing_by_a_pre_vote)
{
    struct sim *sim = stage_open(3);
    struct message answer = ask(sim, REQUEST_PRE_VOTE, 2, 5, 0, 0);
    cr_assert(answer.vote_granted);
    cr_assert_eq(answer.curr_term, 5, "the answer names the term that was asked about");
    cr_assert_eq(stage_server(sim)->current_term, 0);
    cr_assert_eq(stage_server(sim)->voted_for, NO_ONE);
    cr_assert(ask(sim, REQUEST_PRE_VOTE, 3, 5, 0, 0).vote_granted, "another candidate gets a pre-vote, too");
    stage_close(sim);
}

/* ---- Votes ---- */

Test(vote, grants_the_first_request_of_a_term)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    struct message answer = stage_expect(sim, 2, RESPONSE_VOTE);
    cr_assert(answer.vote_granted);
    cr_assert_eq(answer.curr_term, 1);
    cr_assert_eq(stage_server(sim)->voted_for, 2);
    cr_assert_eq(sim_log_count(sim, 1, "Current Term: 1 cause=\"REQUEST_VOTE of 2\""), 1);
    cr_assert_eq(sim_log_count(sim, 1, "Voted for 2 in current term 1"), 1);
    cr_assert_eq(sim_log_count(sim, 1, "Sent mail to 2 vote granted: 1"), 1);
    stage_close(sim);
}

Test(vote, refuses_a_second_candidate_in_a_term_and_names_the_first)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    stage_deliver(sim, REQUEST_VOTE, 3, 1);
    struct message answer = stage_expect(sim, 3, RESPONSE_VOTE);
    cr_assert_not(answer.vote_granted);
    cr_assert_eq(answer.refusal, REFUSAL_VOTED);
    cr_assert_eq(answer.refusal_detail, 2);
    cr_assert(sim_log_has(sim, 1, "Sent mail to 3 vote granted: 0 reason=\"voted for 2\""));
    stage_close(sim);
}

Test(vote, repeats_the_vote_for_the_same_candidate)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    cr_assert(stage_expect(sim, 2, RESPONSE_VOTE).vote_granted);
    cr_assert(stage_expect(sim, 2, RESPONSE_VOTE).vote_granted);
    cr_assert_eq(sim_log_count(sim, 1, "Voted for 2"), 1, "this is one vote");
    stage_close(sim);
}

Test(vote, grants_another_vote_only_in_a_higher_term)
{
    struct sim *sim = stage_open(3);
    cr_assert(ask(sim, REQUEST_VOTE, 2, 4, 0, 0).vote_granted);
    cr_assert_eq(ask(sim, REQUEST_VOTE, 3, 3, 0, 0).refusal, REFUSAL_STALE_TERM);
    cr_assert(ask(sim, REQUEST_VOTE, 3, 5, 0, 0).vote_granted);
    stage_close(sim);
}

Test(vote, says_nothing_before_the_vote_is_durable)
{
    struct sim *sim = stage_open(3);
    sim_disk_hang(sim, 1, true);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    sim_run_us(sim, 2000 * US);
    stage_expect_silence(sim);
    cr_assert_not(sim_log_has(sim, 1, "Voted for"));
    cr_assert_not(sim_log_has(sim, 1, "Current Term: 3"));
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert(stage_expect(sim, 2, RESPONSE_VOTE).vote_granted);
    cr_assert(sim_log_has(sim, 1, "Voted for 2 in current term 3"));
    stage_close(sim);
}

Test(vote, grants_one_vote_although_a_second_request_comes_before_it_is_durable)
{
    struct sim *sim = stage_open(3);
    sim_disk_hang(sim, 1, true);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    stage_deliver(sim, REQUEST_VOTE, 3, 3);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert(stage_expect(sim, 2, RESPONSE_VOTE).vote_granted);
    cr_assert_not(stage_expect(sim, 3, RESPONSE_VOTE).vote_granted);
    stage_close(sim);
}

Test(vote, remembers_the_vote_over_a_restart)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    sim_power_cut(sim, 1);
    sim_forget_sent(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->current_term, 3);
    cr_assert_eq(stage_server(sim)->voted_for, 2);
    cr_assert_eq(ask(sim, REQUEST_VOTE, 3, 3, 0, 0).refusal, REFUSAL_VOTED);
    cr_assert(ask(sim, REQUEST_VOTE, 2, 3, 0, 0).vote_granted);
    stage_close(sim);
}

Test(vote, does_not_answer_if_the_vote_cannot_be_saved)
{
    struct sim *sim = stage_open(3);
    sim_disk_fail_sync(sim, 1);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    stage_expect_silence(sim);
    struct mailraft_error err;
    cr_assert_not(sim_lives(sim, 1));
    cr_assert_not(sim_ended_well(sim, 1, &err));
    cr_assert(error_is(&err, &STORAGE_ERROR));
    stage_close(sim);
}
