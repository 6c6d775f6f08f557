#include "redis/queue/precedence.h"

#include <string.h>

#include "redis/waiting/census.h"
#include "unit/lib/desk.h"

TestSuite(precedence, .init = desk_open, .fini = desk_close, .timeout = 60);

static struct client *says(const char *lines)
{
    struct client *client = client_open();
    client_says(client, lines);
    return client;
}

/* Returns whether a command waits for the errand that a change of subscriptions has caused. */
static bool waits_for(const char *change, const char *command)
{
    desk_close();
    desk_open();
    says(change);
    cr_assert_str_eq(desk_asked(), "REGISTER");
    says(command);
    bool waits = desk_asked()[0] == '\0';
    desk_applies(0, ":1\r\n");
    cr_assert_eq(desk_asked()[0] != '\0', waits, "%s", command);
    return waits;
}

Test(precedence, only_requests_that_could_notice_a_change_wait_for_it)
{
    cr_assert(waits_for("SUBSCRIBE a\r\n", "PUBLISH a x\r\n"));
    cr_assert(waits_for("SSUBSCRIBE a\r\n", "SPUBLISH a x\r\n"));
    cr_assert(waits_for("PSUBSCRIBE a*\r\n", "PUBLISH ab x\r\n"));
    cr_assert(waits_for("SUBSCRIBE a\r\n", "MULTI\r\nSET k v\r\nPUBLISH a x\r\nEXEC\r\n"));
    cr_assert(waits_for("SUBSCRIBE a\r\n", "EVAL return 0\r\n"));
    cr_assert(waits_for("SUBSCRIBE a\r\n", "PUBSUB NUMSUB a\r\n"));
    cr_assert(waits_for("SUBSCRIBE __keyspace@0__:k\r\n", "SET k v\r\n"));
    cr_assert(waits_for("PSUBSCRIBE *\r\n", "SET k v\r\n"));
    cr_assert(waits_for("PSUBSCRIBE __[k]*\r\n", "BLPOP k 0\r\n"));
    cr_assert_not(waits_for("SUBSCRIBE a\r\n", "PUBLISH b x\r\n"));
    cr_assert_not(waits_for("PSUBSCRIBE a*\r\n", "SET k v\r\n"));
    cr_assert_not(waits_for("PSUBSCRIBE *\r\n", "GET k\r\n"));
}

Test(precedence, a_request_waits_for_the_errand_with_its_change_and_for_no_later_one)
{
    struct client *first = says("SUBSCRIBE a\r\n");
    says("SUBSCRIBE b\r\n");
    says("PUBLISH b x\r\n");
    desk_applies(0, ":1\r\n");
    cr_assert_str_eq(desk_asked(), "REGISTER; REGISTER");
    client_close(first);
    says("PUBLISH a x\r\n");
    says("SUBSCRIBE b\r\n");
    desk_applies(1, ":1\r\n");
    cr_assert_str_eq(desk_asked(), "publish b x; REGISTER");
}

Test(precedence, a_request_waits_while_the_errand_is_repeated)
{
    says("SUBSCRIBE a\r\n");
    says("PUBLISH a x\r\n");
    desk_status(2, true);
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    desk_applies(1, ":0\r\n");
    cr_assert_str_eq(desk_asked(), "REGISTER; REGISTER; REGISTER");
    desk_applies(2, ":1\r\n");
    cr_assert_str_eq(desk_asked(), "publish a x");
}

#define FULL "-MISCONF the disks are full\r\n"

Test(precedence, a_refused_errand_holds_nothing_up)
{
    says("PSUBSCRIBE *\r\n");
    says("DEL k\r\n");
    desk_reply(0, OUTCOME_REFUSED, 0, FULL);
    cr_assert_str_eq(desk_asked(), "REGISTER; del k");
}

static void assert_has_failed(struct client *subscriber)
{
    const char *heard = client_hears(subscriber);
    cr_assert_not_null(strstr(heard, "-CLUSTERDOWN the leader has refused"), "%s", heard);
    cr_assert(client_is_closing(subscriber));
}

Test(precedence, a_subscribe_fails_if_a_refusal_lets_a_publish_overtake_it)
{
    desk_serve_tools();
    struct client *first = says("SUBSCRIBE a\r\n"), *second = says("MULTI\r\nSUBSCRIBE b\r\nEXEC\r\n");
    says("PUBLISH a x\r\n");
    says("PUBLISH b x\r\n");
    desk_reply(0, OUTCOME_REFUSED, 0, FULL);
    cr_assert_str_eq(desk_asked(), "REGISTER; publish a x; REGISTER");
    assert_has_failed(first);
    cr_assert_not(client_is_closing(second));
    desk_reply(2, OUTCOME_REFUSED, 0, FULL);
    cr_assert_str_eq(desk_asked(), "publish b x");
    assert_has_failed(second);
}

static void report(uint64_t ticket)
{
    uint64_t head[REGISTER_FIELD_COUNT] = {[REGISTER_PROCESS] = desk_sessions()->process_id,
                                           [REGISTER_TICKET] = ticket};
    census_take_report(desk_sessions(), text_from_u64s(head, REGISTER_FIELD_COUNT));
}

Test(precedence, a_refusal_spares_a_subscribe_that_the_store_has_accepted)
{
    desk_serve_tools();
    struct client *accepted = says("SUBSCRIBE a\r\n"), *refused = says("SUBSCRIBE b\r\n");
    desk_applies(0, ":1\r\n");
    desk_reply(1, OUTCOME_REFUSED, 0, FULL);
    assert_has_failed(refused);
    cr_assert_str_eq(client_hears(accepted), "");
    report(1);
    cr_assert_not_null(strstr(client_hears(accepted), "subscribe"));
    cr_assert_not(client_is_closing(accepted));
}

Test(precedence, a_reset_succeeds_though_its_errand_is_refused)
{
    struct client *client = says("SUBSCRIBE a\r\n");
    desk_applies(0, ":1\r\n");
    report(1);
    client_hears(client);
    client_says(client, "RESET\r\nPING\r\n");
    desk_reply(1, OUTCOME_REFUSED, 0, FULL);
    cr_assert_str_eq(client_hears(client), "+RESET\r\n+PONG\r\n");
    cr_assert_not(client_is_closing(client));
}

Test(precedence, a_subscribe_behind_a_refused_errand_keeps_its_place)
{
    says("SUBSCRIBE a\r\n");
    struct client *later = says("SUBSCRIBE b\r\n");
    says("PUBLISH b x\r\n");
    desk_reply(0, OUTCOME_REFUSED, 0, FULL);
    cr_assert_str_eq(desk_asked(), "REGISTER; REGISTER");
    desk_applies(1, ":1\r\n");
    cr_assert_str_eq(desk_asked(), "publish b x");
    cr_assert_not(client_is_closing(later));
}

Test(precedence, a_reset_does_not_overtake_a_publish_of_its_connection)
{
    struct client *client = says("HELLO 3\r\nSUBSCRIBE a\r\n");
    uint64_t head[REGISTER_FIELD_COUNT] = {[REGISTER_PROCESS] = desk_sessions()->process_id, [REGISTER_TICKET] = 1};
    cr_assert_str_eq(desk_asked(), "REGISTER");
    census_take_report(desk_sessions(), text_from_u64s(head, REGISTER_FIELD_COUNT));
    desk_applies(0, ":1\r\n");
    client_says(client, "PUBLISH b x\r\nRESET\r\nSUBSCRIBE b\r\n");
    cr_assert_str_eq(desk_asked(), "3:publish b x");
    desk_applies(1, ":0\r\n");
    cr_assert_str_eq(desk_asked(), "REGISTER");
}

Test(precedence, an_xadd_waits_for_a_read_from_now_on_after_a_change_of_the_route)
{
    says("XREAD BLOCK 0 STREAMS s $\r\n");
    says("XADD s 1 f v\r\n");
    cr_assert_str_eq(desk_asked(), "AWAIT; xadd s 1 f v");
    desk_status(2, true);
    says("XADD s 2 f v\r\n");
    says("SET k v\r\n");
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_str_eq(desk_asked(), "set k v; AWAIT");
    desk_reply_bytes(3, OUTCOME_APPLIED, 1, "W\0\0\0\0\0\0\0", 9);
    cr_assert_str_eq(desk_asked(), "xadd s 2 f v");
}

Test(precedence, a_reader_that_is_gone_holds_nothing_up)
{
    struct client *reader = says("XREAD BLOCK 0 STREAMS s $\r\n");
    desk_status(2, true);
    says("XADD s 1 f v\r\n");
    client_close(reader);
    cr_assert_str_eq(desk_asked(), "AWAIT; xadd s 1 f v; ATTEND");
}

#define WAITS "W\0\0\0\0\0\0\0", 9

Test(precedence, an_xadd_waits_for_an_earlier_read_from_now_on_that_stands_in_a_pipeline)
{
    says("SET k v\r\nXREAD BLOCK 0 STREAMS s $\r\n");
    says("XADD s 1 f v\r\n");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(desk_asked(), "set k v; AWAIT");
    desk_reply_bytes(1, OUTCOME_APPLIED, 1, WAITS);
    cr_assert_str_eq(desk_asked(), "xadd s 1 f v");
}

Test(precedence, pipelines_that_add_and_read_do_not_wait_for_each_other)
{
    says("XADD s 1 f v\r\nXREAD BLOCK 0 STREAMS s $\r\n");
    says("XADD s 2 f v\r\nXREAD BLOCK 0 STREAMS s $\r\n");
    desk_applies(0, "$3\r\n1-0\r\n");
    desk_reply_bytes(1, OUTCOME_APPLIED, 1, WAITS);
    cr_assert_str_eq(desk_asked(), "xadd s 1 f v; AWAIT; xadd s 2 f v");
}

Test(precedence, a_reader_that_does_not_read_its_answers_holds_nothing_up)
{
    client_reads_nothing(says("SET k v\r\nXREAD BLOCK 0 STREAMS s $\r\n"));
    says("XADD s 1 f v\r\n");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(desk_asked(), "set k v; xadd s 1 f v");
}

Test(precedence, an_xadd_does_not_time_out_while_the_pipeline_before_the_reader_gets_answers)
{
    struct client *reader = says("SET k 1\r\nSET k 2\r\nXREAD BLOCK 0 STREAMS s $\r\n");
    says("XADD s 1 f v\r\n");
    desk_sessions()->flowing_us = 0;
    desk_applies(0, "+OK\r\n");
    cr_assert_eq(desk_sessions()->flowing_us, client_session(reader)->outcomes.answered_us);
}
