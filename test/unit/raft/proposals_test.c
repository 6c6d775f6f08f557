#include "raft/requests/proposals.h"

#include <stdio.h>
#include <string.h>

#include "unit/lib/played_peers.h"

static struct sim *open_leader(void)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    return sim;
}

/* ---- Logging ---- */

/* The machine prepares "roll" as "add" with a random number. So all nodes add the same. */
Test(proposals, are_logged_as_the_machine_prepares_them)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "roll");
    const struct entry *entry = raft_log_at(&stage_server(sim)->raft_log, 2);
    cr_assert_eq(entry->kind, ENTRY_COMMAND);
    cr_assert_eq(entry_payload_size(entry), strlen("add 1"));
    cr_assert_arr_eq(entry_payload(entry), "add ", 4);
    stage_close(sim);
}

static uint8_t drawn[300][MAILRAFT_RANDOM_BYTES];
static size_t draws;

static bool prepare_nothing(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    (void)context;
    (void)command;
    memcpy(drawn[draws++], proposal->random, MAILRAFT_RANDOM_BYTES);
    return false;
}

Test(proposals, have_random_bytes_of_their_own)
{
    static struct mailraft_machine machine;
    struct sim *sim = open_leader();
    machine = *stage_server(sim)->settings.machine;
    machine.prepare = prepare_nothing;
    stage_server(sim)->settings.machine = &machine;
    while (draws < 300) /* more than twice as many as are drawn ahead */
        stage_propose_line(sim, draws, "");
    for (size_t i = 0; i < draws; i++)
        for (size_t j = 0; j < i; j++)
            cr_assert_arr_neq(drawn[i], drawn[j], MAILRAFT_RANDOM_BYTES, "%d and %d have the same", (int)j, (int)i);
    stage_close(sim);
}

Test(proposals, are_not_logged_if_the_machine_refuses_them)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "expire -1");
    cr_assert_str_eq(stage_reply(sim), "1 REFUSED 0 ERR a number of milliseconds from 0 to 2147483647 is expected");
    cr_assert_str_eq(stage_log(sim), "1");
    stage_close(sim);
}

Test(proposals, are_refused_if_an_entry_cannot_hold_them)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.machine = &stage_plain_machine;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    static const char COMMAND[8000];
    size_t most = settings.entry_bytes_max - ENTRY_HEAD_BYTES;
    stage_propose(sim, 1, COMMAND, most + 1);
    cr_assert_str_eq(stage_reply(sim), "1 TOO_LARGE 0");
    cr_assert_str_eq(stage_log(sim), "1");
    stage_propose(sim, 2, COMMAND, most);
    cr_assert_str_eq(stage_log(sim), "11");
    cr_assert_eq(raft_log_at(&stage_server(sim)->raft_log, 2)->size, settings.entry_bytes_max);
    stage_propose(sim, 3, COMMAND, 0);
    cr_assert_str_eq(stage_log(sim), "111", "an empty command is logged, too");
    stage_close(sim);
}

/* Clients wait while too much is pending. So an empty command must count, too. */
Test(proposals, are_counted_with_all_the_memory_that_they_take)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.machine = &stage_plain_machine;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    const struct server *server = stage_server(sim);
    stage_propose(sim, 1, "", 0);
    size_t least = server->proposals.pending_bytes;
    cr_assert_geq(least, ENTRY_HEAD_BYTES + sizeof(struct pending));
    stage_propose(sim, 2, "12345", 5);
    cr_assert_eq(server->proposals.pending_bytes, 2 * least + 5);
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_eq(server->proposals.pending_bytes, least + 5);
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_eq(server->proposals.pending_bytes, 0);
    stage_close(sim);
}

/* ---- Outcomes ---- */

Test(proposals, are_answered_by_the_machine_once_they_are_committed)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 7, "add 5");
    cr_assert_str_eq(stage_reply(sim), "", "the entry is not committed yet");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "7 APPLIED 2 5");
    cr_assert_str_eq(stage_reply(sim), "", "there is one answer");
    stage_close(sim);
}

static void expect_applied(struct sim *sim, uint64_t first, uint64_t last)
{
    for (uint64_t number = first; number <= last; number++) {
        char expected[60];
        snprintf(expected, sizeof expected, "%d APPLIED %d %d", (int)number, (int)number + 1, (int)number);
        cr_assert_str_eq(stage_reply(sim), expected);
    }
    cr_assert_str_eq(stage_reply(sim), "");
}

Test(proposals, are_answered_in_the_order_of_the_log)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= 50; number++)
        stage_propose_line(sim, number, "add 1");
    stage_acknowledge(sim, 2, 1, 51);
    expect_applied(sim, 1, 50);
    for (uint64_t number = 51; number <= 250; number++) /* more than the ring holds, beginning in its middle */
        stage_propose_line(sim, number, "add 1");
    stage_acknowledge(sim, 2, 1, 251);
    expect_applied(sim, 51, 250);
    stage_close(sim);
}

Test(proposals, are_answered_only_as_far_as_the_log_is_committed)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= 3; number++)
        stage_propose_line(sim, number, "add 1");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 1");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 2");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_close(sim);
}

Test(proposals, count_as_applied_even_if_the_machine_finds_an_error)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 9223372036854775807");
    stage_propose_line(sim, 2, "add 1");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 9223372036854775807");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 ERR the counter would overflow");
    stage_close(sim);
}

/* ---- A leader that was deposed ---- */

Test(proposals, are_applied_if_the_next_leader_commits_them)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    message.prev_index = 2;
    message.prev_term = 1;
    message.commit_index = 3;
    stage_append(sim, message, stage_terms(3, "2"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    stage_close(sim);
}

/* The next leader replaces the log from entry 2 on. */
static void replace(struct sim *sim, raft_index commit_index)
{
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    message.prev_index = message.prev_term = 1;
    message.commit_index = commit_index;
    stage_append(sim, message, stage_terms(2, "22"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
}

Test(proposals, were_never_executed_if_another_entry_is_committed_in_their_place)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_propose_line(sim, 2, "add 6");
    replace(sim, 1);
    cr_assert_str_eq(stage_reply(sim), "", "the entry that replaced it is not committed yet");
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    message.prev_index = 3;
    message.prev_term = 2;
    message.commit_index = 2;
    sim_deliver(sim, 1, &message);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 2 leader=2");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 3 leader=2", "an entry of a later term is committed before it");
    cr_assert_eq(stage_counter.value, 0);
    stage_close(sim);
}

Test(proposals, were_never_executed_if_the_log_of_a_later_term_ends_before_them)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= 5; number++)
        stage_propose_line(sim, number, "add 1");
    replace(sim, 3); /* the log ends there */
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 2 leader=2");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 3 leader=2");
    cr_assert_str_eq(stage_reply(sim), "3 NOT_EXECUTED 4 leader=2");
    cr_assert_str_eq(stage_reply(sim), "4 NOT_EXECUTED 5 leader=2");
    cr_assert_str_eq(stage_reply(sim), "5 NOT_EXECUTED 6 leader=2");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_close(sim);
}

Test(proposals, are_uncertain_when_their_node_stands_again)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_propose_line(sim, 2, "add 6");
    sim_run_us(sim, 301 * US); /* no majority answers */
    cr_assert_str_eq(stage_reply(sim), "", "another leader may still commit them");
    stage_pre_candidate(sim);
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 2");
    cr_assert_str_eq(stage_reply(sim), "2 UNCERTAIN 3");
    stage_elect(sim);
    stage_acknowledge(sim, 2, 2, 4);
    cr_assert_eq(stage_counter.value, 11, "this leader has committed them after all");
    cr_assert_str_eq(stage_reply(sim), "", "each has one answer");
    stage_propose_line(sim, 3, "add 1");
    stage_acknowledge(sim, 2, 2, 5);
    cr_assert_str_eq(stage_reply(sim), "3 APPLIED 5 12");
    stage_close(sim);
}

Test(proposals, of_a_client_that_watches_the_route_wait_while_their_node_stands_again)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "add 5");
    sim_run_us(sim, 301 * US); /* no majority answers */
    stage_pre_candidate(sim);
    stage_elect(sim);
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 2, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    stage_close(sim);
}

Test(proposals, are_uncertain_when_they_are_abandoned)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_propose_line(sim, 2, "add 6");
    struct server *server = stage_server(sim);
    proposals_abandon(server);
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 2");
    cr_assert_str_eq(stage_reply(sim), "2 UNCERTAIN 3");
    cr_assert_str_eq(stage_reply(sim), "");
    cr_assert_eq(server->proposals.pending_count, 0);
    cr_assert_eq(server->proposals.pending_bytes, 0);
    stage_close(sim);
}
