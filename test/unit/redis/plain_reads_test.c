/* Tests of commands that may write or wait, but are sent as plain reads if they do neither. */
#include <stdio.h>

#include "unit/lib/desk.h"

static struct client *client;

static void prepare(void)
{
    desk_open();
    client = client_open();
}

TestSuite(plain_reads, .init = prepare, .fini = desk_close, .timeout = 60);

static const char *asked_for(const char *line)
{
    client_says(client, line);
    return desk_asked();
}

static void answer_last(enum outcome outcome, const char *text)
{
    desk_reply(desk_questions() - 1, outcome, 100 + desk_questions(), text);
}

Test(plain_reads, only_a_command_without_a_writing_option_takes_its_read_only_form)
{
    static const char *const CASES[][2] = {{"SORT store\r\n", "sort_ro store"},
                                           {"SORT a sToRe b\r\n", "sort a sToRe b"},
                                           {"BITFIELD a GET u8 0\r\n", "bitfield_ro a GET u8 0"},
                                           {"BITFIELD a SET u8 0 1\r\n", "bitfield a SET u8 0 1"},
                                           {"BITFIELD a INCRBY u8 0 1\r\n", "bitfield a INCRBY u8 0 1"},
                                           {"GEORADIUS a 1 2 3 m\r\n", "georadius_ro a 1 2 3 m"},
                                           {"GEORADIUS a 1 2 3 m STOREDIST b\r\n", "georadius a 1 2 3 m STOREDIST b"},
                                           {"GEORADIUSBYMEMBER a b 3 m\r\n", "georadiusbymember_ro a b 3 m"}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        client = client_open();
        cr_assert_str_eq(asked_for(CASES[i][0]), CASES[i][1]);
    }
}

#define XREAD "XREAD BLOCK 0 STREAMS s 0\r\n"
#define PLAIN "xread BLOCK 0 STREAMS s 0"

static void find_backlog(void)
{
    cr_assert_str_eq(asked_for(XREAD), "AWAIT");
    answer_last(OUTCOME_APPLIED, "A+first\r\n");
    cr_assert_str_eq(client_hears(client), "+first\r\n");
}

Test(plain_reads, an_xread_needs_no_commit_until_the_backlog_ends)
{
    find_backlog();
    cr_assert_str_eq(asked_for(XREAD XREAD "SET later 1\r\n"), PLAIN);
    answer_last(OUTCOME_READ, "+second\r\n");
    cr_assert_str_eq(desk_asked(), PLAIN);
    answer_last(OUTCOME_READ, "*-1\r\n");
    cr_assert_str_eq(desk_asked(), "AWAIT");
    cr_assert_str_eq(client_hears(client), "+second\r\n");
    answer_last(OUTCOME_APPLIED, "A*-1\r\n");
    cr_assert_str_eq(desk_asked(), "set later 1");
    answer_last(OUTCOME_APPLIED, "+OK\r\n");
    cr_assert_str_eq(asked_for(XREAD), "AWAIT");
}

Test(plain_reads, an_xread_from_now_on_is_never_tried_first)
{
    find_backlog();
    cr_assert_str_eq(asked_for("XREAD BLOCK 0 STREAMS s t 0 $\r\n"), "AWAIT");
}

Test(plain_reads, an_xread_that_is_tried_first_can_be_unblocked)
{
    char line[64];
    find_backlog();
    cr_assert_str_eq(asked_for(XREAD), PLAIN);
    struct client *other = client_open();
    snprintf(line, sizeof line, "CLIENT UNBLOCK %llu\r\n", (unsigned long long)client_session(client)->id);
    client_says(other, line);
    cr_assert_str_eq(client_hears(other), "");
    answer_last(OUTCOME_READ, "*-1\r\n");
    cr_assert_str_eq(desk_asked(), "AWAIT");
    answer_last(OUTCOME_APPLIED, "A*-1\r\n");
    cr_assert_str_eq(client_hears(client), "*-1\r\n");
    desk_pass(0);
    cr_assert_str_eq(client_hears(other), ":1\r\n");
}
