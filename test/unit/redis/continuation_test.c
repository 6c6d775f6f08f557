#include "redis/queue/continuation.h"

#include <stdio.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "unit/lib/desk.h"

static struct client *client;
static struct session *session;

static void prepare(void)
{
    desk_open();
    client = client_open();
    session = client_session(client);
}

TestSuite(continuation, .init = prepare, .fini = desk_close, .timeout = 60);

static int finished, dropped;
static char heard[100];

static void finish(struct session *from, void *context, const uint8_t *bytes, size_t size)
{
    finished++;
    snprintf(heard, sizeof heard, "%s %.*s", (const char *)context, (int)size,
             bytes == NULL ? "" : (const char *)bytes);
    reply_put_integer(session_reply(from), finished);
}

static void drop(void *context)
{
    (void)context;
    dropped++;
}

static void finish_plain(struct session *from)
{
    finished++;
    reply_put_simple(session_reply(from), from->sessions->status.open ? "open" : "closed");
}

/* The tests ask as a command would that a session carries out. `begin` and `end` do what the session does before and
 * after it. */
static void begin(void)
{
    queue_begin_step(session, NULL);
}

static void end(void)
{
    queue_end_step(session);
    queue_send(session);
}

static void ask_store(const char *context)
{
    static const struct text KEY = {(const uint8_t *)"k", 1};
    begin();
    session_ask_store(session, STORE_GET, &KEY, 1, finish, drop, (void *)context);
    end();
}

static void try_store(const char *context)
{
    begin();
    session_try_store(session, STORE_DBSIZE, NULL, 0, finish, drop, (void *)context);
    end();
}

Test(continuation, the_stores_answer_is_handed_to_the_command)
{
    ask_store("query");
    cr_assert_str_eq(desk_asked(), "get k");
    client_says(client, "PING\r\n");
    desk_reads(0, "bytes");
    cr_assert_str_eq(heard, "query bytes");
    cr_assert_eq(dropped, 1);
    cr_assert_str_eq(client_hears(client), ":1\r\n+PONG\r\n");
}

Test(continuation, a_command_that_gets_no_answer_is_dropped_unfinished)
{
    desk_status(1, false);
    ask_store("query");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_eq(finished, 0);
    cr_assert_eq(dropped, 1);
    ask_store("query");
    client_close(client);
    cr_assert_eq(finished, 0);
    cr_assert_eq(dropped, 2);
}

Test(continuation, a_query_can_be_tried_only_if_it_would_be_sent_at_once)
{
    cr_assert(queue_may_ask(session));
    desk_status(1, false);
    cr_assert_not(queue_may_ask(session));
    client_says(client, "GET a\r\n");
    desk_status(2, true);
    client_says(client, "SET a 1\r\n"); /* held until the query is answered */
    cr_assert_not(queue_may_ask(session));
}

Test(continuation, a_query_that_is_only_tried_is_not_repeated)
{
    try_store("tried");
    cr_assert_str_eq(desk_asked(), "dbsize");
    desk_status(2, true);
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_eq(finished, 1);
    cr_assert_str_eq(heard, "tried ");
    try_store("tried");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_eq(finished, 2);
    cr_assert_str_eq(client_hears(client), ":1\r\n:2\r\n");
    cr_assert_eq(dropped, 2);
}

Test(continuation, the_status_is_asked_for_without_a_leader)
{
    desk_status(1, false);
    begin();
    session_ask_status(session, finish, drop, "status");
    end();
    cr_assert_str_eq(desk_asked(), "STATUS");
    cr_assert_eq(finished, 0);
    desk_status(1, false);
    cr_assert_eq(finished, 1);
    cr_assert_eq(dropped, 1);
    cr_assert_str_eq(client_hears(client), ":1\r\n");
}

Test(continuation, a_leader_is_awaited_only_if_there_is_none)
{
    begin();
    session_await_leader(session, finish_plain);
    cr_assert_eq(finished, 1);
    cr_assert_null(session->current);
    end();
    cr_assert_str_eq(client_hears(client), "+open\r\n");
    desk_status(1, false);
    begin();
    session_await_leader(session, finish_plain);
    end();
    desk_status(1, false);
    cr_assert_eq(finished, 1);
    desk_status(2, true);
    cr_assert_str_eq(client_hears(client), "+open\r\n");
}

Test(continuation, nothing_is_read_until_the_awaited_time_has_come)
{
    begin();
    session_await_time(session, clock_now_us() + DESK_TIMEOUT_US, finish_plain);
    end();
    client_says(client, "PING\r\n");
    cr_assert_str_eq(client_hears(client), "");
    cr_assert(client_is_paused(client));
    desk_pass(DESK_TIMEOUT_US / 2);
    cr_assert_eq(finished, 0);
    desk_pass(DESK_TIMEOUT_US + 1000);
    cr_assert_str_eq(client_hears(client), "+open\r\n+PONG\r\n");
}

Test(continuation, a_command_can_await_the_answers_to_all_earlier_ones)
{
    client_says(client, "SET a 1\r\n");
    begin();
    session_await_turn(session, finish_plain);
    end();
    client_says(client, "PING\r\n");
    cr_assert_eq(finished, 0);
    desk_applies(0, "+OK\r\n");
    cr_assert_eq(finished, 1);
    cr_assert_str_eq(client_hears(client), "+OK\r\n+open\r\n+PONG\r\n");
}

static void ask_again(struct session *from, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    session_ask_store(from, STORE_DBSIZE, NULL, 0, finish, drop, context);
}

Test(continuation, a_command_may_ask_again_with_the_same_context)
{
    begin();
    session_ask_status(session, ask_again, drop, "second");
    end();
    desk_status(1, true);
    cr_assert_eq(dropped, 0);
    cr_assert_str_eq(desk_asked(), "STATUS; dbsize");
    desk_reads(0, "bytes");
    cr_assert_str_eq(heard, "second bytes");
    cr_assert_eq(dropped, 1);
    cr_assert_str_eq(client_hears(client), ":1\r\n");
}
