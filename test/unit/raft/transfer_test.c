/* A leader that stops hands leadership over (dissertation, section 3.10). */
#include "raft/transfer.h"

#include "unit/lib/played_peers.h"

Test(transfer, is_not_made_to_a_follower_whose_connection_closed)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 3, 1);
    sim_close_peer(sim, 1, 3);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_not(sim_lives(sim, 1), "nobody else could take over");
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(transfer, is_not_made_to_a_follower_that_does_not_count)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_comes_back_empty(sim, 3, false);
    peer_answers_round(sim, 3, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_not(sim_lives(sim, 1), "nobody else could take over");
    cr_assert_not(sim_log_has(sim, 1, "Handing over"));
    stage_close(sim);
}

Test(transfer, is_not_tried_if_no_follower_has_answered)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_not(sim_lives(sim, 1));
    cr_assert(sim_ended_well(sim, 1, NULL));
    stage_close(sim);
}

Test(transfer, prefers_the_follower_with_the_longest_log)
{
    struct sim *sim = stage_open(5);
    stage_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    stage_acknowledge(sim, 4, 1, 2);
    for (raft_id peer = 2; peer <= 5; peer++)
        peer_answers_round(sim, peer, 1);
    sim_forget_sent(sim, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    stage_expect(sim, 4, TIMEOUT_NOW);
    stage_close(sim);
}

Test(transfer, passes_over_a_damaged_follower)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    struct message answer = stage_acknowledgement(sim, 2, CHANNEL_URGENT, 1);
    answer.round = 1;
    answer.is_damaged = true;
    sim_deliver(sim, 1, &answer);
    peer_answers_round(sim, 3, 1);
    cr_assert(succession_is_ready(stage_server(sim), 2));
    cr_assert_not(succession_is_ready(stage_server(sim), 1));
    cr_assert_not(quorum_may_rely_on(stage_server(sim), 1, 1));
    sim_forget_sent(sim, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    stage_expect(sim, 3, TIMEOUT_NOW);
    stage_close(sim);
}

/* A peer forwards a client's command to the leader of a term. */
static void forward_command(struct sim *sim, raft_id peer, raft_term term)
{
    struct message message = stage_message(FORWARD, peer, term);
    struct mailraft_buffer body = {0};
    requests_put(&body,
                 &(struct request){.kind = REQUEST_COMMAND, .number = 1, .bytes = (const uint8_t *)"add 1", .size = 5});
    sim_deliver_body(sim, 1, &message, &body);
    buffer_fini(&body);
}

Test(transfer, lets_a_follower_stand_and_the_old_leader_stop_afterwards)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 3, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_eq(stage_expect(sim, 3, TIMEOUT_NOW).curr_term, 1);
    stage_expect_silence(sim);
    cr_assert(sim_log_has(sim, 1, "Handing over to 3"));
    sim_run_us(sim, 100 * US);
    peer_answers_round(sim, 2, 1); /* this wakes the node, long after its next heartbeat was due */
    stage_expect_silence(sim);
    struct message request = stage_request_vote(sim, 3, 2);
    request.transfer = true;
    sim_deliver(sim, 1, &request);
    cr_assert(stage_expect(sim, 3, RESPONSE_VOTE).vote_granted);
    cr_assert(sim_lives(sim, 1), "it runs until it hears its successor");
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    sim_forget_sent(sim, 1);
    forward_command(sim, 2, 1); /* member 2 has not heard the successor yet */
    cr_assert_eq(stage_expect(sim, 2, FORWARDED).curr_term, 2);
    sim_run_us(sim, 60 * US);
    cr_assert_not(sim_lives(sim, 1));
    cr_assert(sim_ended_well(sim, 1, NULL));
    stage_close(sim);
}

Test(transfer, waits_until_the_successor_has_the_whole_log)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    peer_answers_round(sim, 3, 1);
    sim_forget_sent(sim, 1);
    sim_stop(sim, 1);
    sim_run_us(sim, 110 * US);
    cr_assert_eq(stage_expect(sim, 3, REQUEST_APPEND_ENTRIES).entry_count, 0, "heartbeats go on");
    cr_assert_eq(stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).entry_count, 0);
    cr_assert_not(sim_log_has(sim, 1, "Handing over"));
    sim_forget_sent(sim, 1);
    stage_propose_line(sim, 2, "add 1");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=-1", "a leader that stops takes no commands");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 1", "but it commits those that it took before");
    cr_assert_not(sim_log_has(sim, 1, "Handing over"), "the successor is 3, and 2 has not answered a heartbeat");
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(stage_expect(sim, 3, TIMEOUT_NOW).curr_term, 1);
    sim_run_us(sim, 110 * US);
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(transfer, is_made_to_the_first_follower_that_has_the_whole_log)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    stage_propose_line(sim, 2, "add 1");
    stage_acknowledge(sim, 2, 1, 2); /* 2 has more of the log than 3 */
    peer_answers_round(sim, 2, 1);
    peer_answers_round(sim, 3, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_not(sim_log_has(sim, 1, "Handing over"));
    sim_forget_sent(sim, 1);
    stage_acknowledge(sim, 3, 1, 3);
    cr_assert_eq(stage_expect(sim, 3, TIMEOUT_NOW).curr_term, 1);
    stage_close(sim);
}

Test(transfer, is_given_up_after_half_a_second_without_a_successor)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 3, 1);
    sim_stop(sim, 1);
    sim_run_us(sim, 490 * US);
    cr_assert(sim_lives(sim, 1));
    sim_run_us(sim, 20 * US);
    cr_assert_not(sim_lives(sim, 1));
    cr_assert(sim_ended_well(sim, 1, NULL));
    cr_assert(sim_log_has(sim, 1, "Stopping cause=\"heard no successor in time\""));
    stage_close(sim);
}
