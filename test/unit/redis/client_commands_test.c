#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "unit/lib/beside_redis.h"

TestSuite(client_commands, .init = desk_open, .fini = desk_close, .timeout = 60);

static void check(const char *lines, const char *answer)
{
    cr_assert_str_eq(desk_answers(lines), answer, "%s", lines);
}

/* ---- Names ---- */

Test(client_commands, a_name_is_kept_until_an_empty_one_takes_it_away)
{
    check("CLIENT GETNAME\r\nCLIENT SETNAME me\r\nCLIENT GETNAME\r\n", "$-1\r\n+OK\r\n$2\r\nme\r\n");
    check("CLIENT SETNAME me\r\nCLIENT SETNAME \"\"\r\nCLIENT GETNAME\r\n", "+OK\r\n+OK\r\n$-1\r\n");
}

Test(client_commands, a_name_that_would_spoil_the_list_is_refused)
{
    check("CLIENT SETNAME a\r\nCLIENT SETNAME \"b c\"\r\nCLIENT SETNAME \"b\\n\"\r\nCLIENT GETNAME\r\n",
          "+OK\r\n-ERR Client names cannot contain spaces, newlines or special characters.\r\n"
          "-ERR Client names cannot contain spaces, newlines or special characters.\r\n$1\r\na\r\n");
}

Test(client_commands, a_name_has_no_more_than_512_bytes)
{
    char lines[1200];
    snprintf(lines, sizeof lines, "CLIENT SETNAME %0512d\r\nCLIENT SETINFO LIB-VER %0513d\r\n", 0, 0);
    check(lines, "+OK\r\n-ERR LIB-VER cannot be longer than 512 bytes.\r\n");
}

Test(client_commands, a_library_tells_its_name_and_version)
{
    check("CLIENT SETINFO LIB-NAME x\r\nCLIENT SETINFO lib-ver 1.2\r\n", "+OK\r\n+OK\r\n");
    check("CLIENT SETINFO FOO x\r\nCLIENT SETINFO LIB-NAME \"a b\"\r\n",
          "-ERR Unrecognized option 'FOO'\r\n"
          "-ERR LIB-NAME cannot contain spaces, newlines or special characters.\r\n");
}

Test(client_commands, ids_count_up)
{
    struct client *first = client_open(), *second = client_open();
    client_says(first, "CLIENT ID\r\n");
    client_says(second, "CLIENT ID\r\n");
    cr_assert_str_eq(client_hears(first), ":1\r\n");
    cr_assert_str_eq(client_hears(second), ":2\r\n");
}

/* ---- INFO and LIST ---- */

/* Writes the names of the fields in the first line of an answer. */
static void field_names(const char *answer, char *names, size_t room)
{
    const char *at = strstr(answer, "id=");
    size_t size = 0;
    cr_assert_not_null(at, "%s", answer);
    for (; *at && *at != '\n' && size + 2 < room; at += strcspn(at, " \n") + (at[strcspn(at, " \n")] == ' ')) {
        size_t length = strcspn(at, "=");
        memcpy(names + size, at, length);
        size += length;
        names[size++] = ' ';
    }
    names[size] = '\0';
}

static void check_fact(const char *answer, const char *fact)
{
    cr_assert(strstr(answer, fact) != NULL, "%s in %s", fact, answer);
}

Test(client_commands, client_info_reports_the_connection)
{
    struct client *client = client_open();
    client_says(client, "HELLO 3\r\nCLIENT SETNAME me\r\nCLIENT SETINFO LIB-NAME x\r\nCLIENT NO-EVICT on\r\n");
    client_hears(client);
    client_says(client, "CLIENT INFO\r\n");
    const char *answer = client_hears(client);
    cr_assert_eq(answer[0], '=', "%s", answer);
    check_fact(answer, "txt:id=1 addr=127.0.0.1:50322 laddr=127.0.0.1:6401 fd=-1 name=me age=0 idle=0 flags=e db=0 ");
    check_fact(answer, " multi=-1 ");
    check_fact(answer, " cmd=client|info user=default redir=-1 resp=3 lib-name=x lib-ver= tot-net-in=");
}

Test(client_commands, client_list_can_be_limited_to_some_clients)
{
    struct client *first = client_open(), *second = client_open();
    client_says(second, "SELECT 12\r\nSUBSCRIBE a\r\n");
    client_says(first, "CLIENT LIST\r\n");
    const char *answer = client_hears(first);
    check_fact(answer, "id=1 ");
    check_fact(answer, "\nid=2 ");
    check_fact(answer, " flags=P db=12 sub=1 psub=0 ");
    client_says(first, "CLIENT LIST TYPE pubsub\r\n");
    answer = client_hears(first);
    cr_assert_null(strstr(answer, "id=1 "), "%s", answer);
    check_fact(answer, "id=2 ");
    client_says(first, "CLIENT LIST TYPE normal\r\n");
    answer = client_hears(first);
    cr_assert_null(strstr(answer, "id=2 "), "%s", answer);
    check_fact(answer, "id=1 ");
    client_says(first, "CLIENT LIST TYPE replica\r\n");
    cr_assert_str_eq(client_hears(first), "$0\r\n\r\n");
    client_says(first, "CLIENT LIST ID 9 2\r\n");
    answer = client_hears(first);
    cr_assert_null(strstr(answer, "id=1 "), "%s", answer);
    check_fact(answer, "id=2 ");
}

/* ---- KILL ---- */

Test(client_commands, client_kill_selects_by_id_address_and_type)
{
    struct client *self = client_open(), *other = client_open();
    client_says(self, "CLIENT KILL ID 9\r\nCLIENT KILL ID 2 LADDR 1.2.3.4:5\r\nCLIENT KILL TYPE pubsub\r\n");
    cr_assert_str_eq(client_hears(self), ":0\r\n:0\r\n:0\r\n");
    cr_assert_not(client_is_closing(other));
    client_says(self, "CLIENT KILL LADDR 127.0.0.1:6401\r\n");
    cr_assert_str_eq(client_hears(self), ":1\r\n");
    cr_assert(client_is_closing(other));
    cr_assert_not(client_is_closing(self));
}

Test(client_commands, client_kill_spares_its_own_client_unless_told_otherwise)
{
    struct client *client = client_open();
    client_says(client, "CLIENT KILL ID 1\r\n");
    cr_assert_str_eq(client_hears(client), ":0\r\n");
    client_says(client, "CLIENT KILL ID 1 SKIPME no\r\n");
    cr_assert_str_eq(client_hears(client), ":1\r\n");
    cr_assert(client_is_closing(client));
}

Test(client_commands, a_killed_client_still_gets_its_answers)
{
    struct client *self = client_open(), *other = client_open();
    client_says(other, "SET a 1\r\n");
    client_says(self, "CLIENT KILL ID 2\r\n");
    cr_assert_not(client_is_closing(other));
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(client_hears(other), "+OK\r\n");
    cr_assert(client_is_closing(other));
}

static struct client *open_blocked(const char *requests)
{
    struct client *client = client_open();
    client_says(client, requests);
    return client;
}

Test(client_commands, killed_clients_that_block_are_closed_without_a_reply_and_the_killer_gets_one)
{
    struct client *self = client_open(), *first = open_blocked("BLPOP q 0\r\n");
    struct client *second = open_blocked("INCR a\r\nBLPOP q 0\r\n"), *third = open_blocked("WAIT 5 0\r\n");
    desk_reply(2, OUTCOME_COUNTED, 2, "");
    client_says(self, "CLIENT KILL TYPE normal\r\nECHO a\r\n");
    cr_assert_str_eq(client_hears(self), ":3\r\n$1\r\na\r\n");
    desk_applies(1, ":1\r\n");
    desk_applies(0, "A+too late\r\n");
    cr_assert_str_eq(client_hears(first), "");
    cr_assert_str_eq(client_hears(second), ":1\r\n");
    cr_assert_str_eq(client_hears(third), "");
    cr_assert(client_is_closing(first) && client_is_closing(second) && client_is_closing(third));
    cr_assert_str_eq(client_hears(self), "");
}

Test(client_commands, the_queue_of_a_killed_client_is_not_touched_before_the_end_of_the_round)
{
    static const char KILL[] = "CLIENT KILL ID 2\r\n";
    struct client *self = client_open(), *blocked = open_blocked("BLPOP q 0\r\n");
    size_t wanted;
    sessions_calls(desk_sessions()).bytes(client_session(self), (const uint8_t *)KILL, strlen(KILL), &wanted);
    cr_assert_eq(client_session(blocked)->queue.exchange_count, 1u);
    cr_assert_str_eq(client_hears(self), ":1\r\n");
    cr_assert_eq(client_session(blocked)->queue.exchange_count, 0u);
}

/* The status lets EXEC and the last ROLE go on. The blocked client's exchange is between theirs in the list. */
Test(client_commands, a_transaction_may_kill_a_client_while_the_waiting_commands_are_walked_through)
{
    struct client *self = client_open();
    client_says(self, "MULTI\r\nCLIENT NO-EVICT ON\r\nROLE\r\nCLIENT KILL ID 2\r\nEXEC\r\n");
    desk_applies(0, "*3\r\n+OK\r\n+OK\r\n+OK\r\n");
    struct client *blocked = open_blocked("BLPOP q 0\r\n"), *last = open_blocked("ROLE\r\n");
    desk_asked();
    desk_status(1, true);
    cr_assert_not_null(strstr(client_hears(self), "\r\n:1\r\n"));
    cr_assert(client_is_closing(blocked));
    cr_assert_str_eq(client_hears(blocked), "");
    cr_assert_str_neq(client_hears(last), "");
}

Test(client_commands, a_transaction_that_kills_its_own_client_is_answered)
{
    struct client *self = client_open();
    client_says(self, "MULTI\r\nCLIENT KILL ID 1 SKIPME no\r\nINCR a\r\nEXEC\r\nPING\r\n");
    desk_applies(0, "*2\r\n:1\r\n:1\r\n");
    cr_assert_str_eq(client_hears(self), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n");
    cr_assert(client_is_closing(self));
}

Test(client_commands, client_kill_takes_one_address_alone)
{
    struct client *client = client_open();
    client_says(client, "CLIENT KILL 1.2.3.4:5\r\nCLIENT KILL 127.0.0.1:50322\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR No such client\r\n+OK\r\n");
    cr_assert(client_is_closing(client));
}

/* ---- How a client is served ---- */

Test(client_commands, replies_can_be_turned_off_and_on_and_skipped)
{
    check("CLIENT REPLY OFF\r\nPING\r\nCLIENT REPLY SKIP\r\nPING\r\nPING\r\nCLIENT REPLY ON\r\nPING\r\n",
          "+OK\r\n+PONG\r\n");
    check("CLIENT REPLY SKIP\r\nPING\r\nECHO a\r\n", "$1\r\na\r\n");
}

Test(client_commands, no_evict_and_no_touch_are_on_or_off)
{
    check("CLIENT NO-EVICT on\r\nCLIENT NO-EVICT off\r\nCLIENT NO-EVICT x\r\n", "+OK\r\n+OK\r\n-ERR syntax error\r\n");
    check("CLIENT NO-TOUCH ON\r\nCLIENT NO-TOUCH off\r\nCLIENT NO-TOUCH x\r\n", "+OK\r\n+OK\r\n-ERR syntax error\r\n");
}

/* ---- Beside Redis ---- */

Test(client_commands, client_commands_are_answered_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    assert_same_as_redis(&redis, "CLIENT GETNAME\r\nCLIENT SETNAME \"a b\"\r\nCLIENT SETNAME a\r\nCLIENT GETNAME\r\n"
                                 "CLIENT SETNAME\r\nCLIENT GETNAME a\r\nHELLO 3\r\nCLIENT SETNAME \"\"\r\n"
                                 "CLIENT GETNAME\r\n");
    assert_same_as_redis(&redis, "CLIENT REPLY x\r\nCLIENT NO-EVICT x\r\nCLIENT NO-EVICT on\r\nCLIENT REPLY SKIP\r\n"
                                 "PING\r\nPING\r\nCLIENT REPLY OFF\r\nPING\r\nCLIENT REPLY SKIP\r\nCLIENT REPLY ON\r\n"
                                 "PING\r\n");
    assert_same_as_redis(&redis, "CLIENT LIST TYPE foo\r\nCLIENT LIST TYPE replica\r\nCLIENT LIST ID x\r\n"
                                 "CLIENT LIST ID 9999\r\nCLIENT LIST FOO\r\nCLIENT LIST TYPE\r\nCLIENT LIST ID\r\n");
    assert_same_as_redis(&redis, "CLIENT KILL foo\r\nCLIENT KILL ID 9999\r\nCLIENT KILL ID x\r\nCLIENT KILL ID 0\r\n"
                                 "CLIENT KILL FOO BAR\r\nCLIENT KILL ID\r\nCLIENT KILL SKIPME maybe\r\n"
                                 "CLIENT KILL TYPE foo\r\nCLIENT KILL USER foo\r\nCLIENT KILL ADDR 1.2.3.4:5\r\n"
                                 "CLIENT KILL ID 9999 ADDR\r\n");
    real_redis_stop(&redis);
}

Test(client_commands, client_info_has_the_fields_of_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    char ours[1024], theirs[1024], wanted[1200];
    real_redis_start(&redis);
    char *answer = redis_answers(&redis, "CLIENT INFO\r\n");
    field_names(answer, theirs, sizeof theirs);
    free(answer);
    real_redis_stop(&redis);
    field_names(desk_answers("CLIENT INFO\r\n"), ours, sizeof ours);
    snprintf(wanted, sizeof wanted, "%stot-net-in tot-net-out tot-cmds ", theirs); /* those are from Redis 8 */
    cr_assert_str_eq(ours, wanted);
}

/* ---- MAXAGE and UNBLOCK ---- */

Test(client_commands, maxage_closes_only_the_clients_that_are_old_enough)
{
    struct client *old = client_open(), *young = client_open();
    client_session(old)->opened_us -= INT64_C(7200) * 1000 * 1000;
    check("CLIENT KILL MAXAGE 3600\r\nCLIENT KILL MAXAGE 0\r\nCLIENT KILL MAXAGE x\r\n",
          ":1\r\n-ERR maxage should be greater than 0\r\n-ERR maxage is not an integer or out of range\r\n");
    cr_assert(client_is_closing(old) && !client_is_closing(young));
}

Test(client_commands, unblock_refuses_what_redis_refuses, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    assert_same_as_redis(&redis, "CLIENT UNBLOCK\r\nCLIENT UNBLOCK x\r\nCLIENT UNBLOCK 1 x\r\nCLIENT UNBLOCK 99999\r\n"
                                 "CLIENT UNBLOCK 1 ERROR x\r\n");
    real_redis_stop(&redis);
}

Test(client_commands, unblock_never_takes_the_place_of_an_element_that_was_popped)
{
    struct client *client = open_blocked("BLPOP a 0\r\n"), *admin = open_blocked("CLIENT UNBLOCK 1 ERROR\r\n");
    check("CLIENT UNBLOCK 1\r\n", ":0\r\n");
    cr_assert_str_eq(client_hears(admin), "");
    desk_applies(0, "A*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    cr_assert_str_eq(client_hears(client), "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    desk_pass(1);
    cr_assert_str_eq(client_hears(admin), ":0\r\n");
}

Test(client_commands, unblock_answers_1_once_the_wait_has_ended_without_an_element)
{
    struct client *client = open_blocked("BLPOP a 0\r\n"), *admin = open_blocked("CLIENT UNBLOCK 1\r\nPING\r\n");
    desk_applies(0, "A*-1\r\n");
    desk_pass(1);
    cr_assert_str_eq(client_hears(client), "*-1\r\n");
    cr_assert_str_eq(client_hears(admin), ":1\r\n+PONG\r\n");
}

Test(client_commands, either_client_may_leave_while_unblock_waits)
{
    struct client *first = open_blocked("BLPOP a 0\r\n"), *second = open_blocked("BLPOP a 0\r\n");
    struct client *admin = open_blocked("CLIENT UNBLOCK 1\r\n");
    client_close(open_blocked("CLIENT UNBLOCK 2\r\n"));
    client_close(first);
    desk_applies(1, "A*-1\r\n");
    desk_pass(1);
    cr_assert_str_eq(client_hears(admin), ":0\r\n");
    cr_assert_str_eq(client_hears(second), "*-1\r\n");
}
