#include "raft/requests/tags.h"

#include "base/cargo/tag.h"
#include "unit/lib/forwarding.h"

/* A follower of member 2 in term 1, whose command 1 is on its way to the leader. Returns its tag in *tag. */
static struct sim *open_waiting(struct tag *tag)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 5");
    cr_assert_str_eq(forwarded_to(sim, 2), "T1 tagged add 5");
    *tag = (struct tag){mailbox_incarnation(stage_server(sim)->mailbox), numbers[0]};
    return sim;
}

/* The leader of a term sends the next entry, and commits it. Member 2 leads term 1, and member 3 term 2. */
static void commit(struct sim *sim, raft_term term, enum entry_kind kind, struct mailraft_buffer *payload)
{
    struct server *server = stage_server(sim);
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, (raft_id)term + 1, term);
    struct batch *batch = batch_new();
    message.prev_index = raft_log_last_index(&server->raft_log);
    message.prev_term = raft_log_last_term(&server->raft_log);
    message.commit_index = message.prev_index + 1;
    batch_add(batch, entry_new(kind, term, message.commit_index, 0, payload->bytes, payload->size));
    stage_append(sim, message, batch);
    buffer_fini(payload);
}

static void commit_command(struct sim *sim, const char *command, struct tag tag)
{
    struct mailraft_buffer payload = {0};
    mailraft_buffer_put(&payload, command, strlen(command));
    tag_put(&payload, tag);
    commit(sim, 1, ENTRY_TAGGED, &payload);
}

static void commit_time(struct sim *sim, raft_term term)
{
    commit(sim, term, ENTRY_TIME, &(struct mailraft_buffer){0});
}

/* effects: NULL: an ENTRY_ANSWERS. The counter answers every command, so only a trial without effects holds.
 * text: "": the answer is left out. */
static void commit_answer(struct sim *sim, const char *effects, struct tag tag, const char *text)
{
    struct mailraft_buffer payload = {0}, answers = {0};
    tagged_answer_put(&answers, &(struct tagged_answer){tag, (const uint8_t *)text, strlen(text)});
    if (effects == NULL) {
        commit(sim, 1, ENTRY_ANSWERS, &answers);
        return;
    }
    mailraft_buffer_put(&payload, effects, strlen(effects));
    tagged_answers_append(&payload, &answers);
    commit(sim, 1, ENTRY_TRIAL, &payload);
    buffer_fini(&answers);
}

/* ---- Answers ---- */

Test(tags, our_own_applier_answers_a_command_whose_answer_has_not_come)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    commit_command(sim, "add 5", tag);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 1 5");
    answer(sim, 2, 1, tag.number, OUTCOME_APPLIED, 1, "5");
    cr_assert_str_eq(stage_reply(sim), "", "the first answer counts");
    stage_close(sim);
}

Test(tags, commands_that_are_committed_together_get_their_own_answers_unless_the_leader_was_first)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    struct batch *batch = batch_new();
    uint64_t tagged[3] = {tag.number};
    for (size_t i = 1; i < 3; i++) {
        stage_ask_command(sim, i + 1, "add 5");
        cr_assert_str_eq(forwarded_to(sim, 2), "T1 tagged add 5");
        tagged[i] = numbers[0];
    }
    for (size_t i = 0; i < 3; i++) {
        struct mailraft_buffer payload = {0};
        mailraft_buffer_put(&payload, "add 5", strlen("add 5"));
        tag_put(&payload, (struct tag){tag.incarnation, tagged[i]});
        batch_add(batch, entry_new(ENTRY_TAGGED, 1, ++message.commit_index, 0, payload.bytes, payload.size));
        buffer_fini(&payload);
    }
    answer(sim, 2, 1, tagged[1], OUTCOME_APPLIED, 2, "10");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 2 10");
    stage_append(sim, message, batch);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 1 5");
    cr_assert_str_eq(stage_reply(sim), "3 APPLIED 3 15");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_close(sim);
}

Test(tags, the_same_number_of_another_process_is_not_our_command)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    commit_command(sim, "add 2", (struct tag){tag.incarnation + 1, tag.number});
    cr_assert_str_eq(stage_reply(sim), "");
    commit_command(sim, "add 5", tag);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 7");
    stage_close(sim);
}

Test(tags, a_command_waits_for_the_log_if_the_leader_is_uncertain)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    answer(sim, 2, 1, tag.number, OUTCOME_UNCERTAIN, 1, "");
    cr_assert_str_eq(stage_reply(sim), "");
    commit_command(sim, "add 5", tag);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 1 5");
    cr_assert_eq(stage_server(sim)->forwarding.awaiting_log, 0);
    stage_close(sim);
}

Test(tags, a_node_with_wrong_data_gives_no_answer_of_its_own)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    stage_server(sim)->digests.parted = true;
    commit_command(sim, "add 5", tag);
    cr_assert_str_eq(stage_reply(sim), "");
    commit_time(sim, 2);
    sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 0", "it was executed, so the fence does not count");
    stage_close(sim);
}

Test(tags, the_answer_of_a_trial_counts_only_if_the_trial_holds)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    commit_answer(sim, NULL, tag, "stale ");
    commit_answer(sim, "add 1", tag, "answer");
    cr_assert_str_eq(stage_reply(sim), "");
    commit_answer(sim, NULL, tag, "in ");
    commit_answer(sim, NULL, tag, "three ");
    cr_assert_str_eq(stage_reply(sim), "");
    commit_answer(sim, "", tag, "parts");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 5 in three parts");
    stage_close(sim);
}

/* ---- Fences ---- */

Test(tags, a_command_was_not_executed_if_a_later_term_is_applied_without_it)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS);
    commit_answer(sim, NULL, tag, "its trial was never committed");
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    cr_assert_str_eq(stage_reply(sim), "", "the new leader may still have it");
    commit_time(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=3");
    cr_assert_null(stage_server(sim)->tags.tried_replies.first);
    stage_close(sim);
}

Test(tags, after_a_broken_connection_a_command_waits_for_the_fence_that_the_leader_names)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    sim_lose_peer(sim, 1, 2, CHANNEL_CLIENTS);
    sim_reach_peer(sim, 1, 2, CHANNEL_CLIENTS);
    cr_assert_str_eq(forwarded_to(sim, 2), "T1 fence ");
    uint64_t fence = numbers[0];
    stage_ask_command(sim, 2, "add 1");
    answer(sim, 2, 1, fence, OUTCOME_COUNTED, 2, "");
    commit_time(sim, 1);
    cr_assert_str_eq(stage_reply(sim), "");
    commit_time(sim, 1);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=2");
    cr_assert_str_eq(stage_reply(sim), "", "command 2 left behind the fence");
    stage_close(sim);
}

Test(tags, a_fence_that_is_lost_is_asked_for_again)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    commit_time(sim, 1);
    for (int i = 0; i < 2; i++) {
        sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS);
        sim_open_channel(sim, 1, 2, CHANNEL_CLIENTS);
        cr_assert_str_eq(forwarded_to(sim, 2), "T1 fence ");
    }
    answer(sim, 2, 1, numbers[0], OUTCOME_COUNTED, 1, "");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=2");
    stage_close(sim);
}

Test(tags, a_command_is_given_up_if_our_log_stands_still_for_as_long_as_its_proposer_waits)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    stage_server(sim)->forwarding.patience_us = 200000;
    answer(sim, 2, 1, tag.number, OUTCOME_UNCERTAIN, 9, "");
    for (int i = 0; i < 8; i++) {
        cr_assert_str_eq(stage_reply(sim), "", "after %d heartbeats", i);
        sim_run_us(sim, 50000);
        if (i < 4)
            commit_time(sim, 1);
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    }
    sim_run_us(sim, 60000);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 0");
    cr_assert_eq(stage_server(sim)->forwarding.bytes, 0);
    stage_close(sim);
}

Test(tags, after_a_snapshot_only_the_leaders_answer_counts)
{
    struct tag tag;
    struct sim *sim = open_waiting(&tag);
    stage_ask_command(sim, 2, "add 1");
    forwarded_to(sim, 2);
    answer(sim, 2, 1, numbers[0], OUTCOME_UNCERTAIN, 2, "");
    tags_skip(stage_server(sim));
    cr_assert_str_eq(stage_reply(sim), "2 UNCERTAIN 0");
    commit_time(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "");
    answer(sim, 2, 1, tag.number, OUTCOME_APPLIED, 1, "5");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 1 5");
    stage_close(sim);
}
