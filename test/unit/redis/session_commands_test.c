#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "unit/lib/beside_redis.h"

TestSuite(session_commands, .init = desk_open, .fini = desk_close, .timeout = 60);

static void check(const char *lines, const char *answer)
{
    cr_assert_str_eq(desk_answers(lines), answer, "%s", lines);
}

Test(session_commands, ping_and_echo_answer)
{
    check("PING\r\n", "+PONG\r\n");
    check("ping hi\r\n", "$2\r\nhi\r\n");
    check("PING a b\r\n", "-ERR wrong number of arguments for 'ping' command\r\n");
    check("ECHO hi\r\n", "$2\r\nhi\r\n");
}

Test(session_commands, lolwut_names_the_version_and_no_module_is_listed)
{
    cr_assert_not_null(strstr(desk_answers("LOLWUT\r\n"), ", as Redis ver. 7."));
    cr_assert_not_null(strstr(desk_answers("LOLWUT VERSION 5\r\n"), "\r\nmailraft "));
    check("MODULE LIST\r\n", "*0\r\n");
}

Test(session_commands, select_chooses_the_database_of_later_commands)
{
    struct client *client = client_open();
    client_says(client,
                "SET a 1\r\nSELECT 15\r\nSET a 1\r\nSELECT 16\r\nSELECT x\r\nSET a 2\r\nSELECT 0\r\nSET a 3\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; 15:set a 1; 15:set a 2; set a 3");
    for (size_t i = 0; i < 4; i++)
        desk_applies(i, "+SET\r\n");
    cr_assert_str_eq(client_hears(client), "+SET\r\n+OK\r\n+SET\r\n-ERR DB index is out of range\r\n"
                                           "-ERR value is not an integer or out of range\r\n+SET\r\n+OK\r\n+SET\r\n");
}

Test(session_commands, each_client_has_a_database_of_its_own)
{
    struct client *first = client_open(), *second = client_open();
    client_says(first, "SELECT 3\r\n");
    client_says(second, "GET a\r\n");
    client_says(first, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a; 3:get a");
}

Test(session_commands, quit_answers_and_closes)
{
    struct client *client = client_open();
    client_says(client, "QUIT\r\nPING\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
    cr_assert(client_is_closing(client));
}

Test(session_commands, reset_makes_a_connection_as_it_was)
{
    struct client *client = client_open();
    client_says(client, "SELECT 5\r\nHELLO 3 SETNAME me\r\nMULTI\r\nSET a 1\r\nCLIENT REPLY OFF\r\n");
    client_hears(client);
    client_says(client, "RESET\r\n");
    cr_assert_str_eq(client_hears(client), "+RESET\r\n");
    client_says(client, "CLIENT GETNAME\r\nEXEC\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n-ERR EXEC without MULTI\r\n");
    client_says(client, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "get a");
}

#define HELLO_FACTS(proto)                                                                                             \
    "$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n$5\r\nproto\r\n:" proto "\r\n$2\r\nid\r\n:1\r\n"   \
    "$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n"

Test(session_commands, hello_agrees_upon_a_version_and_answers_in_it)
{
    struct client *client = client_open();
    client_says(client, "HELLO\r\n");
    cr_assert_str_eq(client_hears(client), "*14\r\n" HELLO_FACTS("2"));
    client_says(client, "HELLO 3\r\n");
    cr_assert_str_eq(client_hears(client), "%7\r\n" HELLO_FACTS("3"));
    client_says(client, "HELLO\r\n");
    cr_assert_str_eq(client_hears(client), "%7\r\n" HELLO_FACTS("3"));
    client_says(client, "HELLO 2\r\n");
    cr_assert_str_eq(client_hears(client), "*14\r\n" HELLO_FACTS("2"));
}

Test(session_commands, a_hello_that_fails_leaves_the_version_as_it_was)
{
    check("HELLO 4\r\nCLIENT GETNAME\r\n", "-NOPROTO unsupported protocol version\r\n$-1\r\n");
    check("HELLO 3 AUTH other x\r\nCLIENT GETNAME\r\n",
          "-WRONGPASS invalid username-password pair or user is disabled.\r\n$-1\r\n");
    check("HELLO 3 SETNAME a FOO\r\nCLIENT GETNAME\r\n", "-ERR Syntax error in HELLO option 'FOO'\r\n$-1\r\n");
}

Test(session_commands, connection_commands_are_answered_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    desk_sessions()->settings.debug_commands = true;
    real_redis_start(&redis);
    assert_same_as_redis(&redis, "PING\r\nPING a\r\nPING a b\r\nECHO a\r\nECHO\r\nRESET\r\nRESET a\r\n");
    assert_same_as_redis(
        &redis,
        "SELECT 0\r\nSELECT 1\r\nSELECT 15\r\nSELECT 16\r\nSELECT -1\r\nSELECT 99\r\nSELECT x\r\nSELECT 3000000000\r\n"
        "SELECT 99999999999999999999\r\nSELECT\r\n");
    assert_same_as_redis(&redis, "AUTH a\r\nAUTH default x\r\nAUTH DEFAULT x\r\nAUTH foo x\r\nAUTH a b c\r\nAUTH\r\n");
    assert_same_as_redis(&redis, "HELLO\r\nHELLO 3\r\nHELLO\r\nHELLO 2\r\nHELLO 1\r\nHELLO 4\r\nHELLO x\r\nHELLO 02\r\n"
                                 "HELLO 2 FOO\r\nHELLO 2 AUTH a\r\nHELLO 2 AUTH a b\r\nHELLO 2 SETNAME\r\n");
    assert_same_as_redis(&redis, "HELLO 3 AUTH default b SETNAME c\r\nCLIENT GETNAME\r\nHELLO 2 SETNAME x FOO\r\n"
                                 "CLIENT GETNAME\r\nHELLO 3 AUTH foo bar FOO\r\nHELLO 2 SETNAME \"a b\"\r\n");
    assert_same_as_redis(&redis, "NOSUCH\r\nnosuch a b\r\nCLIENT\r\nCLIENT NOSUCH\r\nOBJECT NOSUCH a\r\nGET\r\n"
                                 "DEBUG SLEEP\r\n");
    real_redis_stop(&redis);
}

/* ---- DEBUG ---- */

Test(session_commands, debug_is_refused_unless_the_config_allows_it)
{
    desk_sessions()->settings.debug_commands = false;
    cr_assert(strstr(desk_answers("DEBUG SLEEP 0\r\n"), "-ERR DEBUG command not allowed") != NULL);
}

Test(session_commands, a_client_that_sleeps_is_not_read_from_until_it_wakes)
{
    struct client *client = client_open(), *other = client_open();
    desk_sessions()->settings.debug_commands = true;
    client_says(client, "DEBUG SLEEP 0.5\r\nPING\r\n");
    client_says(other, "PING\r\n");
    cr_assert_str_eq(client_hears(client), "");
    cr_assert_str_eq(client_hears(other), "+PONG\r\n");
    desk_pass(499 * 1000);
    desk_pass(501 * 1000);
    cr_assert_str_eq(client_hears(client), "+OK\r\n+PONG\r\n");
}

Test(session_commands, an_invalid_time_to_sleep_counts_as_zero)
{
    struct client *client = client_open();
    desk_sessions()->settings.debug_commands = true;
    client_says(client, "DEBUG SLEEP x\r\nDEBUG SLEEP -1\r\n");
    desk_pass(0);
    desk_pass(0);
    cr_assert_str_eq(client_hears(client), "+OK\r\n+OK\r\n");
    client_says(client, "DEBUG FOO\r\n");
    cr_assert_str_eq(client_hears(client),
                     "-ERR unknown subcommand or wrong number of arguments for 'FOO'. Try DEBUG HELP.\r\n");
    client_says(client, "DEBUG HELP\r\n");
    cr_assert_eq(strncmp(client_hears(client), "*5\r\n+DEBUG <subcommand>", 23), 0);
}

/* ---- With a password ---- */

static struct secret *require_password(void)
{
    struct secret *password = desk_sessions()->settings.password = secret_new();
    secret_set(password, "sesame");
    return password;
}

Test(session_commands, a_client_that_must_log_in_gets_the_answers_of_redis, NEEDS("Redis 7.4"))
{
    static const char *const LINES[] = {
        "PING\r\nGET a\r\nSET a 1\r\nINFO\r\nCOMMAND\r\nSUBSCRIBE a\r\nEVAL 'return 1' 0\r\nCLIENT REPLY OFF\r\n",
        "NOSUCH a\r\nGET\r\nCONFIG NOSUCH\r\nCONFIG GET requirepass\r\n",
        "WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\nDISCARD\r\nEXEC a\r\nAUTH sesame\r\nEXEC\r\n",
        "AUTH\r\nAUTH ''\r\nAUTH sesam\r\nAUTH Sesame\r\nAUTH \"sesame\\x00\"\r\nAUTH a b c\r\nPING\r\n",
        "AUTH other sesame\r\nAUTH DEFAULT sesame\r\nPING\r\nAUTH default sesame\r\nPING\r\n",
        "RESET\r\nAUTH sesame\r\nAUTH wrong\r\nPING\r\nRESET\r\nPING\r\n",
        "AUTH sesame\r\nMULTI\r\nRESET\r\nEXEC\r\n",
        "HELLO\r\nHELLO 3\r\nHELLO 4 AUTH default sesame\r\nHELLO 3 AUTH default wrong\r\nPING\r\n",
        "HELLO 3\r\nHELLO 3 AUTH sesame\r\nAUTH sesame\r\nCLIENT GETNAME\r\n",
        "HELLO 3 AUTH default sesame SETNAME a\r\nCLIENT GETNAME\r\n",
        "HELLO 3 SETNAME a\r\nAUTH sesame\r\nCLIENT GETNAME\r\n",
        "DEL 1 2 3 4 5 6 7 8 9 10 11\r\n",
    };
    struct real_redis redis;
    real_redis_start(&redis);
    free(redis_answers(&redis, "CONFIG SET requirepass sesame\r\n"));
    struct secret *password = require_password();
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        assert_same_as_redis(&redis, LINES[i]);
    cr_assert_str_empty(desk_asked());
    real_redis_stop(&redis);
    secret_free(password);
}

Test(session_commands, only_small_requests_are_read_before_the_login)
{
    struct secret *password = require_password();
    check("*10\r\n$16384\r\n", "");
    check("*11\r\n", "-ERR Protocol error: unauthenticated multibulk length\r\n");
    check("*1\r\n$16385\r\n", "-ERR Protocol error: unauthenticated bulk length\r\n");
    check("AUTH sesame\r\n*11\r\n$16385\r\n", "+OK\r\n");
    secret_free(password);
}

static size_t allocated_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

Test(session_commands, an_idle_stranger_holds_neither_its_last_request_nor_a_long_name)
{
    static char line[60020];
    struct secret *password = require_password();
    desk_sessions()->settings.request_bytes_max = sizeof line;
    struct client *client = client_open();
    char *end = stpcpy(line, "DEL");
    for (int i = 0; i < 30000; i++)
        end = stpcpy(end, " a");
    strcpy(end, "\r\n");
    size_t before = allocated_bytes();
    client_says(client, line);
    cr_assert_str_eq(client_hears(client), "-NOAUTH Authentication required.\r\n");
    cr_assert_lt(allocated_bytes(), before + 30000 * sizeof(struct text));
    snprintf(line, sizeof line, "HELLO 2 SETNAME %0257d\r\nAUTH sesame\r\nCLIENT GETNAME\r\n", 0);
    cr_assert_not_null(strstr(desk_answers(line), "at the same time\r\n+OK\r\n$-1\r\n"));
    secret_free(password);
}

Test(session_commands, a_client_must_log_in_within_256_requests)
{
    struct secret *password = require_password();
    struct client *client = client_open();
    for (int round = 0; round < 3; round++) {
        for (int i = 0; i < 255 + (round == 2); i++)
            client_says(client, i % 2 == 0 ? "RESET\r\n" : "\r\n");
        client_hears(client);
        client_says(client, "AUTH sesame\r\nRESET\r\n");
        cr_assert_str_eq(client_hears(client),
                         round < 2 ? "+OK\r\n+RESET\r\n" : "-ERR too many requests without authentication\r\n");
    }
    cr_assert(client_is_closing(client));
    secret_free(password);
}

Test(session_commands, a_stranger_does_not_take_the_turn_of_a_transaction)
{
    struct secret *password = require_password();
    struct client *client = client_open(), *stranger = client_open();
    char lines[1100];
    snprintf(lines, sizeof lines, "AUTH sesame\r\nMULTI\r\nSET a %01000d\r\n", 0);
    client_says(client, lines);
    desk_sessions()->settings.flight_bytes_max = 1000; /* so only one session may gather more */
    client_says(stranger, "WATCH a\r\n");
    client_says(client, "SET b 1\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    secret_free(password);
}

Test(session_commands, failed_logins_are_counted_and_logged_once_a_second_without_the_password)
{
    struct secret *password = require_password();
    int64_t began_us = clock_now_us();
    for (int i = 0; i < 50; i++)
        desk_answers("AUTH sesame?\r\nHELLO 3 AUTH sesame sesame\r\n");
    int64_t seconds = (clock_now_us() - began_us) / 1000000;
    struct client *client = client_open();
    client_says(client, "AUTH sesame\r\nINFO stats\r\n");
    desk_status(1, true);
    cr_assert_not_null(strstr(client_hears(client), "acl_access_denied_auth:100\r\n"));
    check("AUTH sesame\r\nCONFIG GET requirepass\r\n", "+OK\r\n*2\r\n$11\r\nrequirepass\r\n$8\r\n(hidden)\r\n");
    int lines = desk_count_lines("Refused the login of client");
    cr_assert(lines >= 1 && lines <= 1 + seconds);
    cr_assert_eq(desk_count_lines("sesame"), 0);
    secret_free(password);
}
