/* Figure 2, "Rules for Servers", Leaders; the check of the quorum: dissertation, section 6.2. */
#include "base/clock.h"
#include "counter.h"
#include "unit/lib/played_peers.h"

/* ---- Begin ---- */

Test(leader, tells_all_others_at_once_that_it_leads)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_candidate(sim);
    peer_grants(sim, 2, RESPONSE_VOTE);
    for (raft_id peer = 2; peer <= 3; peer++) {
        struct message first = stage_expect(sim, peer, REQUEST_APPEND_ENTRIES);
        cr_assert_eq(first.curr_term, 1);
        cr_assert_eq(first.entry_count, 1, "first the entry that begins its term ...");
        struct message heartbeat = stage_expect(sim, peer, REQUEST_APPEND_ENTRIES);
        cr_assert_eq(heartbeat.entry_count, 0, "... and then a heartbeat");
        cr_assert_eq(heartbeat.round, 1);
    }
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(leader, goes_on_with_the_time_that_it_heard_as_a_follower)
{
    struct sim *sim = stage_open(3);
    struct message heartbeat = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    heartbeat.time_us = 4000000000000000; /* far from our own wall clock */
    sim_deliver(sim, 1, &heartbeat);
    stage_elect(sim);
    cr_assert_geq(raft_log_at(&stage_server(sim)->raft_log, 1)->time_us, 4000000000000000);
    cr_assert_lt(raft_log_at(&stage_server(sim)->raft_log, 1)->time_us, 4000000000000000 + 1000 * US);
    stage_close(sim);
}

/* ---- Mail ---- */

Test(leader, believes_no_second_leader_in_its_term)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_not(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).entries_appended);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    cr_assert(sim_log_has(sim, 1, "Two leaders in term 1: we and 2"));
    stage_close(sim);
}

Test(leader, refuses_its_vote_to_a_candidate_of_its_term)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    struct message request = stage_request_vote(sim, 3, 1);
    sim_deliver(sim, 1, &request);
    struct message answer = stage_expect(sim, 3, RESPONSE_VOTE);
    cr_assert_not(answer.vote_granted);
    cr_assert_eq(answer.curr_term, 1);
    cr_assert_eq(answer.refusal, REFUSAL_VOTED);
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    stage_close(sim);
}

/* ---- The quorum ---- */

Test(leader, steps_down_when_no_majority_has_answered_for_the_maximum_timeout)
{
    struct sim *sim = stage_open(5);
    stage_leader(sim);
    for (uint64_t round = 1; round <= 20; round++) { /* with itself that is two of five */
        peer_answers_round(sim, 2, round);
        sim_run_us(sim, 50 * US);
    }
    cr_assert_neq(stage_server(sim)->role, LEADER);
    cr_assert(sim_log_has(sim, 1, "STATE: LEADER -> FOLLOWER cause=\"no majority answered for 300"));
    stage_close(sim);
}

Test(leader, steps_down_when_too_few_members_count)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_comes_back_empty(sim, 2, false);
    peer_comes_back_empty(sim, 3, false);
    sim_run_us(sim, 20 * US);
    cr_assert_neq(stage_server(sim)->role, LEADER);
    cr_assert(sim_log_has(sim, 1, "cause=\"fewer members than a majority have the folder that the cluster knows\""));
    stage_close(sim);
}

Test(leader, reads_waiting_answers_before_it_steps_down)
{
    struct sim *sim = stage_open(5);
    stage_leader(sim);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 0); /* so that the connections are open */
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 3, 0);
    sim_run_us(sim, 50 * US); /* round 2 */
    sim_pause(sim, 1);
    sim_run_us(sim, 255 * US); /* more than the maximum timeout after it began to lead */
    for (raft_id peer = 2; peer <= 3; peer++) {
        struct message answer = stage_acknowledgement(sim, peer, CHANNEL_URGENT, 1);
        answer.round = 2;
        sim_put(sim, 1, &answer);
    }
    sim_resume(sim, 1);
    sim_run_us(sim, 30 * US);
    cr_assert_eq(stage_server(sim)->role, LEADER, "with both answers it has a majority of five");
    stage_close(sim);
}

/* ---- The disk ---- */

/* All peers answer the newest round of heartbeats. */
static void answer_all(struct sim *sim)
{
    for (raft_id peer = 2; peer <= stage_server(sim)->settings.members.count; peer++)
        peer_answers_round(sim, peer, stage_server(sim)->heartbeats.round);
}

Test(leader, steps_down_when_its_disk_hangs)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_disk_hang(sim, 1, true);
    stage_propose_line(sim, 1, "add 1");
    for (int i = 0; i < 300; i++) { /* it stays while no follower reports that it could do better */
        sim_run_us(sim, 50 * US);
        answer_all(sim);
        stage_propose_line(sim, 1, "add 1"); /* more entries do not extend the disk's time */
    }
    cr_assert_eq(stage_server(sim)->role, LEADER);
    for (int i = 0; i < 19 && stage_server(sim)->role == LEADER; i++) {
        answer_all(sim);
        stage_report_winner(sim, 2);
        sim_run_us(sim, 50 * US);
    }
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert(sim_log_has(sim, 1, "STATE: LEADER -> FOLLOWER cause=\"the disk has not answered for 15"));
    stage_close(sim);
}

Test(leader, steps_down_at_once_if_the_followers_have_working_disks_but_none_is_ready)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_disk_hang(sim, 1, true);
    stage_propose_line(sim, 1, "add 1");
    for (int i = 0; i < 23 && stage_server(sim)->role == LEADER; i++) {
        sim_run_us(sim, 50 * US);
        for (raft_id peer = 2; peer <= 3; peer++) {
            struct message answer =
                stage_acknowledgement(sim, peer, CHANNEL_URGENT, raft_log_last_index(&stage_server(sim)->raft_log));
            answer.round = stage_server(sim)->heartbeats.round;
            answer.loading = true;
            sim_deliver(sim, 1, &answer);
        }
        stage_report_winner(sim, 2);
    }
    cr_assert(sim_log_has(sim, 1, "STATE: LEADER -> FOLLOWER cause=\"the disk has not answered for 10"));
    cr_assert_not(sim_log_has(sim, 1, "Handing over"));
    stage_close(sim);
}

Test(leader, answers_as_uncertain_when_its_disk_hangs)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_disk_hang(sim, 1, true);
    stage_propose_line(sim, 7, "add 1");
    for (int i = 0; i < 40 && stage_server(sim)->role == LEADER; i++) {
        cr_assert_str_eq(stage_reply(sim), "");
        answer_all(sim);
        stage_report_winner(sim, 2);
        sim_run_us(sim, 50 * US);
    }
    cr_assert_str_eq(stage_reply(sim), "7 UNCERTAIN 2", "the client is answered although the node never stands again");
    stage_close(sim);
}

Test(leader, leads_on_if_its_disk_is_only_slow)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    for (int i = 0; i < 4; i++) {
        sim_disk_hang(sim, 1, true);
        stage_propose_line(sim, 1, "add 1");
        for (int j = 0; j < 15; j++) {
            sim_run_us(sim, 50 * US);
            answer_all(sim);
        }
        sim_disk_hang(sim, 1, false);
        sim_settle(sim);
    }
    cr_assert_eq(stage_server(sim)->role, LEADER);
    stage_close(sim);
}

/* Hangs for 12 seconds. */
static void hang(void)
{
    int64_t now_us;
    struct pile *empty = pile_new();
    cr_assert_null(pile_take(empty, LANE_INNER, clock_now_us() + 12000 * US, &now_us));
    pile_free(empty);
}

static bool apply_slowly(void *context, const struct mailraft_entry *const *entries, size_t count,
                         struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    if (entries[count - 1]->command != NULL)
        hang();
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE};
    return true;
}

static void read_slowly(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us, (void)reply;
    hang();
}

static struct sim *open_slow(void)
{
    static struct node_settings settings;
    static struct counter counter;
    static struct mailraft_machine machine;
    counter_init(&counter);
    machine = counter_machine(&counter);
    machine.apply = apply_slowly;
    machine.read = read_slowly;
    sim_configure(&settings, 1, 3);
    settings.machine = &machine;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    return sim;
}

static void assert_steps_down(struct sim *sim)
{
    for (int i = 0; i < 199; i++) {
        sim_run_us(sim, 50 * US);
        answer_all(sim);
    }
    cr_assert_eq(stage_server(sim)->role, LEADER);
    sim_run_us(sim, 200 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert(sim_log_has(sim, 1, "cause=\"the state machine has not answered for 10"));
    sim_run_us(sim, 1000 * US);
    cr_assert(sim_log_has(sim, 1, "Not standing cause=\"the state machine has not answered for "));
    sim_run_us(sim, 2000 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE, "the call has ended");
    stage_close(sim);
}

Test(leader, steps_down_when_its_state_machine_hangs_in_a_command)
{
    struct sim *sim = open_slow();
    stage_propose_line(sim, 1, "add 1");
    stage_acknowledge(sim, 2, 1, 2);
    assert_steps_down(sim);
}

Test(leader, steps_down_when_its_state_machine_hangs_in_a_query)
{
    struct sim *sim = open_slow();
    stage_ask_query(sim, 1, "get", false);
    assert_steps_down(sim);
}

/* ---- Time ---- */

static raft_index last_index(struct sim *sim)
{
    return raft_log_last_index(&stage_server(sim)->raft_log);
}

Test(leader, proposes_a_time_entry_when_the_machine_wants_one)
{
    struct sim *sim = stage_open(1);
    sim_run_us(sim, 301 * US);
    stage_propose_line(sim, 1, "add 5");
    stage_propose_line(sim, 2, "expire 1000");
    cr_assert_eq(stage_counter.value, 5);
    raft_index last = last_index(sim);
    sim_run_us(sim, 990 * US);
    cr_assert_eq(last_index(sim), last);
    sim_run_us(sim, 20 * US);
    cr_assert_eq(last_index(sim), last + 1);
    cr_assert_eq(raft_log_at(&stage_server(sim)->raft_log, last + 1)->kind, ENTRY_TIME);
    cr_assert_eq(stage_counter.value, 0);
    sim_run_us(sim, 5000 * US);
    cr_assert_eq(last_index(sim), last + 1, "one entry is enough");
    stage_close(sim);
}

/* Otherwise the time would stand still, and a restart would give the counter more time. */
Test(leader, tells_the_time_once_a_second_while_something_waits_for_it)
{
    struct sim *sim = stage_open(1);
    sim_run_us(sim, 301 * US);
    stage_propose_line(sim, 1, "add 5");
    raft_index last = last_index(sim);
    sim_run_us(sim, 5000 * US);
    cr_assert_eq(last_index(sim), last, "nothing waits");
    stage_propose_line(sim, 2, "expire 3500");
    last = last_index(sim);
    sim_run_us(sim, 3450 * US);
    cr_assert_eq(last_index(sim), last + 3);
    cr_assert_eq(stage_counter.value, 5);
    sim_run_us(sim, 5000 * US);
    cr_assert_eq(last_index(sim), last + 4);
    cr_assert_eq(stage_counter.value, 0);
    stage_close(sim);
}

/* Applies nothing, and always has work left for the next entry. */
static bool apply_a_portion(void *context, const struct mailraft_entry *const *entries, size_t count,
                            struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    *standing = (struct mailraft_standing){.deadline_us = entries[count - 1]->time_us};
    return true;
}

Test(leader, logs_a_time_entry_every_10_ms_while_the_machine_has_work_left)
{
    static struct node_settings settings;
    static struct mailraft_machine machine;
    machine = stage_plain_machine;
    machine.apply = apply_a_portion;
    sim_configure(&settings, 1, 1);
    settings.machine = &machine;
    struct sim *sim = stage_open_with(&settings);
    sim_run_us(sim, 301 * US);
    raft_index last = last_index(sim);
    sim_run_us(sim, 1000 * US);
    cr_assert(last_index(sim) > last + 50 && last_index(sim) <= last + 100, "%d", (int)(last_index(sim) - last));
    stage_close(sim);
}

Test(leader, sends_the_clusters_time_with_each_message_and_entry)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_run_us(sim, 51 * US);
    int64_t sent_us = stage_expect(sim, 2, REQUEST_APPEND_ENTRIES).time_us;
    cr_assert_gt(sent_us, 0);
    sim_run_us(sim, 10 * US);
    stage_propose_line(sim, 1, "add 1");
    int64_t entry_us = raft_log_at(&stage_server(sim)->raft_log, 2)->time_us;
    cr_assert(entry_us >= sent_us + 10 * US && entry_us < sent_us + 60 * US);
    stage_close(sim);
}
