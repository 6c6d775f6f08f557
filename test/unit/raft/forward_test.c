#include "raft/requests/forward.h"

#include "base/memory.h"
#include "unit/lib/forwarding.h"

Test(forward, sends_requests_to_the_leader_and_returns_the_answers)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    cr_assert_str_eq(forwarded_to(sim, 2), "T1 tagged add 1");
    cr_assert_str_eq(stage_reply(sim), "");
    answer(sim, 2, 1, numbers[0], OUTCOME_APPLIED, 7, "5");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 7 5");
    stage_ask_query(sim, 2, "get", false);
    stage_ask_query(sim, 3, "get", true);
    cr_assert_str_eq(forwarded_to(sim, 2), "T1 query get");
    uint64_t first = numbers[0];
    cr_assert_str_eq(forwarded_to(sim, 2), "T1 query behind get");
    answer(sim, 2, 1, numbers[0], OUTCOME_READ, 0, "6");
    answer(sim, 2, 1, first, OUTCOME_READ, 0, "5");
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 6");
    cr_assert_str_eq(stage_reply(sim), "2 READ 0 5");
    cr_assert_eq(stage_server(sim)->forwarding.bytes, 0);
    stage_close(sim);
}

Test(forward, refuses_a_request_that_names_no_route)
{
    struct sim *sim = open_follower();
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=2");
    cr_assert_str_eq(forwarded_to(sim, 2), "");
    stage_close(sim);
}

Test(forward, refuses_a_request_over_an_earlier_route)
{
    struct sim *sim = open_follower();
    uint64_t view = stage_server(sim)->routing.view;
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    cr_assert_gt(stage_server(sim)->routing.view, view);
    stage_ask_over(sim, view, LETTER_PROPOSE, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=3");
    cr_assert_str_eq(forwarded_to(sim, 3), "");
    stage_close(sim);
}

Test(forward, refuses_a_request_that_no_entry_can_hold)
{
    struct sim *sim = open_follower();
    size_t most = stage_server(sim)->settings.entry_bytes_max - ENTRY_HEAD_BYTES;
    char *large = memory_new(most + 2);
    memset(large, 'x', most + 1);
    stage_ask_command(sim, 1, large);
    cr_assert_str_eq(stage_reply(sim), "1 TOO_LARGE 0");
    cr_assert_eq(stage_server(sim)->forwarding.bytes, 0);
    large[most] = '\0';
    stage_ask_command(sim, 2, large);
    cr_assert_str_eq(stage_reply(sim), "");
    cr_assert_gt(stage_server(sim)->forwarding.bytes, most);
    memory_free(large);
    stage_close(sim);
}

Test(forward, never_uses_a_number_twice)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    forwarded_to(sim, 2);
    uint64_t first = numbers[0];
    answer(sim, 2, 1, first, OUTCOME_APPLIED, 7, "5");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 7 5");
    stage_ask_command(sim, 2, "add 1");
    forwarded_to(sim, 2);
    answer(sim, 2, 1, first, OUTCOME_APPLIED, 7, "5");
    cr_assert_str_eq(stage_reply(sim), "", "the first request has been answered already");
    answer(sim, 2, 1, numbers[0], OUTCOME_APPLIED, 8, "6");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 8 6");
    stage_close(sim);
}

Test(forward, bounds_the_requests_that_are_on_their_way)
{
    struct sim *sim = open_follower();
    static char large[1024 * 1024];
    memset(large, 'x', sizeof large - 1);
    stage_server(sim)->settings.entry_bytes_max = 2 * sizeof large;
    for (uint64_t number = 1; number <= 8; number++)
        stage_ask_once(sim, number, large);
    cr_assert_gt(stage_server(sim)->forwarding.bytes, FORWARD_WINDOW_BYTES);
    cr_assert_lt(stage_server(sim)->forwarding.bytes, FORWARD_WINDOW_BYTES + 2 * sizeof large);
    sim_lose_peer(sim, 1, 2, CHANNEL_CLIENTS);
    for (uint64_t number = 1; number <= 8; number++)
        cr_assert_str_neq(stage_reply(sim), "");
    cr_assert_eq(stage_server(sim)->forwarding.bytes, 0);
    stage_close(sim);
}

Test(forward, takes_one_answer_and_only_from_the_member_that_was_asked)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    forwarded_to(sim, 2);
    answer(sim, 3, 1, numbers[0], OUTCOME_APPLIED, 7, "9");
    cr_assert_str_eq(stage_reply(sim), "", "3 does not lead");
    answer(sim, 2, 1, numbers[0] + 1, OUTCOME_APPLIED, 7, "9");
    answer(sim, 2, 1, numbers[0] ^ 1ULL << 32, OUTCOME_APPLIED, 7, "9");
    answer(sim, 2, 1, UINT64_MAX, OUTCOME_APPLIED, 7, "9");
    cr_assert_str_eq(stage_reply(sim), "", "nobody waits for those numbers");
    answer(sim, 2, 1, numbers[0], OUTCOME_APPLIED, 7, "5");
    answer(sim, 2, 1, numbers[0], OUTCOME_APPLIED, 7, "5");
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 7 5");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_close(sim);
}

Test(forward, returns_a_large_answer)
{
    struct sim *sim = open_follower();
    stage_ask_query(sim, 1, "get", false);
    forwarded_to(sim, 2);
    struct message message = stage_message(FORWARDED, 2, 1);
    struct mailraft_buffer body = {0};
    message.large_bytes = 5;
    replies_put(&body, &(struct reply){.outcome = OUTCOME_READ, .number = numbers[0], .leader_id = NO_ONE});
    mailraft_buffer_put(&body, "large", 5);
    sim_deliver_body(sim, 1, &message, &body);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 large");
    buffer_fini(&body);
    stage_close(sim);
}

Test(forward, sends_a_large_request_behind_its_body)
{
    struct sim *sim = open_follower();
    static char large[REQUESTS_LARGE_BYTES + 1];
    memset(large, 'x', REQUESTS_LARGE_BYTES);
    stage_server(sim)->settings.entry_bytes_max = 2 * sizeof large;
    stage_ask_command(sim, 1, large);
    struct message message;
    struct mailraft_buffer body;
    struct request request;
    size_t at = 0;
    cr_assert(sim_sent_body(sim, 1, 2, &message, &body));
    cr_assert_eq(message.type_of_message, FORWARD);
    cr_assert_eq(message.large_bytes, (uint64_t)REQUESTS_LARGE_BYTES);
    cr_assert(requests_next(&body, &at, &request));
    cr_assert_eq(request.size, 0u);
    buffer_fini(&body);
    stage_close(sim);
}

Test(forward, closes_the_route_if_the_leader_refuses_a_request)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    forwarded_to(sim, 2);
    answer(sim, 2, 1, numbers[0], OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    cr_assert_not(stage_server(sim)->routing.route.open);
    stage_ask_command(sim, 2, "add 1");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=2");
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    cr_assert(stage_server(sim)->routing.route.open, "another member leads");
    stage_close(sim);
}

Test(forward, keeps_the_route_open_if_a_request_of_an_earlier_term_is_refused)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    forwarded_to(sim, 2);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 2);
    cr_assert(stage_server(sim)->routing.route.open);
    answer(sim, 2, 2, numbers[0], OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    cr_assert(stage_server(sim)->routing.route.open, "2 has refused nothing in its new term");
    stage_close(sim);
}

Test(forward, keeps_the_route_open_if_another_entry_took_the_place_of_a_command)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    forwarded_to(sim, 2);
    answer(sim, 2, 1, numbers[0], OUTCOME_NOT_EXECUTED, 7, "");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 7 leader=-1");
    cr_assert(stage_server(sim)->routing.route.open);
    stage_close(sim);
}

/* A leader that cannot send an answer still leads. So the client may ask again over the same route. */
Test(forward, keeps_the_route_open_if_an_answer_is_uncertain)
{
    struct sim *sim = open_follower();
    stage_ask_query(sim, 1, "get", false);
    forwarded_to(sim, 2);
    answer(sim, 2, 1, numbers[0], OUTCOME_UNCERTAIN, 0, "");
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 0");
    cr_assert(stage_server(sim)->routing.route.open);
    stage_close(sim);
}

Test(forward, gives_requests_up_if_one_of_their_connections_closes)
{
    for (int direction = 0; direction < 2; direction++) {
        struct sim *sim = open_follower();
        stage_ask_once(sim, 1, "add 1");
        stage_ask_query(sim, 2, "get", true);
        forwarded_to(sim, 2);
        uint64_t command = numbers[0], view = stage_server(sim)->routing.view;
        if (direction == 0)
            sim_lose_peer(sim, 1, 2, CHANNEL_CLIENTS);
        else
            sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS);
        cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 0");
        cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=-1");
        cr_assert_not(stage_server(sim)->routing.route.open);
        if (direction == 0)
            sim_reach_peer(sim, 1, 2, CHANNEL_CLIENTS);
        else
            sim_open_channel(sim, 1, 2, CHANNEL_CLIENTS);
        cr_assert(stage_server(sim)->routing.route.open);
        cr_assert_gt(stage_server(sim)->routing.view, view);
        answer(sim, 2, 1, command, OUTCOME_APPLIED, 7, "5");
        cr_assert_str_eq(stage_reply(sim), "", "the command was given up");
        stage_close(sim);
    }
}

Test(forward, waits_for_a_deposed_leaders_answer_to_a_command)
{
    struct sim *sim = open_follower();
    stage_ask_command(sim, 1, "add 1");
    stage_ask_query(sim, 2, "get", true);
    forwarded_to(sim, 2);
    uint64_t command = numbers[0];
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=-1", "a query can be asked again");
    cr_assert_str_eq(stage_reply(sim), "");
    answer(sim, 2, 1, command, OUTCOME_NOT_EXECUTED, 3, "");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 3 leader=-1");
    cr_assert(stage_server(sim)->routing.route.open, "the refusal says nothing about the new leader");
    stage_close(sim);
}

Test(forward, gives_a_command_up_if_a_deposed_leader_stays_silent)
{
    struct sim *sim = open_follower();
    stage_ask_once(sim, 1, "add 1");
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    for (int i = 0; i < 5; i++) {
        cr_assert_str_eq(stage_reply(sim), "");
        sim_run_us(sim, 55 * US);
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    }
    sim_run_us(sim, 55 * US);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    cr_assert_str_eq(stage_reply(sim), "1 UNCERTAIN 0");
    stage_close(sim);
}
