#include "raft/requests/dispatch.h"

#include "base/memory.h"
#include "base/cargo/tag.h"
#include "unit/lib/forwarding.h"

static struct sim *open_leader(void)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_forget_sent(sim, 1);
    return sim;
}

Test(dispatch, logs_the_commands_of_other_members_and_answers_them)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 APPLIED 2 5");
    forward(sim, 3, 1, REQUEST_REPLICAS, 8, "");
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 COUNTED 2 ");
    cr_assert_str_eq(answered_to(sim, 2), "");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_close(sim);
}

Test(dispatch, logs_a_tagged_command_with_its_tag)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "add 5");
    const struct entry *entry = raft_log_at(&stage_server(sim)->raft_log, 2);
    cr_assert_eq(entry->kind, ENTRY_TAGGED);
    cr_assert_eq(tag_of(entry).incarnation, stage_server(sim)->peers[2].incarnation);
    cr_assert_eq(tag_of(entry).number, 7);
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 APPLIED 2 5");
    stage_close(sim);
}

Test(dispatch, names_its_last_entry_as_the_fence)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "add 5");
    forward(sim, 3, 1, REQUEST_FENCE, 8, "");
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 COUNTED 2 ");
    stage_close(sim);
}

/* The sender's server had not learned yet that its connection had changed, so earlier requests may be lost. */
Test(dispatch, takes_no_request_that_was_meant_for_another_connection)
{
    struct sim *sim = open_leader();
    struct message message = stage_message(FORWARD, 3, 1);
    struct mailraft_buffer body = {0};
    requests_put(&body,
                 &(struct request){.kind = REQUEST_TAGGED, .number = 7, .bytes = (const uint8_t *)"add 5", .size = 5});
    message.request_connection = stage_server(sim)->peers[2].connection[CHANNEL_CLIENTS];
    sim_close_channel(sim, 1, 3, CHANNEL_CLIENTS);
    sim_open_channel(sim, 1, 3, CHANNEL_CLIENTS);
    sim_deliver_body(sim, 1, &message, &body);
    cr_assert_str_eq(stage_log(sim), "1");
    message.request_connection++;
    sim_deliver_body(sim, 1, &message, &body);
    cr_assert_str_eq(stage_log(sim), "11");
    buffer_fini(&body);
    stage_close(sim);
}

Test(dispatch, reports_progress_while_a_large_request_arrives)
{
    struct sim *sim = open_leader();
    const struct peer *peer = &stage_server(sim)->peers[2];
    struct letter *letter = letter_new(LETTER_FLOWING);
    letter->link = (struct link){peer->id, CHANNEL_CLIENTS, peer->incarnation, peer->connection[CHANNEL_CLIENTS]};
    pile_put(stage_server(sim)->pile, LANE_INNER, letter);
    sim_settle(sim);
    cr_assert_str_eq(answered_to(sim, 3), "T1 0 APPLIED 0 ");
    cr_assert_str_eq(answered_to(sim, 2), "");
    stage_close(sim);
}

Test(dispatch, logs_a_large_command_of_another_member)
{
    struct sim *sim = open_leader();
    struct message message = stage_message(FORWARD, 3, 1);
    struct mailraft_buffer body = {0};
    message.large_bytes = 5;
    requests_put(&body, &(struct request){.kind = REQUEST_COMMAND, .number = 7});
    mailraft_buffer_put(&body, "add 5", 5);
    sim_deliver_body(sim, 1, &message, &body);
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 APPLIED 2 5");
    buffer_fini(&body);
    stage_close(sim);
}

Test(dispatch, refuses_a_forwarded_request_instead_of_sending_it_on)
{
    struct sim *sim = open_follower();
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 NOT_EXECUTED 0 ");
    cr_assert_str_eq(forwarded_to(sim, 2), "");
    stage_close(sim);
}

Test(dispatch, takes_no_requests_before_the_birth_is_committed)
{
    struct sim *sim = stage_open(3);
    stage_unborn_leader(sim);
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 NOT_EXECUTED 0 ");
    stage_close(sim);
}

/* The member that forwards knows of the birth. If the leader refused one command, and took one that left after it, the
 * two would change places. */
Test(dispatch, takes_requests_although_a_later_leader_does_not_know_of_the_birth_yet)
{
    struct sim *sim = stage_open_with_log(3, 3, 1);
    stage_meet_all(sim);
    stage_elect(sim);
    sim_forget_sent(sim, 1);
    cr_assert_not(stage_server(sim)->routing.route.open, "its own clients wait until an entry is committed");
    forward(sim, 3, 2, REQUEST_COMMAND, 7, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "", "it is logged");
    stage_acknowledge(sim, 2, 2, 5);
    cr_assert_str_eq(answered_to(sim, 3), "T2 7 APPLIED 5 5");
    stage_close(sim);
}

Test(dispatch, ends_the_leadership_of_a_lower_term)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 2, REQUEST_COMMAND, 7, "add 5");
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->current_term, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T2 7 NOT_EXECUTED 0 ");
    stage_close(sim);
}

Test(dispatch, refuses_requests_for_the_leader_of_an_earlier_term)
{
    struct sim *sim = stage_open_with_log(3, 3, 1);
    stage_meet_all(sim);
    stage_elect(sim);
    stage_server(sim)->cluster_uuid.bytes[0] = 1;
    sim_forget_sent(sim, 1);
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "T2 7 NOT_EXECUTED 0 ");
    forward(sim, 3, 2, REQUEST_COMMAND, 8, "add 5");
    cr_assert_str_eq(answered_to(sim, 3), "", "it is logged");
    stage_close(sim);
}

Test(dispatch, answers_when_a_deposed_leader_learns_the_outcome)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    message.prev_index = message.prev_term = 1;
    message.commit_index = 2;
    stage_append(sim, message, stage_terms(2, "2"));
    cr_assert_str_eq(answered_to(sim, 3), "T2 7 NOT_EXECUTED 2 ");
    stage_close(sim);
}

Test(dispatch, delays_a_stop_for_half_a_second_at_most)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    sim_close_peer(sim, 1, 2);
    sim_close_peer(sim, 1, 3);
    sim_stop(sim, 1);
    sim_run_us(sim, 490 * US);
    cr_assert(sim_lives(sim, 1));
    sim_run_us(sim, 20 * US);
    cr_assert_not(sim_lives(sim, 1));
    cr_assert(sim_log_has(sim, 1, "Stopping cause=\"not all that was asked for was answered in time\""));
    stage_close(sim);
}

/* The receiver may know of our connection before we do, and wait for answers over it. */
Test(dispatch, keeps_an_answer_until_its_receiver_is_reached)
{
    struct sim *sim = open_leader();
    sim_lose_peer(sim, 1, 3, CHANNEL_CLIENTS);
    forward(sim, 3, 1, REQUEST_REPLICAS, 8, "");
    cr_assert_str_eq(answered_to(sim, 3), "");
    sim_reach_peer(sim, 1, 3, CHANNEL_CLIENTS);
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 COUNTED 2 ");
    stage_close(sim);
}

Test(dispatch, sends_no_answer_over_a_later_connection)
{
    struct sim *sim = open_leader();
    forward(sim, 3, 1, REQUEST_COMMAND, 7, "add 5");
    sim_close_channel(sim, 1, 3, CHANNEL_CLIENTS);
    sim_open_channel(sim, 1, 3, CHANNEL_CLIENTS);
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "");
    stage_close(sim);
}

/* Returns the outcome that the last FORWARDED to a peer has for a request; -1: it has none. */
static int last_outcome(struct sim *sim, raft_id peer, uint64_t number)
{
    struct message message;
    struct mailraft_buffer body = {0};
    struct reply reply;
    int outcome = -1;
    while (sim_sent_body(sim, 1, peer, &message, &body)) {
        for (size_t at = 0; replies_next(&body, &at, &reply);)
            outcome = reply.number == number ? (int)reply.outcome : outcome;
        buffer_fini(&body);
    }
    return outcome;
}

/* The applier answers member 3 with this many bytes. index: of the request's entry, or 0. */
static void put_reply_of(struct sim *sim, uint64_t number, size_t size, bool is_tagged, raft_index index)
{
    const struct peer *peer = &stage_server(sim)->peers[2];
    struct letter *letter = letter_new(LETTER_REPLY);
    uint8_t *bytes = memory_new(size);
    letter->number = number;
    letter->reply.outcome = is_tagged ? OUTCOME_APPLIED : OUTCOME_READ;
    letter->reply.is_tagged = is_tagged;
    letter->reply.index = index;
    letter->reply.link = (struct link){.peer = peer->id,
                                       .channel = CHANNEL_CLIENTS,
                                       .incarnation = peer->incarnation,
                                       .connection = peer->connection[CHANNEL_CLIENTS]};
    mailraft_buffer_put(&letter->reply.bytes, bytes, size);
    pile_put(stage_server(sim)->pile, LANE_INNER, letter);
    memory_free(bytes);
    sim_settle(sim);
}

static void put_reply(struct sim *sim, uint64_t number, size_t size)
{
    put_reply_of(sim, number, size, false, 0);
}

Test(dispatch, leaves_out_the_answer_to_a_tagged_command_only_if_the_log_brings_it, IS_SLOW)
{
    struct sim *sim = open_leader();
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    put_reply_of(sim, 8, DISPATCH_SMALL_BYTES + 1, true, 2);
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_UNCERTAIN);
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    put_reply_of(sim, 8, DISPATCH_SMALL_BYTES + 1, true, 0);
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_APPLIED, "a script that only reads has no entry");
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    stage_server(sim)->peers[2].install.sending = true;
    put_reply_of(sim, 8, DISPATCH_SMALL_BYTES + 1, true, 2);
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_APPLIED, "the member's snapshot may skip the entry");
    stage_close(sim);
}

Test(dispatch, answers_as_uncertain_if_too_many_bytes_wait, IS_SLOW)
{
    struct sim *sim = open_leader();
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    put_reply(sim, 8, DISPATCH_SMALL_BYTES + 1);
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_UNCERTAIN);
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    put_reply(sim, 8, DISPATCH_SMALL_BYTES);
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_READ, "a small answer is sent");
    put_reply(sim, 9, DISPATCH_WAITING_MAX + 1);
    cr_assert_eq(last_outcome(sim, 3, 9), OUTCOME_READ, "an answer of any size is sent if nothing waits before it");
    sim_lose_peer(sim, 1, 3, CHANNEL_CLIENTS);
    put_reply(sim, 10, DISPATCH_WAITING_MAX + 1);
    put_reply(sim, 11, DISPATCH_SMALL_BYTES + 1);
    sim_reach_peer(sim, 1, 3, CHANNEL_CLIENTS);
    cr_assert_eq(last_outcome(sim, 3, 11), OUTCOME_UNCERTAIN, "answers that wait for a connection count, too");
    stage_close(sim);
}

Test(dispatch, asks_the_machine_nothing_for_a_member_for_which_too_many_bytes_wait)
{
    struct sim *sim = open_leader();
    put_reply(sim, 7, DISPATCH_WAITING_MAX + 1);
    forward(sim, 3, 1, REQUEST_QUERY, 8, "get");
    cr_assert_eq(last_outcome(sim, 3, 8), OUTCOME_UNCERTAIN);
    cr_assert_null(stage_server(sim)->reads.confirming.first);
    stage_close(sim);
}

Test(dispatch, answers_as_uncertain_if_our_data_is_wrong)
{
    struct sim *sim = open_leader();
    ((struct server *)stage_server(sim))->digests.parted = true;
    put_reply(sim, 7, 1);
    cr_assert_eq(last_outcome(sim, 3, 7), OUTCOME_UNCERTAIN);
    stage_close(sim);
}
