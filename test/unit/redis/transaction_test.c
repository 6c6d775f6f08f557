#include "redis/transactions/transaction.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "redis/transactions/watches.h"
#include "unit/lib/desk.h"

static struct client *client;

static void prepare(void)
{
    desk_open();
    client = client_open();
}

TestSuite(transaction, .init = prepare, .fini = desk_close, .timeout = 60);

#define QUEUED "+QUEUED\r\n"
#define OK     "+OK\r\n"
#define ABORT  "-EXECABORT Transaction discarded because of previous errors.\r\n"

static void hears(const char *said, const char *heard)
{
    client_says(client, said);
    cr_assert_str_eq(client_hears(client), heard);
}

static void tells_version(size_t question, uint64_t version)
{
    uint8_t bytes[8];
    bytes_put_u64(bytes, version);
    desk_reply_bytes(question, OUTCOME_READ, 0, bytes, sizeof bytes);
}

/* ---- Watches ---- */

Test(transaction, a_watched_key_goes_with_exec_in_the_version_that_it_had)
{
    client_says(client, "WATCH a b\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a b");
    uint8_t versions[16];
    bytes_put_u64(versions, 7);
    bytes_put_u64(versions + 8, 9);
    desk_reply_bytes(0, OUTCOME_READ, 0, versions, sizeof versions);
    cr_assert_str_eq(client_hears(client), OK);
    hears("MULTI\r\nSET a 1\r\n", OK QUEUED);
    client_says(client, "EXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[a=7 b=9 set a 1]");
    desk_applies(1, "*-1\r\n");
    cr_assert_str_eq(client_hears(client), "*-1\r\n");
}

Test(transaction, exec_forgets_the_watches)
{
    client_says(client, "WATCH a\r\nMULTI\r\nEXEC\r\n");
    tells_version(0, 7);
    cr_assert_str_eq(desk_asked(), "VERSIONS a; [a=7 ]");
    desk_applies(1, "*0\r\n");
    cr_assert_str_eq(client_hears(client), OK OK "*0\r\n");
    hears("MULTI\r\nEXEC\r\n", OK "*0\r\n");
    cr_assert_str_eq(desk_asked(), "");
}

Test(transaction, unwatch_and_discard_forget_a_watch_that_has_no_versions_yet)
{
    client_says(client, "WATCH a\r\nUNWATCH\r\nWATCH b\r\nMULTI\r\nDISCARD\r\nMULTI\r\nSET c 1\r\nEXEC\r\n");
    tells_version(0, 7);
    tells_version(1, 7);
    cr_assert_str_eq(client_hears(client), OK OK OK OK OK OK QUEUED);
    cr_assert_str_eq(desk_asked(), "VERSIONS a; VERSIONS b; [set c 1]");
    cr_assert_eq(watches_count(client_session(client)->watches), 0);
}

Test(transaction, exec_waits_for_the_versions_of_a_watch_on_its_way)
{
    client_says(client, "WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a");
    tells_version(0, 12);
    cr_assert_str_eq(desk_asked(), "[a=12 set a 1]");
}

Test(transaction, a_key_is_watched_once_and_keeps_its_first_version)
{
    client_says(client, "WATCH a\r\n");
    tells_version(0, 7);
    client_says(client, "WATCH a b a\r\n");
    tells_version(1, 8);
    client_says(client, "WATCH b a\r\nMULTI\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a; VERSIONS b; [a=7 b=8 ]");
    cr_assert_str_eq(client_hears(client), OK OK OK OK);
}

Test(transaction, a_watch_remembers_the_database_of_each_key)
{
    client_says(client, "WATCH a\r\nSELECT 1\r\nWATCH a\r\nWATCH a\r\nSELECT 2\r\nMULTI\r\nGET a\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a; 1:VERSIONS a");
    tells_version(0, 7);
    tells_version(1, 8);
    cr_assert_str_eq(desk_asked(), "[a=7 1:a=8 2:get a]");
}

Test(transaction, a_watch_outlives_a_change_of_leader)
{
    client_says(client, "WATCH a\r\n");
    tells_version(0, 7);
    desk_status(2, true);
    client_says(client, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a; [a=7 set a 1]");
}

Test(transaction, exec_is_null_after_a_watch_that_had_no_answer)
{
    desk_serve_tools();
    desk_status(1, false);
    client_says(client, "WATCH a\r\n");
    desk_pass(DESK_TIMEOUT_US);
    client_hears(client);
    desk_status(2, true);
    client_says(client, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_str_eq(client_hears(client), OK QUEUED "*-1\r\n");
    cr_assert_str_eq(desk_asked(), "");
    client_says(client, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[set a 1]");
}

Test(transaction, an_error_of_the_store_breaks_the_watch_and_is_the_answer)
{
    client_says(client, "WATCH a b\r\n");
    desk_reads(0, "-ERR 16 bytes.\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR 16 bytes.\r\n");
    hears("MULTI\r\nSET a 1\r\nEXEC\r\n", OK QUEUED "*-1\r\n");
}

Test(transaction, a_wrong_number_of_versions_breaks_the_watch)
{
    client_says(client, "WATCH a\r\n");
    desk_reads(0, "1234");
    cr_assert_str_eq(client_hears(client), "-ERR the keys cannot be watched\r\n");
    hears("MULTI\r\nSET a 1\r\nEXEC\r\n", OK QUEUED "*-1\r\n");
}

Test(transaction, the_size_of_watched_keys_is_limited)
{
    char line[200];
    int count = 0;
    bool refused = false;
    while (!refused) {
        snprintf(line, sizeof line, "WATCH key%d\r\n", count);
        client_says(client, line);
        refused = client_hears(client)[0] == '-';
        if (!refused)
            tells_version((size_t)count++, 1);
        client_hears(client);
    }
    cr_assert_gt(count, 20);
    cr_assert_lt(count, DESK_REQUEST_MAX / 8);
    hears("UNWATCH\r\n", OK);
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, a_client_may_go_while_its_watch_is_on_its_way)
{
    client_says(client, "WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\n");
    client_close(client);
    desk_asked();
    tells_version(0, 7);
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

/* ---- From MULTI to EXEC ---- */

Test(transaction, commands_are_queued_and_executed_as_one)
{
    hears("MULTI\r\nSET a 1\r\nINCR a\r\nGET a\r\n", OK QUEUED QUEUED QUEUED);
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_eq(transaction_queue_count(client_session(client)), 3);
    client_says(client, "EXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[set a 1, incr a, get a]");
    cr_assert_eq(transaction_queue_count(client_session(client)), -1);
    desk_applies(0, "*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n");
    cr_assert_str_eq(client_hears(client), "*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, what_came_before_multi_is_answered_before_it)
{
    client_says(client, "SET a 1\r\nMULTI\r\nSET b 1\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; [set b 1]");
    cr_assert_str_eq(client_hears(client), "");
    desk_applies(0, OK);
    cr_assert_str_eq(client_hears(client), OK OK QUEUED);
}

Test(transaction, discard_forgets_what_was_queued)
{
    hears("MULTI\r\nSET a 1\r\nDISCARD\r\nEXEC\r\n", OK QUEUED OK "-ERR EXEC without MULTI\r\n");
    cr_assert_str_eq(desk_asked(), "");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, exec_and_discard_need_multi)
{
    hears("EXEC\r\nDISCARD\r\n", "-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n");
}

Test(transaction, multi_and_watch_within_multi_are_refused_and_change_nothing)
{
    hears("MULTI\r\nMULTI\r\nWATCH a\r\nEXEC\r\n",
          OK "-ERR MULTI calls can not be nested\r\n-ERR WATCH inside MULTI is not allowed\r\n*0\r\n");
}

Test(transaction, an_unknown_command_or_a_wrong_arity_aborts_a_transaction)
{
    hears("MULTI\r\nFOO bar\r\nSET a 1\r\nEXEC\r\n",
          OK "-ERR unknown command 'FOO', with args beginning with: 'bar' \r\n" QUEUED ABORT);
    hears("MULTI\r\nGET\r\nEXEC\r\n", OK "-ERR wrong number of arguments for 'get' command\r\n" ABORT);
    hears("MULTI\r\nEXEC 1\r\nEXEC\r\n",
          OK "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command\r\n"
             "-ERR EXEC without MULTI\r\n");
    cr_assert_str_eq(desk_asked(), "");
}

Test(transaction, the_size_of_a_transaction_is_limited)
{
    char line[1200];
    snprintf(line, sizeof line, "SET a %01000d\r\n", 1);
    hears("MULTI\r\n", OK);
    for (int i = 0; i < 4; i++)
        hears(line, QUEUED);
    hears(line, "-ERR the transaction is too large; max_request_bytes is 4096\r\n");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
    hears(line, QUEUED); /* it is not kept, because EXEC will be refused */
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
    hears("EXEC\r\n", ABORT);
}

/* ---- Room for all transactions ---- */

static char large[1200]; /* a command */

/* Lets clients begin transactions, until all together are too large. Returns how many clients there are. */
static int crowd(struct client *clients[])
{
    int count = 0;
    snprintf(large, sizeof large, "SET a %01000d\r\n", 1);
    desk_sessions()->settings.flight_bytes_max = 5000;
    while (desk_sessions()->usage.gathered < 5000) {
        clients[count] = client_open();
        client_says(clients[count], "MULTI\r\n");
        client_says(clients[count], large);
        cr_assert_str_eq(client_hears(clients[count]), OK QUEUED);
        count++;
    }
    return count;
}

Test(transaction, transactions_that_fill_all_room_are_completed_one_by_one)
{
    struct client *clients[20];
    int count = crowd(clients);
    cr_assert_geq(count, 3);
    for (int i = 0; i < count; i++)
        client_says(clients[i], large);
    cr_assert_str_eq(client_hears(clients[0]), QUEUED);
    for (int i = 1; i < count; i++) {
        cr_assert(client_is_paused(clients[i]));
        cr_assert_str_eq(client_hears(clients[i]), "");
    }
    hears("SET b 1\r\nMULTI\r\nEXEC\r\n", ""); /* whatever needs no room goes on */
    cr_assert_str_eq(desk_asked(), "set b 1");
    for (int i = 0; i < count; i++) {
        client_says(clients[i], "EXEC\r\n");
        cr_assert_str_eq(desk_asked(), "[set a (1000), set a (1000)]");
        desk_applies((size_t)i + 1, "*2\r\n" OK OK);
    }
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, what_discard_frees_lets_others_go_on_at_once)
{
    struct client *clients[20];
    int count = crowd(clients);
    client_says(clients[0], large);
    client_says(client, "WATCH a\r\n");
    client_says(clients[1], large);
    cr_assert_str_eq(desk_asked(), "");
    client_says(clients[0], "DISCARD\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a");
    cr_assert_str_eq(client_hears(clients[1]), QUEUED);
    cr_assert_geq(count, 3);
}

Test(transaction, a_client_that_closes_leaves_room_for_the_transactions_of_others)
{
    struct client *clients[20];
    crowd(clients);
    client_says(clients[0], large);
    client_says(clients[1], large);
    cr_assert_str_eq(client_hears(clients[1]), "");
    client_close(clients[0]);
    cr_assert_str_eq(client_hears(clients[1]), QUEUED);
}

Test(transaction, a_client_that_stops_in_a_transaction_gives_way_to_those_that_wait)
{
    struct client *clients[20];
    crowd(clients);
    client_says(clients[0], large);
    cr_assert_eq(desk_deadline_us(), INT64_MAX); /* it may take its time if nobody waits */
    client_says(clients[1], large);
    cr_assert_neq(desk_deadline_us(), INT64_MAX);
    client_says(clients[0], "PING\r\n");
    client_hears(clients[0]);
    desk_pass(DESK_TIMEOUT_US); /* it has sent something */
    cr_assert_str_eq(client_hears(clients[1]), "");
    desk_pass(2 * DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(clients[1]), QUEUED);
    client_says(clients[0], "EXEC\r\n");
    cr_assert_str_eq(client_hears(clients[0]), "-EXECABORT Transaction discarded to make room for others, because no "
                                               "command came for too long.\r\n");
}

Test(transaction, silent_clients_with_large_transactions_give_way_together)
{
    struct client *silent[3], *clients[20];
    desk_sessions()->settings.request_bytes_max = 100000;
    for (int i = 0; i < 3; i++) {
        silent[i] = client_open();
        client_says(silent[i], "MULTI\r\n*2\r\n$4\r\nECHO\r\n$70000\r\n");
        client_says_bytes(silent[i], (char[70000]){0}, 70000);
        client_says(silent[i], "\r\n");
    }
    desk_sessions()->settings.flight_bytes_max = desk_sessions()->usage.gathered;
    for (int i = 0; i < 5; i++) {
        clients[i] = client_open();
        client_says(clients[i], "MULTI\r\nGET a\r\n");
    }
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(clients[4]), OK);
    desk_pass(2 * DESK_TIMEOUT_US);
    cr_assert_lt(desk_sessions()->usage.gathered, 1000);
    cr_assert_str_eq(client_hears(clients[4]), QUEUED);
}

Test(transaction, watched_keys_that_give_way_count_as_changed)
{
    struct client *clients[20];
    crowd(clients);
    client_says(client, "WATCH a\r\n");
    tells_version(0, 7);
    client_says(clients[1], large);
    client_says(client, "PING\r\n");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(clients[1]), "");
    desk_pass(2 * DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(clients[1]), QUEUED);
    client_says(clients[1], "EXEC\r\n");
    client_hears(client);
    hears("MULTI\r\nGET a\r\nEXEC\r\n", OK QUEUED "*-1\r\n");
}

/* ---- EXEC ---- */

Test(transaction, exec_is_held_sent_again_and_uncertain_like_any_command)
{
    client_says(client, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    desk_status(2, true);
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    cr_assert_str_eq(desk_asked(), "[set a 1]; [set a 1]");
    desk_status(3, true);
    desk_reply(1, OUTCOME_UNCERTAIN, 0, "");
    cr_assert_str_eq(client_hears(client),
                     OK QUEUED "-UNCERTAIN the leader's answer was lost: the command may or may not be executed\r\n");
}

Test(transaction, an_exec_that_was_held_for_too_long_is_not_executed)
{
    desk_serve_tools();
    desk_status(1, false);
    client_says(client, "MULTI\r\nSET a 1\r\nEXEC\r\n");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client),
                     OK QUEUED "-CLUSTERDOWN no answer from a leader within 3600000 ms; not executed\r\n");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, answers_of_the_session_itself_are_literals)
{
    client_says(client, "MULTI\r\nPING\r\nSET a 1\r\nECHO hello\r\nUNWATCH\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[LITERAL +PONG, set a 1, LITERAL $5\r\nhello, LITERAL +OK]");
    cr_assert_str_eq(client_hears(client), OK QUEUED QUEUED QUEUED QUEUED);
}

Test(transaction, a_command_without_an_answer_has_one_in_execs_array)
{
    client_says(client, "MULTI\r\nCLIENT REPLY OFF\r\nPING\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[LITERAL +OK, LITERAL +OK]");
    desk_applies(0, "*2\r\n" OK OK);
    cr_assert_str_eq(client_hears(client), OK QUEUED QUEUED "*2\r\n" OK "+PONG\r\n");
}

/* ---- SELECT ---- */

static void exec_with_select(void)
{
    client_says(client, "SELECT 1\r\nMULTI\r\nGET a\r\nSELECT 2\r\nSELECT 16\r\nGET a\r\nEXEC\r\nGET b\r\n");
    cr_assert_str_eq(desk_asked(), "[1:get a, LITERAL +OK, LITERAL -ERR DB index is out of range, 2:get a]");
    cr_assert(client_is_paused(client));
    client_hears(client);
}

Test(transaction, select_is_for_what_follows_within_the_transaction_and_behind_it)
{
    exec_with_select();
    desk_applies(0, "*4\r\n$1\r\n1\r\n+OK\r\n-ERR\r\n$-1\r\n");
    cr_assert_str_eq(client_hears(client), "*4\r\n$1\r\n1\r\n+OK\r\n-ERR\r\n$-1\r\n");
    cr_assert_not(client_is_paused(client));
    cr_assert_str_eq(desk_asked(), "2:get b");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, a_select_that_is_not_executed_has_no_effect)
{
    static const char *const answers[] = {"*-1\r\n", "_\r\n", "-ERR something\r\n"};
    for (size_t i = 0; i < 3; i++) {
        exec_with_select();
        desk_applies(2 * i, answers[i]);
        cr_assert_str_eq(client_hears(client), answers[i]);
        cr_assert_str_eq(desk_asked(), "1:get b");
        desk_reads(2 * i + 1, "$-1\r\n");
    }
}

Test(transaction, a_select_whose_outcome_is_not_known_has_no_effect)
{
    exec_with_select();
    desk_reply(0, OUTCOME_UNCERTAIN, 0, "");
    cr_assert_str_eq(desk_asked(), "1:get b");
    client_says(client, "MULTI\r\nSELECT 2\r\nDISCARD\r\nGET c\r\n");
    cr_assert_str_eq(desk_asked(), "1:get c");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, a_client_may_go_while_its_select_is_on_its_way)
{
    exec_with_select();
    client_close(client);
    desk_applies(0, "*0\r\n");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
    cr_assert_eq(usage_total(desk_sessions()), 0);
}

/* ---- Commands that wait ---- */

Test(transaction, commands_that_have_to_wait_do_so_before_exec_is_sent)
{
    client_says(client, "MULTI\r\nWAIT 1 0\r\nSET a 1\r\nWAIT 2 0\r\nEXEC\r\nSET b 1\r\n");
    cr_assert_str_eq(desk_asked(), "COUNT 0");
    cr_assert(client_is_paused(client));
    desk_reply(0, OUTCOME_COUNTED, 0, "");
    cr_assert_str_eq(desk_asked(), "COUNT 0");
    desk_reply(1, OUTCOME_COUNTED, 2, "");
    cr_assert_str_eq(desk_asked(), "[LITERAL :0, set a 1, LITERAL :2]; set b 1");
    cr_assert_not(client_is_paused(client));
}

Test(transaction, nothing_behind_exec_is_sent_before_it)
{
    client_says(client, "MULTI\r\nINFO server\r\nSET a 1\r\nEXEC\r\nSET b 1\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    cr_assert(client_is_paused(client));
    desk_status(1, true);
    cr_assert_str_eq(desk_asked(), "[LITERAL , set a 1]; set b 1");
}

Test(transaction, exec_is_not_executed_if_one_of_its_commands_times_out)
{
    desk_serve_tools();
    desk_status(1, false);
    client_says(client, "MULTI\r\nSENTINEL MASTERS\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "");
    desk_pass(DESK_TIMEOUT_US);
    cr_assert_str_eq(client_hears(client),
                     OK QUEUED QUEUED "-CLUSTERDOWN no answer from a leader within 3600000 ms; not executed\r\n");
    client_says(client, "PING\r\n");
    cr_assert_str_eq(client_hears(client), "+PONG\r\n");
}

Test(transaction, the_size_of_literals_is_limited)
{
    client_says(client, "MULTI\r\nCOMMAND\r\nEXEC\r\nPING\r\n");
    cr_assert_str_eq(client_hears(client),
                     OK QUEUED "-EXECABORT Transaction discarded because of the size of its answers.\r\n+PONG\r\n");
    cr_assert_eq(desk_sessions()->usage.gathered, 0);
}

Test(transaction, exec_is_answered_in_resp3_if_the_client_speaks_it)
{
    client_says(client, "HELLO 3\r\nMULTI\r\nGET a\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "3:[get a]");
}
