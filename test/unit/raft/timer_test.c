/* The election timeout, and the early end of it that a closed connection brings (the hint, timer.h). */
#include "unit/lib/stage.h"

static int64_t wait_us(struct sim *sim)
{
    return stage_server(sim)->election_deadline_us - stage_server(sim)->now_us;
}

/* Member 2, the leader of term 1, sends a heartbeat over its connection of this number. */
static void hear_leader(struct sim *sim, uint64_t connection)
{
    struct message heartbeat = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    struct link link = {.peer = 2, .channel = CHANNEL_URGENT, .incarnation = 77, .connection = connection};
    heartbeat.round_trip_max_us = 500;
    sim_put_over(sim, 1, &heartbeat, &link);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->leader_id, 2);
}

/* A follower of member 2, which has opened connection 1. */
static struct sim *follower_with(bool fast_failover)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.fast_failover = fast_failover;
    struct sim *sim = stage_open_with(&settings);
    sim_connect_peer(sim, 1, 2, 77, 1);
    hear_leader(sim, 1);
    sim_forget_sent(sim, 1);
    return sim;
}

/* Opens a cluster of five, whose members have all opened connection 1. Node 1 follows. */
static struct sim *follower_of_five(void)
{
    struct sim *sim = stage_open(5);
    for (raft_id peer = 2; peer <= 5; peer++)
        sim_connect_peer(sim, 1, peer, 77, 1);
    hear_leader(sim, 1);
    return sim;
}

/* ---- Ordinary timeouts ---- */

static struct sim *open_with_long_timeouts(enum birth birth)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.birth = birth;
    settings.election_timeout_min_us = 10000 * US;
    settings.election_timeout_max_us = 11000 * US;
    return stage_open_with(&settings);
}

Test(timer, a_new_node_waits_briefly_but_gives_its_round_the_whole_timeout)
{
    struct sim *sim = open_with_long_timeouts(BIRTH_ALL);
    cr_assert_lt(wait_us(sim), 300 * US);
    stage_meet_all(sim);
    sim_run_us(sim, 300 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    cr_assert_gt(wait_us(sim), 9000 * US);
    hear_leader(sim, 1);
    cr_assert_geq(wait_us(sim), 10000 * US);
    stage_close(sim);
}

Test(timer, a_new_node_waits_the_whole_timeout_if_a_majority_may_found_the_cluster)
{
    struct sim *sim = open_with_long_timeouts(BIRTH_MAJORITY);
    cr_assert_gt(wait_us(sim), 9000 * US);
    stage_close(sim);
}

Test(timer, draws_every_timeout_between_its_bounds)
{
    struct sim *sim = stage_open(3);
    int64_t least_us = INT64_MAX, most_us = 0;
    for (int i = 0; i < 200; i++) {
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
        int64_t drawn_us = wait_us(sim);
        cr_assert(drawn_us >= 150 * US && drawn_us < 300 * US);
        least_us = drawn_us < least_us ? drawn_us : least_us;
        most_us = drawn_us > most_us ? drawn_us : most_us;
    }
    cr_assert_lt(least_us, 170 * US, "with this seed the timeouts come close to both bounds");
    cr_assert_gt(most_us, 280 * US);
    stage_close(sim);
}

/* The nodes are cut off from each other. All of them stand within the longest timeout, and none stands twice, because
 * that takes at least two of the shortest. */
Test(timer, draws_another_timeout_for_each_node_and_each_attempt)
{
    struct sim *sim = sim_new(3);
    sim_add_cluster(sim, 5);
    sim_settle(sim);
    int64_t waits_us[10], longest_us = 0;
    for (raft_id id = 1; id <= 5; id++) {
        struct server *server = sim_server(sim, id);
        sim_isolate(sim, id);
        waits_us[id - 1] = server->election_deadline_us - server->now_us;
        longest_us = waits_us[id - 1] > longest_us ? waits_us[id - 1] : longest_us;
    }
    cr_assert_leq(longest_us, 300 * US);
    sim_run_us(sim, longest_us);
    for (raft_id id = 1; id <= 5; id++) {
        struct server *server = sim_server(sim, id);
        cr_assert_eq(server->role, CANDIDATE);
        waits_us[5 + id - 1] = server->election_deadline_us - server->now_us;
    }
    for (int one = 0; one < 10; one++)
        for (int other = 0; other < one; other++)
            cr_assert_neq(waits_us[one], waits_us[other]);
    sim_free(sim);
}

/* ---- A closed connection ---- */

Test(timer, ends_early_if_the_leader_closes_its_connection)
{
    struct sim *sim = follower_with(true);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    cr_assert(sim_log_has(sim, 1, "Leader 2 closed its connection wait_ms="));
    cr_assert_leq(wait_us(sim), 4 * US, "four steps of an election, of 1 ms each");
    sim_run_us(sim, 4 * US);
    cr_assert(sim_log_has(sim, 1, "Pre-vote! STATE: FOLLOWER -> CANDIDATE cause=\"leader 2 closed its connection\""));
    cr_assert_eq(stage_expect(sim, 3, REQUEST_PRE_VOTE).curr_term, 2);
    stage_close(sim);
}

Test(timer, bounds_the_early_wait_by_the_minimum_timeout)
{
    struct sim *sim = follower_with(true);
    stage_server(sim)->saving.sync_us = 3600 * 1000 * (int64_t)US; /* the last sync took an hour */
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    cr_assert_eq(stage_server(sim)->hint.span_us, 150 * US);
    stage_close(sim);
}

Test(timer, goes_on_if_the_closed_connection_is_not_the_leaders_present_one)
{
    struct sim *sim = follower_with(true);
    sim_connect_peer(sim, 1, 2, 77, 2);
    sim_connect_peer(sim, 1, 3, 55, 1);
    sim_disconnect_peer(sim, 1, 2, 77, 1); /* number 2 has replaced it */
    sim_disconnect_peer(sim, 1, 2, 66, 9); /* of an earlier process of the leader */
    sim_disconnect_peer(sim, 1, 3, 55, 1); /* 3 does not lead */
    cr_assert_eq(stage_server(sim)->hint.span_us, 0);
    cr_assert_not(stage_server(sim)->hint.leader_silent);
    cr_assert_gt(wait_us(sim), 100 * US);
    sim_disconnect_peer(sim, 1, 2, 77, 2);
    cr_assert(stage_server(sim)->hint.leader_silent);
    stage_close(sim);
}

Test(timer, goes_on_without_fast_failover)
{
    struct sim *sim = follower_with(false);
    int64_t deadline_us = stage_server(sim)->election_deadline_us;
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    cr_assert_eq(stage_server(sim)->election_deadline_us, deadline_us);
    cr_assert_not(stage_server(sim)->hint.leader_silent);
    stage_close(sim);
}

Test(timer, starts_again_if_the_leader_speaks_after_all)
{
    struct sim *sim = follower_with(true);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_connect_peer(sim, 1, 2, 77, 2);
    cr_assert(stage_server(sim)->hint.leader_silent, "a new connection alone does not prove that the leader lives");
    hear_leader(sim, 2);
    cr_assert_not(stage_server(sim)->hint.leader_silent);
    cr_assert_geq(wait_us(sim), 150 * US);
    sim_run_us(sim, 100 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

/* ---- Lost rounds ---- */

Test(timer, doubles_the_early_wait_with_each_lost_round)
{
    struct sim *sim = follower_with(true);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    int64_t spans_us[] = {4 * US, 8 * US, 16 * US, 32 * US, 64 * US, 128 * US, 0};
    for (size_t i = 0; i < sizeof spans_us / sizeof *spans_us; i++) {
        cr_assert_eq(stage_server(sim)->hint.span_us, spans_us[i]);
        int failed = stage_server(sim)->campaign.rounds_failed;
        for (int ms = 0; ms < 600 && stage_server(sim)->campaign.rounds_failed == failed; ms++)
            sim_run_us(sim, US);
    }
    cr_assert_geq(wait_us(sim), 140 * US);
    stage_close(sim);
}

static void refuse_pre_vote(struct sim *sim, raft_id from, enum refusal refusal)
{
    struct message answer = stage_vote(sim, RESPONSE_PRE_VOTE, from, 1, false);
    answer.refusal = refusal;
    answer.refusal_detail = 9;
    sim_deliver(sim, 1, &answer);
}

Test(timer, ends_a_round_early_that_cannot_be_won_any_more)
{
    struct sim *sim = follower_of_five();
    stage_server(sim)->saving.sync_us = 20 * US;
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_run_us(sim, wait_us(sim));
    int64_t before_us = stage_server(sim)->election_deadline_us;
    refuse_pre_vote(sim, 3, REFUSAL_LOG_BEHIND);
    cr_assert_eq(stage_server(sim)->election_deadline_us, before_us, "with 4 and 5 it would still be a majority");
    refuse_pre_vote(sim, 4, REFUSAL_LOG_BEHIND);
    cr_assert_neq(stage_server(sim)->election_deadline_us, before_us, "it does not wait for the dead leader's answer");
    cr_assert_leq(wait_us(sim), 2 * stage_server(sim)->hint.span_us);
    before_us = stage_server(sim)->election_deadline_us;
    refuse_pre_vote(sim, 5, REFUSAL_LOG_BEHIND);
    cr_assert_eq(stage_server(sim)->election_deadline_us, before_us, "the round was lost already");
    sim_run_us(sim, wait_us(sim));
    cr_assert(sim_log_has(sim, 1, "Pre-vote! cause=\"round lost, pre-votes granted 1/5\" term_wanted=2"));
    stage_close(sim);
}

/* ---- Other candidates ---- */

Test(timer, gives_another_candidate_time_to_win_after_a_pre_vote)
{
    struct sim *sim = follower_with(true);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    cr_assert(stage_expect(sim, 3, RESPONSE_PRE_VOTE).vote_granted);
    cr_assert(wait_us(sim) >= 4 * US && wait_us(sim) < 8 * US, "between one span and two");
    stage_close(sim);
}

Test(timer, keeps_its_deadline_after_an_ordinary_pre_vote)
{
    struct sim *sim = stage_open(3);
    int64_t deadline_us = stage_server(sim)->election_deadline_us;
    sim_run_us(sim, 50 * US);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    cr_assert(stage_expect(sim, 3, RESPONSE_PRE_VOTE).vote_granted);
    cr_assert_eq(stage_server(sim)->election_deadline_us, deadline_us);
    stage_close(sim);
}

/* ---- False alarms ---- */

Test(timer, starts_a_whole_timeout_after_a_false_alarm)
{
    struct sim *sim = follower_with(true);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_run_us(sim, 4 * US);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    sim_forget_sent(sim, 1);
    refuse_pre_vote(sim, 3, REFUSAL_LEADER_LIVES);
    cr_assert_geq(wait_us(sim), 150 * US, "the next wait is an ordinary timeout");
    sim_run_us(sim, 100 * US);
    stage_expect_silence(sim);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    cr_assert(stage_expect(sim, 3, RESPONSE_PRE_VOTE).vote_granted,
              "the leader may be dead after all, if 3 has learned of it later than we did");
    stage_close(sim);
}

Test(timer, takes_up_the_hint_again_if_a_member_with_an_older_log_has_lost_the_leader_too)
{
    struct sim *sim = stage_open_with_log(3, 2, 1);
    sim_connect_peer(sim, 1, 2, 77, 1);
    hear_leader(sim, 1);
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_run_us(sim, 4 * US);
    refuse_pre_vote(sim, 3, REFUSAL_LEADER_LIVES);
    cr_assert_geq(wait_us(sim), 150 * US);
    sim_forget_sent(sim, 1);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 2);
    cr_assert_eq(stage_expect(sim, 3, RESPONSE_PRE_VOTE).refusal, REFUSAL_LOG_BEHIND);
    sim_run_us(sim, 4 * US);
    stage_expect(sim, 3, REQUEST_PRE_VOTE);
    stage_close(sim);
}

Test(timer, believes_the_leader_at_once_and_others_only_if_the_round_is_lost)
{
    struct sim *sim = follower_of_five();
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_run_us(sim, 4 * US);
    refuse_pre_vote(sim, 3, REFUSAL_LEADING); /* 3 says that it leads */
    cr_assert_eq(stage_server(sim)->hint.span_us, 0);
    stage_close(sim);

    sim = follower_of_five();
    sim_disconnect_peer(sim, 1, 2, 77, 1);
    sim_run_us(sim, 4 * US);
    refuse_pre_vote(sim, 3, REFUSAL_LEADER_LIVES);
    cr_assert_gt(stage_server(sim)->hint.span_us, 0, "with 4 and 5 it would still be a majority");
    refuse_pre_vote(sim, 4, REFUSAL_LEADER_LIVES);
    cr_assert_eq(stage_server(sim)->hint.span_us, 0);
    stage_close(sim);
}
