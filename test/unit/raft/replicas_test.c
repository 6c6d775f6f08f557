#include "raft/requests/replicas.h"

#include "unit/lib/played_peers.h"

static struct sim *open_leader(void)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    return sim;
}

Test(replicas, are_the_other_members_that_have_the_entry)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_ask_count(sim, 2, 2, 0);
    cr_assert_str_eq(stage_reply(sim), "2 COUNTED 0");
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    stage_ask_count(sim, 3, 2, 0);
    cr_assert_str_eq(stage_reply(sim), "3 COUNTED 1");
    stage_close(sim);
}

Test(replicas, are_not_members_that_do_not_answer)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_acknowledge(sim, 2, 1, 2);
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    for (int i = 0; i < 7; i++) { /* 350 ms, and the longest election timeout is 300 */
        sim_run_us(sim, 50 * US);
        peer_answers_round(sim, 2, stage_server(sim)->heartbeats.round);
    }
    stage_ask_count(sim, 2, 2, 0);
    cr_assert_str_eq(stage_reply(sim), "2 COUNTED 1");
    stage_close(sim);
}

Test(replicas, a_question_waits_until_enough_have_the_entry)
{
    struct sim *sim = open_leader();
    stage_propose_line(sim, 1, "add 5");
    stage_ask_count(sim, 2, 2, 2);
    stage_ask_count(sim, 3, 2, 1);
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "3 COUNTED 1");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 5");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "2 COUNTED 2");
    stage_close(sim);
}

Test(replicas, a_question_waits_only_for_a_moment_and_not_beyond_the_lead)
{
    struct sim *sim = open_leader();
    stage_ask_count(sim, 1, 9, 1);
    sim_run_us(sim, REPLICAS_HOLD_US - 1000);
    stage_ask_count(sim, 2, 9, 1);
    cr_assert_str_eq(stage_reply(sim), "");
    sim_run_us(sim, 2000);
    cr_assert_str_eq(stage_reply(sim), "1 COUNTED 0");
    cr_assert_str_eq(stage_reply(sim), "");
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    sim_deliver(sim, 1, &message);
    cr_assert_str_eq(stage_reply(sim), "2 COUNTED 0");
    stage_close(sim);
}
