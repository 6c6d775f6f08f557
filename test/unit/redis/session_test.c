#include "redis/session.h"

#include <string.h>

#include "unit/lib/desk.h"
#include "redis/transactions/transaction.h"

static struct client *client;

static void prepare(void)
{
    desk_open();
    client = client_open();
}

TestSuite(session, .init = prepare, .fini = desk_close, .timeout = 60);

static void hears(const char *said, const char *heard)
{
    client_says(client, said);
    cr_assert_str_eq(client_hears(client), heard);
}

/* ---- Requests ---- */

Test(session, only_commands_for_the_store_are_sent_to_the_leader)
{
    hears("PING\r\n", "+PONG\r\n");
    cr_assert_str_eq(desk_asked(), "");
    hears("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "");
    cr_assert_str_eq(desk_asked(), "get a");
}

Test(session, an_unknown_command_does_not_close_the_connection)
{
    hears("foo a b\r\nPING\r\n", "-ERR unknown command 'foo', with args beginning with: 'a' 'b' \r\n+PONG\r\n");
    hears("CLIENT FOO\r\nGET\r\n", "-ERR unknown subcommand 'FOO'. Try CLIENT HELP.\r\n"
                                   "-ERR wrong number of arguments for 'get' command\r\n");
    cr_assert_not(client_is_closing(client));
}

Test(session, an_empty_line_is_no_request)
{
    hears("\r\n\r\nPING\r\n*0\r\n", "+PONG\r\n");
}

Test(session, commands_of_a_container_keep_their_second_word)
{
    client_says(client, "OBJECT ENCODING a\r\n");
    cr_assert_str_eq(desk_asked(), "object ENCODING a");
}

Test(session, after_hello_3_the_store_is_asked_for_resp3)
{
    client_says(client, "GET a\r\nHELLO 3\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a; 3:get a");
    hears("RESET\r\n", "");
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a");
}

Test(session, client_reply_off_silences_all_until_on_and_skip_the_next_one)
{
    hears("SET a 1\r\nCLIENT REPLY SKIP\r\nSET b 1\r\nINCR c\r\n", "");
    desk_asked();
    desk_applies(0, "+1\r\n");
    desk_applies(1, "+2\r\n");
    desk_applies(2, "+3\r\n");
    cr_assert_str_eq(client_hears(client), "+1\r\n+3\r\n");
    hears("CLIENT REPLY OFF\r\nPING\r\nFOO\r\nSET a 1\r\nCLIENT REPLY ON\r\nPING\r\n", "");
    desk_asked();
    desk_applies(3, "+4\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n+PONG\r\n");
    hears("CLIENT REPLY SKIP\r\nPING\r\nPING\r\n", "+PONG\r\n");
}

Test(session, quit_is_answered_in_its_turn_and_ends_the_connection)
{
    client_says(client, "SET a 1\r\nQUIT\r\nSET b 1\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1");
    cr_assert_not(client_is_closing(client));
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n+OK\r\n");
    cr_assert(client_is_closing(client));
}

Test(session, a_malformed_request_is_answered_in_its_turn_and_ends_the_connection)
{
    client_says(client, "GET a\r\n*1\r\nPING\r\nGET b\r\n");
    cr_assert_str_eq(desk_asked(), "get a");
    cr_assert_not(client_is_closing(client));
    desk_reads(0, "$-1\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n-ERR Protocol error: expected '$', got 'P'\r\n");
    cr_assert(client_is_closing(client));
    cr_assert_eq(desk_count_lines("Client 127.0.0.1:50322 is closed: Protocol error: expected"), 1);
}

Test(session, a_request_that_is_too_large_is_refused_and_the_others_are_carried_out)
{
    static const char LARGE[] = "-ERR the request is too large; max_request_bytes is 4096\r\n";
    char value[10000];
    memset(value, 'v', sizeof value);
    for (int i = 0; i < 2; i++) {
        client_says(client, i == 0 ? "GET a\r\n" : "MULTI\r\n");
        client_says(client, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$10000\r\n");
        client_says_bytes(client, value, sizeof value);
        cr_assert_eq(client_left(client), 0);
        client_says(client, i == 0 ? "\r\nGET b\r\n" : "\r\nEXEC\r\n");
    }
    cr_assert_str_eq(desk_asked(), "get a; get b");
    desk_reads(0, "$-1\r\n");
    desk_reads(1, "$-1\r\n");
    const char *heard = client_hears(client);
    cr_assert(strstr(heard, LARGE) == heard + strlen("$-1\r\n"));
    cr_assert_not_null(strstr(heard, "+OK\r\n-ERR the request is too large; max_request_bytes is 4096\r\n-EXECABORT"));
    cr_assert_not(client_is_closing(client));
}

/* Browsers send such lines for a form on a web page, or when the page asks for an https: address here. */
Test(session, a_browser_cannot_send_commands)
{
    static const char *const FORMS[] = {"POST / HTTP/1.1\r\nOrigin: x\r\n\r\nSET a 1\r\n",
                                        "PUT / HTTP/1.1\r\nHost: x\r\n\r\nSET a 1\r\n",
                                        "\x16\x03\x01\x02 and so on\nSET a 1\r\n"};
    for (size_t i = 0; i < sizeof FORMS / sizeof *FORMS; i++) {
        struct client *browser = client_open();
        client_says(browser, FORMS[i]);
        cr_assert_str_eq(desk_asked(), "");
        cr_assert_not_null(strstr(client_hears(browser), "-ERR this is no web server\r\n"));
        cr_assert(client_is_closing(browser));
        client_close(browser);
    }
    cr_assert_eq(desk_count_lines("it speaks HTTP"), 1, "one line a second is enough");
}

/* ---- Bytes ---- */

Test(session, a_request_may_come_byte_by_byte)
{
    const char *text = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$5\r\nhello\r\nGET a\r\n";
    for (size_t i = 0; i < strlen(text); i++)
        client_says_bytes(client, text + i, 1);
    cr_assert_str_eq(desk_asked(), "set a hello; get a behind");
}

Test(session, a_session_reports_how_many_bytes_a_large_request_needs)
{
    const char *text = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3000\r\nhello";
    size_t wanted;
    size_t used = session_bytes(client_session(client), (const uint8_t *)text, strlen(text), &wanted);
    cr_assert_eq(used, 0);
    cr_assert_gt(wanted, strlen(text));
}

/* ---- RESET ---- */

Test(session, reset_forgets_the_transaction_the_name_the_protocol_and_the_watches)
{
    client_says(client, "HELLO 3\r\nCLIENT SETNAME me\r\nWATCH a\r\nMULTI\r\n");
    struct session *session = client_session(client);
    cr_assert_str_eq(session->name, "me");
    client_says(client, "RESET\r\n");
    cr_assert_null(session->name);
    cr_assert_null(session->transaction);
    cr_assert_null(session->watches);
    cr_assert_eq(session->protocol, 2);
    cr_assert_eq(transaction_queue_count(session), -1);
}
