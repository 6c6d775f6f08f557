#include "redis/finding/outage.h"

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "unit/lib/desk.h"

#define DOWN    "-MASTERDOWN no leader answers this node, so 'ping' fails\r\n" /* rueidis needs the quotes */
#define REFUSED "-CLUSTERDOWN no leader answers this node; not executed\r\n"
#define SECOND  INT64_C(1000000)

/* An outage begins when no leader has answered for 2 seconds, and a client may stay for 5 seconds then. */
static void prepare(void)
{
    desk_open();
    desk_sessions()->settings.leader_timeout_us = 2 * SECOND;
    desk_sessions()->settings.client_timeout_us = 5 * SECOND;
}

TestSuite(outage, .init = prepare, .fini = desk_close, .timeout = 60);

static const char *ask(struct client *client, const char *line)
{
    client_says(client, line);
    return client_hears(client);
}

/* Lets an outage begin. */
static void begin(void)
{
    desk_status(2, false);
    desk_pass(2 * SECOND);
}

/* ---- Begin and end ---- */

Test(outage, begins_when_no_leader_has_answered_for_a_while)
{
    desk_serve_tools();
    struct client *client = client_open();
    struct status status = {.view = 2, .role = "CANDIDATE", .leader_id = NO_ONE, .answered_us = clock_now_us()};
    desk_tells(&status);
    cr_assert_eq(desk_deadline_us(), status.answered_us + 2 * SECOND);
    desk_pass(SECOND / 2);
    cr_assert_str_eq(ask(client, "PING\r\n"), "+PONG\r\n");
    desk_pass(2 * SECOND);
    cr_assert_str_eq(ask(client, "PING\r\n"), DOWN);
    cr_assert_str_eq(ask(client, "PING a\r\n"), DOWN);
    cr_assert_str_eq(ask(client, "ECHO a\r\n"), "$1\r\na\r\n");
}

Test(outage, is_measured_from_the_last_answer_though_the_status_changes)
{
    struct client *client = client_open();
    int64_t answered_us = clock_now_us() - SECOND;
    desk_tells(&(struct status){.view = 2, .role = "FOLLOWER", .leader_id = 2, .answered_us = answered_us});
    desk_tells(&(struct status){.view = 3, .role = "FOLLOWER", .leader_id = 2, .answered_us = clock_now_us()});
    cr_assert_eq(desk_deadline_us(), answered_us + 2 * SECOND, "the leader speaks, but takes no requests");
    client_close(client);
}

Test(outage, is_not_logged_by_a_node_that_stops)
{
    desk_serve_tools();
    struct client *client = client_open();
    desk_tells(&(struct status){.view = 2, .role = "LEADER", .leader_id = 1, .stops = true});
    desk_pass(3 * (int64_t)SECOND);
    cr_assert_str_eq(ask(client, "PING\r\n"), DOWN);
    cr_assert_eq(desk_count_lines("No leader answers"), 0);
}

Test(outage, ends_when_there_is_a_route_to_a_leader)
{
    desk_serve_tools();
    struct client *client = client_open();
    begin();
    cr_assert_str_eq(ask(client, "PING\r\n"), DOWN);
    desk_status(3, true);
    cr_assert_str_eq(ask(client, "PING\r\n"), "+PONG\r\n");
    cr_assert_eq(desk_deadline_us(), INT64_MAX);
    begin();
    cr_assert_str_eq(ask(client, "PING\r\n"), DOWN);
    cr_assert_eq(desk_count_lines("No leader answers"), 2);
}

Test(outage, is_not_logged_before_the_node_knows_its_term)
{
    desk_serve_tools();
    desk_sessions()->status = (struct status){.leader_id = NO_ONE};
    desk_pass(3 * SECOND);
    cr_assert_str_eq(ask(client_open(), "PING\r\n"), DOWN);
    desk_status(1, false);
    cr_assert_eq(desk_count_lines("must find another node clients=0"), 0);
    cr_assert_eq(desk_count_lines("must find another node clients=1"), 1);
}

Test(outage, is_logged_with_the_number_of_closed_clients)
{
    client_open();
    client_open();
    begin();
    desk_pass(8 * SECOND);
    desk_pass(16 * SECOND);
    desk_status(3, true);
    cr_assert_eq(desk_count_lines(" clients_closed=2\n"), 1);
}

/* ---- Clients ---- */

Test(outage, closes_each_client_after_the_client_timeout)
{
    desk_serve_tools();
    struct client *idle = client_open(), *subscriber = client_open(), *blocked = client_open();
    client_says(subscriber, "SUBSCRIBE +switch-master\r\n");
    client_says(blocked, "WAIT 2 0\r\n");
    begin();
    desk_pass(2 * SECOND + 4 * SECOND);
    cr_assert_not(client_is_closing(idle));
    desk_pass(2 * SECOND + 6 * SECOND);
    cr_assert(client_is_closing(idle));
    cr_assert(client_is_closing(subscriber));
    cr_assert(client_is_closing(blocked));
    cr_assert_str_eq(client_hears(blocked), REFUSED);
}

Test(outage, answers_every_request_before_it_closes_a_client)
{
    desk_serve_tools();
    struct client *client = client_open();
    begin();
    client_says(client, "SET a 1\r\nPING\r\nGET a\r\n");
    struct exchange *exchange;
    TAILQ_FOREACH (exchange, &desk_sessions()->unanswered, in_list)
        exchange->arrived_us += 4 * SECOND; /* as if it had come later */
    desk_pass(2 * SECOND + 6 * SECOND);
    cr_assert_str_eq(client_hears(client), REFUSED DOWN REFUSED);
    cr_assert(client_is_closing(client));
}

Test(outage, accepts_new_clients_which_may_stay_as_long)
{
    struct client *old = client_open();
    begin();
    struct client *client = client_open();
    client_says(client, "ROLE\r\n");
    desk_status(3, false);
    cr_assert_str_eq(client_hears(client), "*5\r\n$5\r\nslave\r\n$0\r\n\r\n:0\r\n$7\r\nconnect\r\n:0\r\n");
    client_session(client)->opened_us += 4 * SECOND; /* as if it had connected later */
    desk_pass(8 * SECOND);
    cr_assert(client_is_closing(old));
    cr_assert_not(client_is_closing(client));
    cr_assert_eq(desk_deadline_us(), client_session(client)->opened_us + 5 * SECOND);
    desk_pass(10 * SECOND);
    cr_assert(client_is_closing(client));
}

Test(outage, begins_at_once_on_a_node_that_is_not_a_member)
{
    desk_serve_tools();
    struct client *old = client_open();
    desk_tells(&(struct status){.view = 2,
                                .answered_us = clock_now_us(),
                                .excluded = true,
                                .hindrance = HINDRANCE_NOT_MEMBER,
                                .configured.count = 1});
    desk_pass(0);
    cr_assert(client_is_closing(old));
    struct client *later = client_open();
    client_says(later, "PING\r\nGET a\r\n");
    cr_assert_str_eq(client_hears(later), "-MASTERDOWN this node is not a member, so 'ping' fails\r\n"
                                          "-CLUSTERDOWN this node is not a member; not executed\r\n");
}

Test(outage, the_error_and_the_log_give_each_reason_for_not_serving)
{
    desk_serve_tools();
    for (enum hindrance each = HINDRANCE_NONE + 1; each < HINDRANCE_COUNT; each++) {
        char error[128];
        snprintf(error, sizeof error, "-CLUSTERDOWN %s; not executed\r\n", HINDRANCES[each].reason);
        desk_status(2 * each, true);
        struct client *client = client_open();
        if (each == HINDRANCE_WRONG_DATA) /* which ends all connections immediately */
            client_says(client, "GET a\r\n");
        desk_tells(&(struct status){.view = 2 * each + 1,
                                    .role = "FOLLOWER",
                                    .hindrance = each,
                                    .excluded = each == HINDRANCE_NOT_MEMBER,
                                    .answered_us = clock_now_us()});
        if (each != HINDRANCE_WRONG_DATA)
            client_says(client, "GET a\r\n");
        if (each == HINDRANCE_NOT_MEMBER || each == HINDRANCE_RELOADING) {
            cr_assert_str_empty(client_hears(client), "the node may serve again soon");
            desk_pass(5 * SECOND);
        }
        cr_assert_gt(strlen(HINDRANCES[each].reason), 0);
        cr_assert_str_eq(client_hears(client), error);
    }
    for (enum hindrance each = HINDRANCE_NONE + 1; each < HINDRANCE_COUNT; each++) {
        char line[128];
        snprintf(line, sizeof line, "Clients must find another node: %s", HINDRANCES[each].reason);
        cr_assert_eq(desk_count_lines(line), 1, "%s", line);
    }
    cr_assert_eq(desk_count_lines("No leader answers"), 0);
}

/* ---- Refusing ---- */

static bool refuses(void)
{
    return sessions_calls(desk_sessions()).refuses(desk_sessions());
}

static void allow_refusing(void)
{
    desk_sessions()->settings.refuse_without_leader = true;
    desk_status(1, true);
}

Test(outage, refuses_nobody_by_default)
{
    begin();
    cr_assert_not(refuses());
}

Test(outage, refuses_and_disconnects_clients_at_once_but_never_an_operator)
{
    desk_serve_tools();
    allow_refusing();
    struct client *client = client_open(), *owner = client_open();
    sessions_calls(desk_sessions()).mark_operator(client_session(owner));
    desk_tells(&(struct status){.view = 2, .role = "CANDIDATE", .leader_id = NO_ONE, .answered_us = clock_now_us()});
    client_says(client, "GET a\r\n");
    cr_assert_not(refuses(), "this may be an ordinary election");
    desk_pass(2 * SECOND);
    cr_assert(refuses());
    cr_assert_str_eq(client_hears(client), REFUSED);
    cr_assert(client_is_closing(client));
    desk_pass(60 * SECOND);
    cr_assert_str_eq(ask(owner, "PING\r\n"), DOWN);
    desk_status(3, true);
    cr_assert_not(refuses());
    cr_assert_eq(desk_count_lines("Refusing clients: no leader answers this node level=warn"), 1);
    cr_assert_eq(desk_count_lines("Accepting clients"), 1);
}

Test(outage, refuses_while_the_node_cannot_serve_for_another_reason)
{
    static const struct status HINDERED[] = {
        {.view = 2, .role = "FOLLOWER", .excluded = true, .hindrance = HINDRANCE_NOT_MEMBER},
        {.view = 2, .role = "FOLLOWER", .hindrance = HINDRANCE_WRONG_DATA},
        {.view = 2, .role = "FOLLOWER", .hindrance = HINDRANCE_NAMESAKE}};
    allow_refusing();
    for (size_t i = 0; i < sizeof HINDERED / sizeof *HINDERED; i++) {
        struct client *client = client_open();
        desk_tells(&HINDERED[i]);
        cr_assert(refuses(), "%zu", i);
        cr_assert(client_is_closing(client), "%zu", i);
        desk_status(3, true);
        cr_assert_not(refuses(), "%zu", i);
    }
}

/* ---- Disconnecting in place of an error ---- */

static struct client *open_with_disconnecting(void)
{
    desk_sessions()->settings.disconnect_without_leader = true;
    return client_open();
}

static void assert_last_words(struct client *client, const char *expected)
{
    cr_assert_str_eq(client_hears(client), expected);
    cr_assert(client_is_closing(client));
}

Test(outage, a_disconnected_client_gets_the_earlier_answers_and_no_later_one)
{
    struct client *client = open_with_disconnecting();
    client_says(client, "INCR a\r\nINCR b\r\nINCR c\r\nINCR d\r\nECHO e\r\nBLPOP f 0\r\n");
    desk_reply(1, OUTCOME_UNCERTAIN, 0, "");
    desk_applies(2, ":3\r\n");
    cr_assert_not(client_is_closing(client));
    desk_applies(0, ":1\r\n");
    assert_last_words(client, ":1\r\n");
    desk_applies(3, ":4\r\n");
    cr_assert_str_empty(client_hears(client));
    cr_assert_str_eq(desk_asked(), "incr a; incr b; incr c; incr d");
}

Test(outage, each_kind_of_command_can_end_with_its_connection)
{
    static const char *const REQUESTS[] = {"GET a\r\n",         "SET a 1\r\nECHO b\r\n", "BLPOP a 0\r\n",
                                           "WATCH a\r\n",       "SUBSCRIBE a\r\n",       "EVAL return 0\r\n",
                                           "PING\r\nECHO b\r\n"};
    begin();
    for (size_t i = 0; i < sizeof REQUESTS / sizeof *REQUESTS; i++) {
        struct client *client = open_with_disconnecting();
        client_says(client, REQUESTS[i]);
        desk_waits(6 * SECOND);
        assert_last_words(client, "");
    }
}

Test(outage, the_port_for_operators_keeps_its_errors_but_not_the_unix_socket)
{
    struct client *owner = open_with_disconnecting(), *worker = client_open();
    sessions_calls(desk_sessions()).mark_operator(client_session(owner));
    sessions_calls(desk_sessions()).mark_operator(client_session(worker));
    strcpy(client_session(worker)->local, "/run/redis.sock:0");
    begin();
    client_says(owner, "PING\r\nGET a\r\n");
    client_says(worker, "GET a\r\n");
    desk_waits(6 * SECOND);
    cr_assert_str_eq(client_hears(owner), DOWN "-CLUSTERDOWN no answer from a leader within 5000 ms; not executed\r\n");
    cr_assert_not(client_is_closing(owner));
    assert_last_words(worker, "");
}

Test(outage, a_question_for_the_master_ends_with_its_connection)
{
    allow_refusing();
    struct client *client = open_with_disconnecting();
    desk_tells(&(struct status){.view = 2, .role = "CANDIDATE", .leader_id = NO_ONE, .answered_us = clock_now_us()});
    client_says(client, "SENTINEL MASTERS\r\n");
    desk_pass(2 * SECOND);
    assert_last_words(client, "");
}

Test(outage, the_command_raft_keeps_its_error_at_any_port)
{
    begin();
    struct client *client = open_with_disconnecting();
    client_says(client, "RAFT BACKUP\r\n");
    desk_waits(6 * SECOND);
    cr_assert_not_null(strstr(client_hears(client), "-CLUSTERDOWN"));
}

Test(outage, an_error_of_a_script_ends_no_connection)
{
    struct client *client = open_with_disconnecting();
    client_says(client, "EVAL return 0\r\n");
    desk_applies(0, "-UNCERTAIN whether the parcel has arrived\r\n");
    cr_assert_str_eq(client_hears(client), "-UNCERTAIN whether the parcel has arrived\r\n");
    cr_assert_not(client_is_closing(client));
}
