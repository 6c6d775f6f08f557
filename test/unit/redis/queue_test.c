#include "redis/queue/queue.h"

#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "unit/lib/desk.h"
#include "raft/requests/shortcut.h"
#include "store/feature.h"

static struct client *client;

static void prepare(void)
{
    desk_open();
    client = client_open();
}

TestSuite(queue, .init = prepare, .fini = desk_close, .timeout = 60);

#define NO_LEADER    "-CLUSTERDOWN no answer from a leader within 3600000 ms; not executed\r\n"
#define NO_ANSWER    "-UNCERTAIN no answer from a leader within 3600000 ms: the command may or may not be executed\r\n"
#define BROKEN       "-UNCERTAIN the leader's answer was lost: the command may or may not be executed\r\n"
#define OVERTAKEN    " was lost, and a later command may have been executed; not executed\r\n"
#define ANSWER_LOST  "-CLUSTERDOWN the answer" OVERTAKEN
#define REFUSAL_LOST "-CLUSTERDOWN the leader's refusal" OVERTAKEN
#define NOT_EXECUTED OUTCOME_NOT_EXECUTED, 0, ""
#define UNCERTAIN    OUTCOME_UNCERTAIN, 0, ""

/* ---- Order ---- */

Test(queue, a_command_is_sent_over_the_present_view_and_answered)
{
    client_says(client, "SET a 1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1");
    cr_assert_eq(desk_view_of(0), 1);
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
}

Test(queue, a_clients_commands_are_sent_without_waiting_for_answers)
{
    client_says(client, "SET a 1\r\nSET b 2\r\nINCR c\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; set b 2; incr c");
}

static void send_mixed_pipeline(void)
{
    client_says(client, "DEL a\r\n");
    desk_applies(0, ":0\r\n");
    client_hears(client);
    desk_asked();
    client_says(client, "GET a\r\nINCR a\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a; incr a; get a");
}

Test(queue, a_logged_query_is_not_repeated_after_a_later_command_that_may_have_run)
{
    send_mixed_pipeline();
    for (size_t i = 1; i <= 3; i++)
        desk_reply(i, UNCERTAIN);
    desk_reads(4, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(client), ANSWER_LOST BROKEN "$1\r\n1\r\n");
}

/* Sends requests of which the second is answered. Then the others come back unexecuted. */
static void answer_second_of_three(const char *requests, enum outcome outcome, const char *answer)
{
    client_says(client, "DEL a\r\n");
    desk_applies(0, ":0\r\n");
    client_hears(client);
    client_says(client, requests);
    desk_reply(2, outcome, 0, answer);
    desk_status(2, true);
    desk_asked();
    desk_reply(1, NOT_EXECUTED);
    desk_reply(3, NOT_EXECUTED);
}

Test(queue, a_command_is_not_repeated_after_the_answer_to_a_later_query_was_kept)
{
    desk_serve_tools();
    answer_second_of_three("SET a 1\r\nGET a\r\nSET b 1\r\n", OUTCOME_APPLIED, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set b 1");
    cr_assert_str_eq(client_hears(client), REFUSAL_LOST "$-1\r\n");
}

Test(queue, a_query_is_not_repeated_after_the_answer_to_a_later_query_was_kept)
{
    desk_serve_tools();
    answer_second_of_three("GET a\r\nGET a\r\nSET b 1\r\n", OUTCOME_APPLIED, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set b 1");
    cr_assert_str_eq(client_hears(client), ANSWER_LOST "$-1\r\n");
}

Test(queue, a_transaction_is_not_repeated_after_a_later_message_was_published)
{
    answer_second_of_three("MULTI\r\nSET a 1\r\nEXEC\r\nPUBLISH c m\r\nSET b 1\r\n", OUTCOME_APPLIED, ":0\r\n");
    cr_assert_str_eq(desk_asked(), "set b 1");
    cr_assert_str_eq(client_hears(client), "+OK\r\n+QUEUED\r\n" REFUSAL_LOST ":0\r\n");
}

Test(queue, a_command_is_repeated_after_a_later_query_was_refused)
{
    answer_second_of_three("SET a 1\r\nGET a\r\nSET b 1\r\n", OUTCOME_REFUSED, "-ERR too new\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; set b 1");
}

Test(queue, only_few_logged_queries_are_in_flight_because_their_answers_cannot_be_dropped)
{
    send_mixed_pipeline();
    for (int i = 0; i < 50; i++)
        client_says(client, "GET a\r\nINCR a\r\n");
    cr_assert_leq(client_session(client)->pipeline.commands_in_flight, 65u);
}

Test(queue, a_logged_query_is_still_answered_if_the_disks_are_full)
{
    send_mixed_pipeline();
    for (size_t i = 1; i <= 3; i++)
        desk_reply(i, OUTCOME_REFUSED, 0, "-MISCONF\r\n");
    desk_reads(4, "$-1\r\n");
    desk_reads(5, "$-1\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n-MISCONF\r\n$-1\r\n");
}

Test(queue, a_logged_query_is_logged_again_over_the_next_route)
{
    send_mixed_pipeline();
    desk_status(2, true);
    for (size_t i = 1; i <= 3; i++)
        desk_reply(i, NOT_EXECUTED);
    cr_assert_str_eq(desk_asked(), "get a; incr a; get a");
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 3);
}

Test(queue, a_logged_query_that_the_leader_does_not_take_is_not_sent_again_at_once)
{
    send_mixed_pipeline();
    desk_applies(1, "$-1\r\n");
    desk_applies(2, ":1\r\n");
    desk_reply(3, NOT_EXECUTED);
    cr_assert_str_eq(desk_asked(), "");
    desk_pass(100000);
    cr_assert_str_eq(desk_asked(), "get a");
}

Test(queue, a_logged_query_that_the_leader_cannot_read_gets_that_error_and_spares_the_others)
{
    send_mixed_pipeline();
    desk_reply(1, OUTCOME_REFUSED, 0, "-ERR too new\r\n");
    desk_applies(2, ":1\r\n");
    desk_applies(3, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR too new\r\n:1\r\n$1\r\n1\r\n");
    cr_assert_str_eq(desk_asked(), "");
}

static void act_as_follower(void)
{
    desk_tells(&(struct status){.view = 1, .open = true, .has_tags = true});
}

Test(queue, requests_near_a_script_join_its_trial)
{
    act_as_follower();
    client_says(client, "DEL a\r\n");
    desk_applies(0, ":0\r\n");
    client_says(client, "INCR a\r\nEVAL x 0\r\nGET a\r\nINCR a\r\nEVAL x 0\r\nDBSIZE\r\n");
    cr_assert_str_eq(desk_asked(), "del a; tried incr a; eval x 0; tried get a; tried incr a; eval x 0");
    for (size_t i = 1; i <= 5; i++)
        desk_applies(i, ":1\r\n");
    cr_assert_str_eq(desk_asked(), "dbsize");
    desk_reads(6, ":1\r\n");
    client_says(client, "INCR a\r\n");
    cr_assert_str_eq(desk_asked(), "incr a");
}

Test(queue, a_command_that_is_dropped_with_a_script_is_sent_again_by_itself)
{
    act_as_follower();
    client_says(client, "INCR a\r\nEVAL x 0\r\n");
    cr_assert_str_eq(desk_asked(), "tried incr a; eval x 0");
    desk_reply(0, OUTCOME_DROPPED, 0, "");
    desk_reply(1, OUTCOME_DROPPED, 0, "");
    cr_assert_str_eq(desk_asked(), "incr a");
    desk_applies(2, ":1\r\n");
    cr_assert_eq(strncmp(client_hears(client), ":1\r\n-CLUSTERDOWN", 16), 0);
}

static void read_much(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    static const uint8_t much[ANSWER_SMALL + 1];
    (void)context, (void)query, (void)size, (void)time_us;
    mailraft_buffer_put(reply, much, sizeof much);
}

Test(queue, a_query_takes_no_shortcut_after_a_large_answer)
{
    static const struct mailraft_machine machine = {.read = read_much};
    struct shortcut *shortcut = shortcut_new(&machine);
    shortcut_permit(shortcut, (struct read_permit){.until_us = INT64_MAX, .index = 1});
    shortcut_lend(shortcut, (struct read_point){.index = 1});
    desk_sessions()->settings.shortcut = shortcut;
    desk_sessions()->status.lease_us = 1;
    client_says(client, "GET a\r\nGET b\r\nDEL b\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    desk_ends_barrier(0, 1, 0);
    cr_assert_str_eq(desk_asked(), "get b at 1");
    shortcut_free(shortcut);
}

Test(queue, a_large_answer_to_a_query_is_asked_for_again_if_the_node_has_no_room_for_it)
{
    static const struct mailraft_machine machine = {.read = read_much};
    static const uint8_t much[ANSWER_SMALL + 1];
    struct shortcut *shortcut = shortcut_new(&machine);
    shortcut_permit(shortcut, (struct read_permit){.until_us = INT64_MAX, .index = 1});
    shortcut_lend(shortcut, (struct read_point){.index = 1});
    desk_sessions()->settings.shortcut = shortcut;
    desk_sessions()->status.lease_us = 1;
    client_has_room(client, ANSWER_SMALL);
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "");
    client_reads_on(client);
    desk_ends_barrier(0, 1, 0);
    desk_reply_bytes(1, OUTCOME_READ, 0, much, sizeof much);
    cr_assert_str_eq(desk_asked(), "BARRIER; get a at 1");
    client_reads_on(client);
    desk_ends_barrier(2, 1, 0);
    desk_reads(3, "$-1\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n");
    shortcut_free(shortcut);
}

Test(queue, answers_leave_in_the_order_of_their_requests)
{
    client_says(client, "SET a 1\r\nINCR b\r\nINCR c\r\n");
    desk_applies(2, ":3\r\n");
    desk_applies(1, ":2\r\n");
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n:2\r\n:3\r\n");
}

Test(queue, an_answer_of_the_session_itself_waits_for_its_turn)
{
    client_says(client, "SET a 1\r\nFOO\r\nGET a\r\nGET\r\n");
    cr_assert_str_eq(client_hears(client), "");
    desk_reads(1, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(client_hears(client),
                     "+OK\r\n-ERR unknown command 'FOO', with args beginning with: \r\n$1\r\n1\r\n"
                     "-ERR wrong number of arguments for 'get' command\r\n");
}

Test(queue, a_query_after_a_command_is_marked_as_behind_it)
{
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a");
    desk_reads(0, "$-1\r\n");
    client_says(client, "SET a 1\r\nGET a\r\nGET b\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind; get b behind");
}

Test(queue, a_query_after_a_query_that_is_behind_commands_is_behind_them_too)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind");
    desk_applies(0, "+OK\r\n");
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a behind");
    desk_reads(1, "$1\r\n1\r\n");
    desk_reads(2, "$1\r\n1\r\n");
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a");
}

Test(queue, a_command_waits_until_the_queries_before_it_are_answered)
{
    client_says(client, "GET a\r\nGET b\r\nSET a 1\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a; get b");
    desk_reads(1, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_reads(0, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind");
}

Test(queue, clients_do_not_wait_for_each_other)
{
    struct client *other = client_open();
    client_says(client, "GET a\r\nSET a 1\r\n");
    client_says(other, "SET b 1\r\n");
    cr_assert_str_eq(desk_asked(), "get a; set b 1");
    desk_applies(1, "+OK\r\n");
    cr_assert_str_eq(client_hears(other), "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "");
}

/* ---- The route to the leader ---- */

Test(queue, requests_are_held_until_there_is_a_route_to_a_leader)
{
    struct client *other = client_open();
    desk_status(1, false);
    client_says(client, "SET a 1\r\nGET a\r\n");
    client_says(other, "SET b 1\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_status(2, true);
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind; set b 1");
    cr_assert_eq(desk_view_of(0), 2);
}

Test(queue, nothing_is_sent_over_a_new_view_while_requests_are_in_flight)
{
    client_says(client, "SET a 1\r\nSET b 2\r\n");
    desk_status(2, true);
    client_says(client, "SET c 3\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; set b 2");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_applies(1, "+OK\r\n");
    cr_assert_str_eq(desk_asked(), "set c 3");
    cr_assert_eq(desk_view_of(2), 2);
}

Test(queue, unexecuted_requests_are_sent_again_in_order)
{
    client_says(client, "SET a 1\r\nSET b 2\r\nSET c 3\r\n");
    desk_status(2, true);
    client_says(client, "SET d 4\r\n");
    desk_asked();
    desk_applies(0, "+OK\r\n");
    desk_reply(2, NOT_EXECUTED);
    cr_assert_str_eq(desk_asked(), "");
    desk_reply(1, NOT_EXECUTED);
    cr_assert_str_eq(desk_asked(), "set b 2; set c 3; set d 4");
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
    desk_applies(3, "+2\r\n");
    desk_applies(4, "+3\r\n");
    desk_applies(5, "+4\r\n");
    cr_assert_str_eq(client_hears(client), "+2\r\n+3\r\n+4\r\n");
}

Test(queue, nothing_overtakes_a_request_that_will_be_sent_again)
{
    client_says(client, "SET a 1\r\nSET b 2\r\n");
    desk_reply(0, NOT_EXECUTED);
    desk_pass(20 * 1000);
    desk_asked();
    client_says(client, "SET c 3\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_reply(1, NOT_EXECUTED);
    desk_pass(20 * 1000);
    cr_assert_str_eq(desk_asked(), "set a 1; set b 2; set c 3");
}

/* The reader's answer ends the wait of the XADD. In the same round, a local command makes the session send. */
Test(queue, an_overtaken_command_is_not_given_up_during_the_step_of_another)
{
    client_says(client_open(), "XREAD BLOCK 0 STREAMS s $\r\n");
    client_says(client, "XADD s 1 f v\r\nSET b 2\r\n");
    desk_applies(2, "+OK\r\n");
    desk_status(2, true);
    desk_reply(1, NOT_EXECUTED);
    cr_assert_str_eq(client_hears(client), "");
    struct letter *letter = letter_new(LETTER_REPLY);
    letter->number = desk_number_of(0);
    letter->reply.outcome = OUTCOME_APPLIED;
    mailraft_buffer_put(&letter->reply.bytes, "W\0\0\0\0\0\0\0", 9);
    sessions_calls(desk_sessions()).letter(desk_sessions(), letter);
    client_says(client, "ECHO x\r\n");
    cr_assert_str_eq(client_hears(client), REFUSAL_LOST "+OK\r\n$1\r\nx\r\n");
}

Test(queue, nothing_is_sent_for_a_while_after_a_refusal)
{
    client_says(client, "SET a 1\r\n");
    desk_asked();
    desk_reply(0, NOT_EXECUTED);
    client_says(client_open(), "SET b 2\r\n");
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_neq(desk_deadline_us(), INT64_MAX);
    desk_pass(20 * 1000);
    cr_assert_str_eq(desk_asked(), "set a 1; set b 2");
}

Test(queue, a_new_view_ends_the_pause_after_a_refusal)
{
    client_says(client, "SET a 1\r\n");
    desk_asked();
    desk_reply(0, NOT_EXECUTED);
    desk_status(1, true);
    cr_assert_str_eq(desk_asked(), "");
    desk_status(2, true);
    cr_assert_str_eq(desk_asked(), "set a 1");
}

Test(queue, a_query_that_missed_an_earlier_command_is_sent_again)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    desk_status(2, true);
    desk_asked();
    desk_reply(0, NOT_EXECUTED);
    desk_reads(1, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind");
    desk_applies(2, "+OK\r\n");
    desk_reads(3, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n$1\r\n1\r\n");
}

/* ---- Certainty ---- */

Test(queue, a_command_of_which_nobody_is_certain_is_answered_so_and_a_query_sent_again)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    desk_status(2, true);
    desk_asked();
    desk_reply(0, UNCERTAIN);
    cr_assert_str_eq(client_hears(client), BROKEN);
    desk_reply(1, UNCERTAIN);
    cr_assert_str_eq(desk_asked(), "get a");
    desk_reads(2, "$-1\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n");
}

Test(queue, a_request_that_is_too_large_or_refused_is_answered_with_the_reason)
{
    client_says(client, "SET a 1\r\nSET b 1\r\n");
    desk_reply(0, OUTCOME_TOO_LARGE, 0, "");
    desk_reply(1, OUTCOME_REFUSED, 0, "-OOM command not allowed\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR the request is too large for an entry of the log; "
                                           "max_request_bytes is 4096\r\n-OOM command not allowed\r\n");
}

Test(queue, a_reply_that_does_not_fit_its_request_is_not_believed)
{
    client_says(client, "SET a 1\r\nSET b 1\r\nGET a\r\n");
    desk_status(2, true);
    desk_asked();
    desk_reads(0, "+OK\r\n");
    desk_applies(1, "");
    desk_applies(2, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(client), BROKEN BROKEN);
    cr_assert_str_eq(desk_asked(), "get a");
}

/* ---- Large answers ---- */

static void read_large(size_t question, size_t size)
{
    char *bytes = memory_new(size);
    memset(bytes, 'v', size);
    desk_reply_bytes(question, OUTCOME_READ, 0, bytes, size);
    memory_free(bytes);
}

Test(queue, after_large_answers_fewer_are_asked_for_at_once)
{
    client_says(client, "GET a\r\n");
    read_large(0, 2 * 1024 * 1024);
    desk_asked();
    client_says(client, "GET b\r\nGET c\r\nGET d\r\nSET e 1\r\n");
    cr_assert_str_eq(desk_asked(), "get b; get c");
    desk_reads(1, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "get d");
    desk_reads(2, "$-1\r\n");
    desk_reads(3, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "set e 1");
    desk_applies(4, "+OK\r\n");
    for (size_t i = 5; i < 40; i++) {
        client_says(client, "GET b\r\n");
        desk_reads(i, "$-1\r\n");
    }
    desk_asked();
    client_says(client, "GET b\r\nGET c\r\nGET d\r\n");
    cr_assert_str_eq(desk_asked(), "get b; get c; get d", "they have long been small");
}

static void say_pops(int count)
{
    for (int i = 0; i < count; i++)
        client_says(client, "LPOP q\r\n");
}

Test(queue, a_new_session_has_few_requests_in_flight_and_more_after_small_answers)
{
    say_pops(1000);
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 16u);
    desk_applies(0, "$-1\r\n");
    cr_assert_lt(client_session(client)->pipeline.commands_in_flight, 32u);
    for (size_t i = 1; i < 64; i++)
        desk_applies(i, "$-1\r\n");
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 1000u - 64);
}

Test(queue, fewer_requests_are_in_flight_if_there_is_little_room_for_output)
{
    client_has_room(client, 3 * UNPROVEN_FIRST);
    say_pops(10);
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 3u);
    client_has_room(client, 0);
    for (size_t i = 0; i < 5; i++)
        desk_applies(i, "$-1\r\n");
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 1u);
}

Test(queue, answers_that_wait_in_the_queue_hold_back_further_commands)
{
    uint8_t *large = memory_new(ANSWERS_MAX);
    client_says(client, "ROLE\r\n");
    say_pops(17);
    desk_asked();
    desk_reply_bytes(0, OUTCOME_APPLIED, 1, large, ANSWERS_MAX);
    for (size_t i = 1; i < 16; i++)
        desk_applies(i, "$-1\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_status(1, true);
    cr_assert_str_eq(desk_asked(), "lpop q");
    memory_free(large);
}

Test(queue, nothing_is_asked_for_while_the_client_does_not_read)
{
    client_says(client, "GET a\r\nGET b\r\n");
    client_reads_nothing(client);
    desk_reads(0, "$1\r\n1\r\n");
    desk_asked();
    client_says(client, "GET c\r\nSET d 1\r\n");
    cr_assert_str_eq(desk_asked(), "");
    client_reads_on(client);
    cr_assert_str_eq(desk_asked(), "get c");
    desk_reads(1, "$1\r\n2\r\n");
    desk_reads(2, "$1\r\n3\r\n");
    cr_assert_str_eq(desk_asked(), "set d 1");
    cr_assert_str_eq(client_hears(client), "$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n");
}

Test(queue, a_large_answer_that_the_client_would_not_read_is_asked_for_again)
{
    client_says(client, "GET a\r\nGET b\r\nGET c\r\n");
    desk_asked();
    client_reads_nothing(client);
    desk_reads(0, "$1\r\n1\r\n");
    read_large(1, 17 * 1024);
    desk_reads(2, "$1\r\n3\r\n");
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_str_eq(client_hears(client), "$1\r\n1\r\n");
    client_reads_on(client);
    cr_assert_str_eq(desk_asked(), "get b; get c", "in their order");
}

Test(queue, a_request_does_not_time_out_while_its_client_does_not_read)
{
    client_reads_nothing(client);
    client_says(client, "GET a\r\n");
    desk_reads(0, "$1\r\n1\r\n");
    client_hears(client);
    client_says(client, "GET b\r\nSET c 1\r\n");
    desk_pass(3 * DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), "");
    client_reads_on(client);
    desk_applies(1, "$1\r\n2\r\n");
    cr_assert_str_eq(client_hears(client), "$1\r\n2\r\n");
    desk_status(1, false);
    desk_pass(7 * DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), NO_ANSWER, "nobody leads");
}

/* ---- Time-outs ---- */

Test(queue, a_request_that_was_held_for_too_long_is_answered_as_not_executed)
{
    desk_serve_tools();
    desk_status(1, false);
    client_says(client, "SET a 1\r\nGET a\r\n");
    desk_pass(DESK_TIMEOUT_US / 2);
    cr_assert_str_eq(client_hears(client), "");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), NO_LEADER NO_LEADER);
    desk_status(2, true);
    cr_assert_eq(desk_deadline_us(), INT64_MAX);
    cr_assert_str_eq(desk_asked(), "");
}

Test(queue, a_request_that_came_back_unexecuted_times_out_as_not_executed)
{
    desk_serve_tools();
    client_says(client, "SET a 1\r\n");
    desk_status(1, false);
    desk_reply(0, NOT_EXECUTED);
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), NO_LEADER);
}

Test(queue, a_command_in_flight_times_out_as_uncertain_and_a_query_does_not)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client), NO_ANSWER NO_LEADER);
}

Test(queue, a_command_in_flight_does_not_time_out_while_a_large_value_moves)
{
    client_says(client, "SET a 1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1");
    TAILQ_FIRST(&desk_sessions()->unanswered)->arrived_us -= DESK_TIMEOUT_US / 2;
    desk_flows();
    desk_pass(DESK_TIMEOUT_US * 3 / 4);
    cr_assert_str_eq(client_hears(client), "");
    desk_pass(DESK_TIMEOUT_US * 2);
    cr_assert_str_eq(client_hears(client), NO_ANSWER);
}

Test(queue, a_command_that_has_waited_for_its_client_to_read_gets_its_own_time_in_flight)
{
    client_reads_nothing(client);
    client_says(client, "PING\r\nLPOP a\r\n");
    client_hears(client);
    cr_assert_str_eq(desk_asked(), "");
    TAILQ_FIRST(&desk_sessions()->unanswered)->arrived_us -= DESK_TIMEOUT_US / 2;
    desk_sessions()->flowing_us -= DESK_TIMEOUT_US / 2;
    client_reads_on(client);
    cr_assert_str_eq(desk_asked(), "lpop a");
    desk_pass(DESK_TIMEOUT_US * 3 / 4);
    cr_assert_str_eq(client_hears(client), "");
}

Test(queue, a_late_reply_is_ignored)
{
    client_says(client, "INCR a\r\n");
    desk_pass(DESK_TIMEOUT_US);
    client_hears(client);
    client_says(client, "INCR b\r\n");
    cr_assert_str_eq(desk_asked(), "incr a; incr b");
    desk_applies(0, ":1\r\n");
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(1, ":2\r\n");
    cr_assert_str_eq(client_hears(client), ":2\r\n");
    desk_applies(1, ":2\r\n");
    cr_assert_str_eq(client_hears(client), "");
}

Test(queue, a_command_goes_on_when_the_query_before_it_has_timed_out)
{
    desk_serve_tools();
    client_says(client, "GET a\r\n");
    desk_pass(DESK_TIMEOUT_US);
    client_says(client, "SET a 1\r\n");
    cr_assert_str_eq(desk_asked(), "get a; set a 1");
}

Test(queue, replies_to_a_closed_client_are_ignored)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    client_close(client);
    struct client *next = client_open();
    client_says(next, "INCR b\r\n");
    desk_asked();
    desk_applies(0, "+OK\r\n");
    desk_reads(1, "$1\r\n1\r\n");
    cr_assert_str_eq(client_hears(next), "");
    desk_applies(2, ":1\r\n");
    cr_assert_str_eq(client_hears(next), ":1\r\n");
}

Test(queue, held_requests_of_a_closed_client_are_forgotten)
{
    desk_status(1, false);
    client_says(client, "SET a 1\r\n");
    client_close(client);
    desk_status(2, true);
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_eq(usage_total(desk_sessions()), 0);
}

/* ---- Bounds ---- */

Test(queue, a_client_with_many_requests_under_way_is_not_read_from_until_half_are_answered)
{
    for (int i = 0; i < 1030; i++)
        client_says(client, "INCR a\r\n");
    cr_assert(client_is_paused(client));
    cr_assert_eq(client_left(client), 6 * sizeof "INCR a\r\n" - 6);
    for (size_t i = 0; i < 511; i++)
        desk_applies(i, ":1\r\n");
    cr_assert(client_is_paused(client));
    desk_applies(511, ":1\r\n");
    cr_assert_not(client_is_paused(client));
    cr_assert_eq(client_left(client), 0);
}

/* Says a SET with a value of this size. */
static void say_large(struct client *to, size_t size)
{
    char *text = memory_new(size + 100);
    int head = snprintf(text, size + 100, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%zu\r\n", size);
    memset(text + head, 'x', size);
    memcpy(text + head + size, "\r\n", 2);
    client_says_bytes(to, text, (size_t)head + size + 2);
    memory_free(text);
}

Test(queue, nobody_is_read_from_while_all_requests_take_too_much_room)
{
    struct client *others[4];
    size_t sent = 0;
    for (int i = 0; i < 4; i++)
        others[i] = client_open();
    while (!client_is_paused(client)) {
        say_large(client, 4000);
        sent++;
    }
    for (int i = 0; i < 4; i++)
        say_large(others[i], 4000);
    for (int i = 0; i < 4; i++)
        cr_assert(client_is_paused(others[i]));
    desk_asked();
    desk_applies(0, "+OK\r\n"); /* makes room for one: the client's own, which has waited longest */
    cr_assert_eq(client_left(client), 0);
    cr_assert_neq(client_left(others[0]), 0);
    desk_applies(1, "+OK\r\n");
    cr_assert_eq(client_left(others[0]), 0);
    cr_assert_neq(client_left(others[1]), 0);
    for (size_t i = 2; i < sent + 3; i++)
        desk_applies(i, "+OK\r\n");
    for (int i = 0; i < 4; i++)
        cr_assert_not(client_is_paused(others[i]));
}

/* Fills all room with commands of `client`. Then lets others wait, each with a value of this size. */
static void wait_for_room(struct client *others[], int count, size_t size)
{
    while (!client_is_paused(client))
        say_large(client, 4000);
    cr_assert_neq(client_left(client), 0);
    for (int i = 0; i < count; i++) {
        others[i] = client_open();
        say_large(others[i], size);
        cr_assert_neq(client_left(others[i]), 0);
    }
    desk_asked();
}

Test(queue, clients_get_room_in_the_order_in_which_they_wait)
{
    struct client *others[4];
    wait_for_room(others, 4, 1);
    desk_applies(0, "+OK\r\n"); /* makes room for the client's own last command, ... */
    desk_applies(1, "+OK\r\n"); /* ... and for more than one small command, but one client goes on at a time */
    cr_assert_eq(client_left(others[0]), 0);
    cr_assert_neq(client_left(others[1]), 0);
    struct client *late = client_open();
    client_says(late, "TIME\r\n");
    client_says(others[0], "PING\r\n");
    cr_assert(client_is_paused(late));
    cr_assert(client_is_paused(others[0]));
    for (size_t i = 2; i < 5; i++) {
        cr_assert_neq(client_left(others[i - 1]), 0);
        desk_applies(i, "+OK\r\n");
        cr_assert_eq(client_left(others[i - 1]), 0);
    }
    desk_applies(5, "+OK\r\n");
    cr_assert_eq(client_left(late), 0);
    cr_assert_neq(client_left(others[0]), 0);
}

Test(queue, a_probe_and_one_script_kill_do_not_wait_for_room)
{
    struct client *others[4];
    wait_for_room(others, 4, 1);
    struct client *late = client_open();
    client_says(late, "PING\r\nSCRIPT KILL\r\nSCRIPT KILL\r\n");
    cr_assert_eq(client_left(late), strlen("SCRIPT KILL\r\n"));
    cr_assert_str_neq(desk_asked(), "");
}

Test(queue, a_client_that_finds_no_room_in_its_turn_keeps_its_place_in_line)
{
    struct client *others[4];
    wait_for_room(others, 4, 4000);
    for (int i = 0; i < 50; i++) /* much more than there will be room for */
        client_says_bytes(client, "SET b 1\r\n", 9);
    for (int i = 0; i < 40; i++)
        say_large(others[0], 4000);
    /* Makes room for several turns at once. The requests of the client and of the first other take it all. */
    size_t most = desk_sessions()->settings.flight_bytes_max;
    desk_sessions()->settings.flight_bytes_max = 1;
    for (size_t i = 0; i < 40; i++)
        desk_applies(i, "+OK\r\n");
    desk_sessions()->settings.flight_bytes_max = most;
    desk_applies(40, "+OK\r\n");
    cr_assert_eq(client_left(client), 0);
    cr_assert_neq(client_left(others[0]), 0);
    for (int i = 1; i < 4; i++)
        cr_assert_neq(client_left(others[i]), 0);
    desk_applies(41, "+OK\r\n"); /* makes room for one: the second and third other come before the rest of the first */
    desk_applies(42, "+OK\r\n");
    cr_assert_eq(client_left(others[1]), 0);
    cr_assert_neq(client_left(others[3]), 0);
    desk_applies(43, "+OK\r\n");
    desk_applies(44, "+OK\r\n");
    cr_assert_eq(client_left(others[2]), 0);
}

Test(queue, a_client_that_closes_leaves_room_for_others)
{
    struct client *others[2];
    desk_status(1, false);
    wait_for_room(others, 2, 4000);
    client_close(client);
    cr_assert_eq(client_left(others[0]), 0);
    cr_assert_eq(client_left(others[1]), 0);
}

Test(queue, requests_of_closed_clients_count_until_they_are_answered)
{
    say_large(client, 4000);
    client_close(client);
    cr_assert_gt(usage_total(desk_sessions()), 4000);
    desk_applies(0, "+OK\r\n");
    cr_assert_eq(usage_total(desk_sessions()), 0);
}

Test(queue, a_short_request_of_a_closed_client_counts_with_the_letter_that_holds_it_at_the_leader)
{
    client_says(client, "INCR a\r\n");
    client_close(client);
    cr_assert_gt(usage_total(desk_sessions()), sizeof(struct letter));
    desk_applies(0, ":1\r\n");
    cr_assert_eq(usage_total(desk_sessions()), 0);
}

/* ---- Memory ---- */

Test(queue, some_exchanges_are_kept_to_be_used_again)
{
    struct sessions *sessions = desk_sessions();
    struct session *session = client_session(client);
    for (int i = 0; i < 10000; i++)
        queue_put(session);
    queue_clear(session);
    size_t kept = sessions->free_count;
    cr_assert_gt(kept, 0);
    cr_assert_lt(kept, 5000);
    queue_put(session);
    cr_assert_eq(sessions->free_count, kept - 1);
}
