#include "raft/requests/reads.h"

#include <string.h>

#include "raft/replication.h"
#include "unit/lib/stage.h"

static struct sim *open_leader(void)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_forget_sent(sim, 1);
    return sim;
}

/* A peer answers the newest round of heartbeats that was sent to it. */
static void answer_round(struct sim *sim, raft_id peer)
{
    struct message heartbeat, newest = {0};
    while (sim_sent(sim, 1, peer, &heartbeat))
        if (heartbeat.type_of_message == REQUEST_APPEND_ENTRIES && heartbeat.round > 0)
            newest = heartbeat;
    cr_assert_gt(newest.round, 0, "a round of heartbeats has begun");
    struct message answer =
        stage_acknowledgement(sim, peer, CHANNEL_URGENT, stage_server(sim)->peers[peer - 1].progress.match_index);
    answer.round = newest.round;
    sim_deliver(sim, 1, &answer);
}

/* ---- What a query sees ---- */

Test(reads, see_what_was_committed_when_they_came)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "add 5");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    stage_ask_command(sim, 2, "add 1");
    stage_ask_query(sim, 3, "get", false);
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 5", "the second command is not committed");
    stage_close(sim);
}

Test(reads, see_the_commands_before_them)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "add 5");
    stage_ask_query(sim, 2, "get", true);
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    cr_assert_str_eq(stage_reply(sim), "2 READ 0 5");
    stage_close(sim);
}

Test(reads, do_not_wait_for_others_that_are_behind_a_command)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "add 5");
    stage_ask_query(sim, 2, "get", true);
    stage_ask_query(sim, 3, "get", false);
    answer_round(sim, 2);
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 0");
    stage_close(sim);
}

Test(reads, wait_until_a_new_leader_has_applied_an_entry_of_its_term)
{
    struct sim *sim = stage_open_with_log(3, 3, 1);
    stage_meet_all(sim);
    stage_elect(sim);
    sim_forget_sent(sim, 1);
    stage_server(sim)->cluster_uuid.bytes[0] = 1; /* the node knows that the cluster is born */
    sim_run_us(sim, 1 * US);
    stage_ask_over(sim, VIEW_HERE, LETTER_READ, 1, "get");
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 2, 4);
    cr_assert_eq(stage_server(sim)->commit_index, 4);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    stage_close(sim);
}

/* ---- Rounds of heartbeats ---- */

Test(reads, are_answered_when_a_majority_has_answered_a_later_round)
{
    struct sim *sim = open_leader();
    stage_ask_query(sim, 1, "get", false);
    cr_assert_str_eq(stage_reply(sim), "");
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    cr_assert_str_eq(stage_reply(sim), "", "there is one answer");
    stage_close(sim);
}

Test(reads, are_not_confirmed_by_an_earlier_round)
{
    struct sim *sim = open_leader();
    sim_run_us(sim, 60 * US); /* an ordinary round has left */
    struct message earlier = stage_expect(sim, 2, REQUEST_APPEND_ENTRIES);
    stage_ask_query(sim, 1, "get", false);
    struct message answer = stage_acknowledgement(sim, 2, CHANNEL_URGENT, 1);
    answer.round = earlier.round;
    sim_deliver(sim, 1, &answer);
    cr_assert_str_eq(stage_reply(sim), "");
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    stage_close(sim);
}

Test(reads, begin_a_round_at_once_however_recent_the_last_one_is)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= 5; number++) {
        stage_ask_query(sim, number, "get", false);
        answer_round(sim, 3);
        cr_assert_str_neq(stage_reply(sim), "");
    }
    stage_close(sim);
}

Test(reads, share_the_next_round_if_they_come_during_one)
{
    struct sim *sim = open_leader();
    stage_ask_query(sim, 1, "get", false);
    uint64_t round = stage_server(sim)->heartbeats.round;
    stage_ask_query(sim, 2, "get", false);
    stage_ask_query(sim, 3, "get", false);
    cr_assert_eq(stage_server(sim)->heartbeats.round, round);
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    cr_assert_str_eq(stage_reply(sim), "", "the others came after the round had begun");
    cr_assert_eq(stage_server(sim)->heartbeats.round, round + 1);
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "2 READ 0 0");
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 0");
    stage_close(sim);
}

Test(reads, are_confirmed_by_a_later_round_if_the_first_was_lost)
{
    struct sim *sim = open_leader();
    stage_ask_query(sim, 1, "get", false);
    sim_forget_sent(sim, 1);
    sim_run_us(sim, 60 * US);
    answer_round(sim, 3);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    stage_close(sim);
}

/* Member 3 has answered several rounds too late, and query 9 waits for a new one. */
static struct sim *open_with_resting_follower(void)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= REPLICATION_LATE_ANSWERS; number++) {
        stage_ask_query(sim, number, "get", false);
        answer_round(sim, 2);
        answer_round(sim, 3);
        cr_assert_str_neq(stage_reply(sim), "");
    }
    stage_ask_query(sim, 9, "get", false);
    return sim;
}

Test(reads, spare_a_follower_whose_answers_keep_coming_too_late)
{
    struct sim *sim = open_with_resting_follower();
    struct message heartbeat;
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "9 READ 0 0");
    cr_assert_not(sim_sent(sim, 1, 3, &heartbeat));
    sim_run_us(sim, stage_server(sim)->settings.heartbeat_us);
    cr_assert(sim_sent(sim, 1, 3, &heartbeat), "it still gets the regular heartbeats");
    stage_close(sim);
}

Test(reads, soon_ask_a_resting_follower_if_the_others_are_silent)
{
    struct sim *sim = open_with_resting_follower();
    sim_run_us(sim, REPLICATION_REST_US);
    answer_round(sim, 3);
    cr_assert_str_eq(stage_reply(sim), "9 READ 0 0");
    stage_ask_query(sim, 10, "get", false);
    answer_round(sim, 3);
    cr_assert_str_eq(stage_reply(sim), "10 READ 0 0");
    stage_close(sim);
}

Test(reads, need_no_other_member_in_a_cluster_of_one)
{
    struct sim *sim = stage_open(1);
    cr_assert(sim_run_until_leader(sim, 1000 * US));
    sim_run_us(sim, 10 * US);
    stage_ask_query(sim, 1, "get", false);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    stage_close(sim);
}

/* ---- Handing over to the applier ---- */

static bool answer_ok(void *context, const struct mailraft_entry *const *entries, size_t count,
                      struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    for (size_t i = 0; i < count; i++)
        if (entries[i]->reply != NULL)
            mailraft_buffer_put(entries[i]->reply, "ok", 2);
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE};
    return true;
}

static void answer_seen(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us;
    mailraft_buffer_put(reply, "seen", 4);
}

static void ask_large_commands(struct sim *sim, uint64_t first, uint64_t last)
{
    static char large[4000];
    memset(large, 'x', sizeof large - 1);
    for (uint64_t number = first; number <= last; number++)
        stage_ask_command(sim, number, large);
}

Test(reads, are_answered_behind_entries_that_are_read_from_disk)
{
    static struct node_settings settings;
    static struct mailraft_machine machine;
    machine = stage_plain_machine;
    machine.apply = answer_ok;
    machine.read = answer_seen;
    sim_configure(&settings, 1, 3);
    settings.machine = &machine;
    settings.log_cache_bytes = 8 * 1024;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    sim_forget_sent(sim, 1);
    ask_large_commands(sim, 2, 4);
    stage_ask_query(sim, 100, "get", true);
    answer_round(sim, 2);
    ask_large_commands(sim, 5, 20);
    sim_run_us(sim, 5 * US);
    cr_assert_not(raft_log_has(&stage_server(sim)->raft_log, 4), "entry 4 has left memory");
    stage_acknowledge(sim, 2, 1, 4);
    sim_run_us(sim, 5 * US);
    for (int i = 0; i < 3; i++)
        cr_assert_str_neq(stage_reply(sim), "");
    cr_assert_str_eq(stage_reply(sim), "100 READ 0 seen");
    stage_close(sim);
}

/* ---- The end of leadership ---- */

Test(reads, are_refused_when_leadership_ends)
{
    struct sim *sim = open_leader();
    stage_ask_query(sim, 1, "get", false);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 2);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    stage_close(sim);
}

Test(reads, are_refused_over_another_route)
{
    struct sim *sim = open_leader();
    uint64_t view = stage_server(sim)->routing.view;
    stage_ask_over(sim, view - 1, LETTER_READ, 1, "get");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    stage_ask_over(sim, view + 1, LETTER_PROPOSE, 2, "add 1");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=-1");
    stage_ask_over(sim, VIEW_HERE, LETTER_READ, 3, "get");
    answer_round(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 0");
    stage_close(sim);
}
