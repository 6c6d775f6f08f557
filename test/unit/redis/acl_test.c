#include "redis/users/acl.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/key_specs.h"
#include "redis/statistics/latency.h"
#include "redis/waiting/tracking.h"
#include "store/request.h"

#include "store/users/user_bulletin.h"
#include "unit/lib/desk.h"

#define NO_KEY "No permissions to access a key\r\n"

TestSuite(acl, .init = desk_open, .fini = desk_close, .timeout = 60);

static void set_users(const char *lines)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    struct text version = text_from_u64s(&(uint64_t){desk_sessions()->accounts->version + 1}, 1);
    mailraft_buffer_put(&answer, "U", 1);
    mailraft_buffer_put(&answer, version.bytes, version.size);
    mailraft_buffer_put(&answer, lines, strlen(lines));
    cr_assert(accounts_take_answer(desk_sessions(), (struct text){answer.bytes, answer.size}));
    buffer_fini(&answer);
}

static struct client *log_in(const char *name)
{
    char line[64];
    struct client *client = client_open();
    snprintf(line, sizeof line, "AUTH %s any\r\n", name);
    client_says(client, line);
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
    return client;
}

/* ---- Every row of the table ---- */

/* Writes the shortest request of a command, with 1 for each argument. Returns the number of its words. */
static size_t make_request(const struct command *command, char line[200], struct text words[20])
{
    size_t count = 0, length = (size_t)sprintf(line, "%s", command->name);
    *strchrnul(line, '|') = ' ';
    int wanted = (command->arity < 0 ? -command->arity : command->arity) +
                 (command->key_count_at > 0 && command->key_count_at == -command->arity - 1);
    for (int i = strchr(command->name, '|') != NULL ? 2 : 1; i < wanted; i++)
        length += (size_t)sprintf(line + length, " 1");
    for (struct text rest = {(const uint8_t *)line, length}; rest.size > 0;)
        words[count++] = text_take_until(&rest, ' ');
    sprintf(line + length, "\r\n");
    return count;
}

/* Gives a command directly, in a transaction and in a script. Each must be refused with this reason. */
static void assert_refused(const struct command *command, const char *user, const char *reason)
{
    char line[200];
    struct text words[20];
    struct mailraft_buffer error = {.bytes = NULL};
    size_t count = make_request(command, line, words);
    static struct client *client;
    char login[64];
    snprintf(login, sizeof login, "RESET\r\nAUTH %s any\r\n", user);
    client = client != NULL ? client : client_open();
    client_says(client, login);
    cr_assert_str_eq(client_hears(client), "+RESET\r\n+OK\r\n");
    for (int is_queued = 0; is_queued <= 1; is_queued++) {
        client_says(client, line);
        const char *heard = client_hears(client);
        cr_assert(strstr(heard, "NOPERM") != NULL && strstr(heard, reason) != NULL, "%s%s", line, heard);
        client_says(client, "MULTI\r\n");
        client_hears(client);
    }
    cr_assert_eq(
        ACL_SCRIPT_RIGHTS.check(accounts_find(desk_sessions(), text_from(user))->user, 0, words, count, &error, NULL),
        SCRIPT_DENIED, "%s", line);
    buffer_fini(&error);
    cr_assert_str_eq(desk_asked(), "", "%s", line);
}

static void check_row(const struct command *command)
{
    char lines[300], reason[100];
    struct key_spec specs[KEY_SPECS_MAX];
    if ((command->flags & CMD_NO_AUTH) != 0)
        return;
    snprintf(lines, sizeof lines,
             "one on nopass ~* &* +@all -%s\nkeyless on nopass ~x &* +@all\nplain on nopass ~* &* +@all -@admin\n",
             command->name);
    set_users(lines);
    snprintf(reason, sizeof reason, "no permissions to run the '%s' command", command->name);
    assert_refused(command, "one", reason);
    if (key_specs_of(command, specs) > 0 && (specs[0].flags & KEY_NOT_KEY) == 0)
        assert_refused(command, "keyless", NO_KEY);
    bool is_ours = text_begins(text_from(command->name), "raft|") && strcmp(command->name, "raft|help") != 0;
    if (is_ours || (command->flags & CMD_ADMIN) != 0)
        assert_refused(command, "plain", reason);
}

Test(acl, every_command_is_refused_to_a_user_who_lacks_it_or_its_keys)
{
    for (const struct command *command = COMMANDS; command->name != NULL; command++) {
        if (command->subcommands == NULL || command_takes(command, 1))
            check_row(command);
        for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
            check_row(each);
    }
}

/* ---- Changes ---- */

Test(acl, waitaof_is_blocking_as_in_newer_servers_but_wait_stays_as_in_redis_7_0)
{
    set_users("bob on nopass +@all -@blocking\n");
    struct client *client = log_in("bob");
    client_says(client, "WAITAOF x 0 0\r\nWAIT x 0\r\n");
    cr_assert_str_eq(client_hears(client), "-NOPERM User bob has no permissions to run the 'waitaof' command\r\n"
                                           "-ERR value is not an integer or out of range\r\n");
}

Test(acl, a_transaction_is_checked_again_at_exec)
{
    set_users("bob on nopass ~a +@all\n");
    struct client *client = log_in("bob");
    client_says(client, "MULTI\r\nSET a 1\r\n");
    set_users("bob on nopass %R~a +@all\n");
    client_says(client, "EXEC\r\n");
    cr_assert_str_eq(client_hears(client),
                     "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: NOPERM " NO_KEY);
    cr_assert_str_eq(desk_asked(), "");
}

Test(acl, only_the_clients_that_use_a_lost_right_are_disconnected)
{
    set_users("bob on nopass ~* &* +@all\neve on nopass\n");
    struct client *kept = log_in("bob"), *blocked = log_in("bob"), *deleted = log_in("eve");
    struct client *listener = log_in("bob"), *other = log_in("bob"), *monitor = log_in("bob");
    logins_note_question(desk_sessions());
    logins_confirm_asked(desk_sessions(), NULL);
    client_says(monitor, "MONITOR\r\n");
    client_says(kept, "BLPOP a 0\r\n");
    client_says(blocked, "BLPOP a b 0\r\n");
    client_says(listener, "SUBSCRIBE +sdown\r\n");
    client_says(other, "SUBSCRIBE +odown\r\n");
    set_users("bob off ~a &+odown +@all -monitor\n");
    cr_assert(client_session(monitor)->closing);
    cr_assert(client_session(blocked)->closing && client_session(deleted)->closing &&
              client_session(listener)->closing);
    cr_assert(!client_session(kept)->closing && !client_session(other)->closing);
}

Test(acl, a_listener_ends_with_the_right_under_which_it_began_even_after_another_login)
{
    static const char *const LISTENING[] = {"SUBSCRIBE +sdown\r\n", "PSUBSCRIBE +sdown\r\n", "SSUBSCRIBE +sdown\r\n",
                                            "MONITOR\r\n", "CLIENT TRACKING ON BCAST\r\n"};
    static const char *const LOSSES[] = {"", "bob on nopass ~* &* -@all\n"};
    for (size_t i = 0; i < 2 * (sizeof LISTENING / sizeof *LISTENING); i++) {
        set_users("bob on nopass ~* &* +@all\n");
        struct client *stayed = log_in("bob"), *moved = log_in("bob"), *renewed = log_in("bob");
        struct client *const clients[] = {stayed, moved, renewed};
        for (size_t k = 0; k < 3; k++) {
            client_says(clients[k], "HELLO 3\r\n");
            client_says(clients[k], LISTENING[i / 2]);
            client_says(clients[k], clients[k] != stayed ? "AUTH default any\r\n" : "PING\r\n");
        }
        client_says(renewed, LISTENING[i / 2]);
        set_users("bob on nopass ~* &+sdown +@all -get\n");
        cr_assert(!client_session(stayed)->closing && !client_session(moved)->closing, "%s", LISTENING[i / 2]);
        set_users(LOSSES[i % 2]);
        cr_assert(client_session(stayed)->closing && client_session(moved)->closing, "%s", LISTENING[i / 2]);
        cr_assert_not(client_session(renewed)->closing, "%s", LISTENING[i / 2]);
        for (size_t k = 0; k < 3; k++)
            client_close(clients[k]);
    }
}

Test(acl, a_subscription_ends_if_its_password_was_revoked_already_even_after_another_login)
{
    set_users("bob on nopass &* +@all\n");
    struct client *client = log_in("bob");
    client_says(client, "HELLO 3\r\nSUBSCRIBE +sdown\r\nAUTH default any\r\n");
    set_users("bob off &* +@all\n");
    cr_assert(client_session(client)->closing);
}

Test(acl, a_subscription_in_a_transaction_belongs_to_the_user_who_gave_exec)
{
    set_users("bob on nopass &* +@all\n");
    struct client *client = log_in("bob");
    client_says(client, "MULTI\r\nAUTH default any\r\nSUBSCRIBE +sdown\r\nEXEC\r\n");
    desk_applies(0, "*2\r\n+OK\r\n+OK\r\n");
    cr_assert_not(client_session(client)->closing);
    set_users("bob on nopass +@all\n");
    cr_assert(client_session(client)->closing);
}

Test(acl, requirepass_is_a_password_of_the_default_user_while_it_is_on)
{
    struct secret *secret = desk_sessions()->settings.password = secret_new();
    secret_set(secret, "config");
    set_users("default on nopass ~* +@all\n");
    cr_assert(login_is_accepted(desk_sessions(), text_from("default"), text_from("config")));
    cr_assert_not(login_is_accepted(desk_sessions(), text_from("default"), text_from("other")));
    set_users("default off nopass ~* +@all\nbob on\n");
    cr_assert_not(login_is_accepted(desk_sessions(), text_from("default"), text_from("config")));
    cr_assert_not(login_is_accepted(desk_sessions(), text_from("bob"), text_from("config")));
    desk_sessions()->settings.password = NULL;
    secret_free(secret);
}

Test(acl, a_connected_client_needs_no_login_once_the_default_user_needs_none)
{
    set_users("default off\n");
    struct client *client = client_open();
    client_says(client, "PING\r\n");
    set_users("default on nopass +@all\n");
    client_says(client, "PING\r\n");
    cr_assert_str_eq(client_hears(client), "-NOAUTH Authentication required.\r\n+PONG\r\n");
}

/* ---- Records and stamps ---- */

/* Puts a bulletin with one record. generation: GENERATION_NONE deletes the user. */
static void put_change(struct mailraft_buffer *out, uint64_t base, struct user_record record)
{
    bulletin_put_head((struct bulletin){.kind = BULLETIN_SOME, .version = record.version, .base = base}, out);
    bulletin_put_record(record, out);
}

/* Lets the node apply a change. */
static void apply(uint64_t version, uint64_t generation, const char *line)
{
    struct mailraft_buffer news = {.bytes = NULL};
    put_change(&news, version - 1, (struct user_record){generation, version, text_from(line)});
    accounts_take_own(desk_sessions(), (struct text){news.bytes, news.size});
    buffer_fini(&news);
}

static void answer_stale(size_t question, uint64_t version, uint64_t generation, const char *line)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    stale_answer_begin(&answer);
    put_change(&answer, version, (struct user_record){generation, version, text_from(line)});
    desk_reply_bytes(question, OUTCOME_APPLIED, 100, answer.bytes, answer.size);
    buffer_fini(&answer);
}

/* Returns the rights and the stamp with which a client's first request would leave now. */
static const char *seal_of(const struct client *client)
{
    static char text[200];
    const struct exchange *exchange = STAILQ_FIRST(&client_session(client)->queue.exchanges);
    struct mailraft_buffer request = {.bytes = NULL};
    struct store_contents contents;
    mailraft_buffer_put(&request, exchange->bytes.bytes, exchange->bytes.size);
    acl_seal(exchange, &request);
    cr_assert(store_contents_read(&contents, request.bytes, request.size, false));
    snprintf(text, sizeof text, "%.*s|%.*s@%d", (int)contents.rights.size,
             contents.rights.size > 0 ? (const char *)contents.rights.bytes : "", (int)contents.stamp.name.size,
             contents.stamp.name.size > 0 ? (const char *)contents.stamp.name.bytes : "", (int)contents.stamp.version);
    buffer_fini(&request);
    return text;
}

Test(acl, a_request_has_no_stamp_until_there_is_a_user)
{
    struct client *client = client_open();
    client_says(client, "SET a 1\r\n");
    cr_assert_str_eq(seal_of(client), "|@0");
    apply(1, 2, "bob on nopass");
    cr_assert_str_eq(seal_of(client), "|default@1");
}

Test(acl, a_script_keeps_the_user_who_gave_it_with_the_newest_rights)
{
    apply(1, 2, "bob on nopass ~a +@all");
    struct client *client = log_in("bob");
    desk_status(2, false);
    client_says(client, "EVAL x 0\r\nRESET\r\n");
    cr_assert_str_eq(seal_of(client), "bob ~a resetchannels +@all|bob@1");
    apply(2, 2, "bob on nopass ~b +@all");
    cr_assert_str_eq(seal_of(client), "bob ~b resetchannels +@all|bob@2");
}

Test(acl, stale_requests_are_checked_again_and_keep_their_order)
{
    apply(1, 2, "bob on nopass ~* +@all");
    struct client *client = log_in("bob");
    client_says(client, "SET a 1\r\nSET b 1\r\nSET a 2\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; set b 1; set a 2");
    answer_stale(0, 5, 2, "bob on nopass ~a +@all");
    client_says(client, "SET a 3\r\n");
    answer_stale(1, 5, 2, "bob on nopass ~a +@all");
    cr_assert_str_eq(desk_asked(), "");
    answer_stale(2, 5, 2, "bob on nopass ~a +@all");
    cr_assert_str_eq(desk_asked(), "set a 1; set a 2; set a 3");
    for (size_t question = 3; question < 6; question++)
        desk_applies(question, "+OK\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n-NOPERM " NO_KEY "+OK\r\n+OK\r\n");
}

Test(acl, no_request_leaves_with_a_new_stamp_while_older_ones_are_in_flight)
{
    apply(1, 2, "bob on nopass ~* +@all");
    struct client *client = log_in("bob"), *other = client_open();
    client_says(client, "SET a 1\r\n");
    client_says(other, "SET c 1\r\n");
    apply(2, 2, "bob on nopass ~a +@all");
    client_says(client, "SET a 2\r\n");
    client_says(other, "SET c 2\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; set c 1; set c 2");
    desk_applies(0, "+OK\r\n");
    cr_assert_str_eq(desk_asked(), "set a 2");
}

Test(acl, a_stale_request_is_checked_by_all_its_commands)
{
    static const struct {
        const char *request, *rules, *refusal;
    } CASES[] = {
        {"MULTI\r\nSET a 1\r\nSET b 1\r\nEXEC\r\n", "~a +@all", "-EXECABORT Transaction discarded because of: NOPERM"},
        {"MULTI\r\nECHO a\r\nEXEC\r\n", "~* +@all -echo", "no permissions to run the 'echo' command"},
        {"MULTI\r\nCLIENT SETNAME a\r\nEXEC\r\n", "~* +@all -client", "the 'client|setname' command"},
        {"MULTI\r\nOBJECT ENCODING a\r\nEXEC\r\n", "~* +@all -object|encoding", "the 'object|encoding' command"},
        {"SCRIPT FLUSH\r\n", "~* +@all -script|flush", "the 'script|flush' command"},
        {"ACL DELUSER eve\r\n", "~* +@all -@admin", "the 'acl|deluser' command"},
        {"BLPOP a b 0\r\n", "~a +@all", NO_KEY},
        {"SORT a\r\n", "~* +@all -sort", "no permissions to run the 'sort' command"}, /* it was sent as SORT_RO */
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        char line[100];
        apply(2 * i + 1, 2, "bob on nopass ~* +@all");
        struct client *client = log_in("bob");
        client_says(client, CASES[i].request);
        desk_asked();
        snprintf(line, sizeof line, "bob on nopass %s", CASES[i].rules);
        answer_stale(i, 2 * i + 2, 2, line);
        const char *heard = client_hears(client);
        cr_assert_not_null(strstr(heard, CASES[i].refusal), "%s%s", CASES[i].request, heard);
        cr_assert_str_eq(desk_asked(), "");
    }
}

Test(acl, a_user_that_is_made_anew_loses_its_connections)
{
    apply(1, 2, "bob on nopass ~* +@all");
    struct client *client = log_in("bob"), *idle = log_in("bob");
    client_says(client, "SET a 1\r\n");
    answer_stale(0, 9, 10, "bob on nopass ~* +@all");
    cr_assert_str_eq(client_hears(client), "-NOPERM this connection's user was deleted\r\n");
    cr_assert(client_is_closing(client) && client_is_closing(idle));
}

Test(acl, an_older_record_changes_nothing)
{
    apply(1, 2, "bob on nopass ~* +@all");
    struct client *client = log_in("bob");
    client_says(client, "SET a 1\r\n");
    answer_stale(0, 3, 2, "bob on nopass ~b +@all");
    apply(2, 2, "bob on nopass ~a +@all");
    client_says(client, "SET a 1\r\n");
    cr_assert_str_eq(client_hears(client), "-NOPERM " NO_KEY "-NOPERM " NO_KEY);
    cr_assert_eq(desk_sessions()->accounts->version, 2);
}

/* ---- Logins ---- */

Test(acl, only_a_confirmed_login_outlasts_a_new_password)
{
    apply(1, 2, "bob on nopass ~* +@all");
    struct client *confirmed = log_in("bob"), *in_flight = log_in("bob"), *late = log_in("bob");
    client_says(confirmed, "SET a 1\r\n");
    client_says(in_flight, "SET a 2\r\n");
    desk_applies(0, "+OK\r\n");
    apply(2, 2, "bob on >new ~* +@all");
    desk_applies(1, "+OK\r\n");
    client_says(confirmed, "PING\r\n");
    client_says(in_flight, "PING\r\n");
    client_says(late, "PING\r\n");
    cr_assert_str_eq(client_hears(confirmed), "+OK\r\n+PONG\r\n");
    cr_assert_str_eq(client_hears(in_flight), "+OK\r\n+PONG\r\n");
    cr_assert_str_eq(client_hears(late), "-NOAUTH Authentication required.\r\n");
    cr_assert(client_is_closing(late));
}

Test(acl, a_client_that_was_let_in_without_a_password_may_still_give_one)
{
    struct client *client = client_open();
    client_says(client, "SET a 1\r\n");
    answer_stale(0, 4, GENERATION_FIRST, "default on >secret ~* +@all");
    client_says(client, "PING\r\nAUTH secret\r\nPING\r\n");
    cr_assert_str_eq(client_hears(client),
                     "-NOAUTH Authentication required.\r\n-NOAUTH Authentication required.\r\n+OK\r\n+PONG\r\n");
}

/* ---- Transactions ---- */

#define CHANGES                                                                                                        \
    "HELLO 3\r\nAUTH bob any\r\nCLIENT SETNAME n\r\nCLIENT NO-EVICT ON\r\nCLIENT TRACKING ON\r\n"                      \
    "CONFIG SET slowlog-max-len 7\r\nCLIENT KILL SKIPME yes\r\nSUBSCRIBE +sdown\r\n"

Test(acl, a_transaction_changes_its_session_and_its_node_only_if_it_is_executed)
{
    static const char *const ANSWERS[] = {"_\r\n", "-OOM no room\r\n",
                                          "*8\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n"};
    set_users("bob on nopass ~* &* +@all\n");
    struct client *client = client_open(), *other = client_open();
    const struct session *session = client_session(client);
    for (size_t i = 0; i < 3; i++) {
        client_says(client, "MULTI\r\n" CHANGES "EXEC\r\n");
        client_hears(client);
        desk_applies(i, ANSWERS[i]);
        bool is_executed = i == 2;
        if (!is_executed)
            cr_assert_str_eq(client_hears(client), i == 0 ? "*-1\r\n" : ANSWERS[i]);
        cr_assert_eq(session->protocol, is_executed ? 3 : 2);
        cr_assert_str_eq(login_user(session)->name, is_executed ? "bob" : "default");
        cr_assert_eq(session->name != NULL, is_executed);
        cr_assert_eq(session->client.no_evict, is_executed);
        cr_assert_eq(session->tracker != NULL, is_executed);
        cr_assert_eq(session->subscriptions != NULL, is_executed);
        cr_assert_eq(desk_sessions()->latency->slow_count_max == 7, is_executed);
        cr_assert_eq(client_session(other)->closing, is_executed);
    }
}

Test(acl, a_deferred_subscription_is_checked_again)
{
    apply(1, 2, "bob on nopass &* +@all");
    struct client *client = log_in("bob");
    client_says(client, "MULTI\r\nCLIENT SETNAME n\r\nSUBSCRIBE +sdown\r\nEXEC\r\n");
    client_hears(client);
    apply(2, 2, "bob on nopass +@all");
    desk_applies(0, "*2\r\n+OK\r\n+OK\r\n");
    cr_assert_str_eq(client_hears(client), "*2\r\n+OK\r\n-NOPERM No permissions to access a channel\r\n");
}

Test(acl, deferred_tracking_is_checked_again)
{
    apply(1, 2, "bob on nopass +@all");
    struct client *client = log_in("bob");
    client_says(client, "MULTI\r\nCLIENT SETNAME n\r\nCLIENT TRACKING ON\r\nEXEC\r\n");
    apply(2, 2, "bob on nopass +@all -client|tracking");
    desk_applies(0, "*2\r\n+OK\r\n+OK\r\n");
    cr_assert_not_null(strstr(client_hears(client), "*2\r\n+OK\r\n-NOPERM "));
    cr_assert_null(client_session(client)->tracker);
}

Test(acl, deferred_tracking_empties_the_cache_of_a_client_that_can_hear_it)
{
    struct client *old = client_open(), *modern = client_open();
    client_says(modern, "HELLO 3\r\n");
    for (size_t i = 0; i < 2; i++) {
        struct client *client = i == 0 ? old : modern;
        client_says(client, "MULTI\r\nCLIENT SETNAME n\r\nCLIENT TRACKING ON\r\nGET a\r\nEXEC\r\n");
        desk_applies(i, "*3\r\n+OK\r\n+OK\r\n$1\r\n1\r\n");
        desk_pass(TRACKING_PATIENCE_US); /* no news come */
        cr_assert_eq(strstr(client_hears(client), "invalidate") != NULL, client == modern);
        cr_assert_not(client_session(client)->closing);
    }
}

Test(acl, only_a_hello_that_succeeds_changes_the_protocol_of_its_transaction)
{
    struct client *client = client_open();
    client_says(client, "MULTI\r\nHELLO 3 SETNAME \"a b\"\r\nHELLO 3 AUTH bob x\r\nHELLO 3 X\r\nEXEC\r\n");
    cr_assert_eq(desk_asked()[0], '[');
    client_says(client_open(), "MULTI\r\nHELLO 3 SETNAME a AUTH default x\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "3:[LITERAL +OK]");
}

Test(acl, a_client_that_has_begun_to_listen_in_a_failed_transaction_is_disconnected)
{
    struct client *client = client_open();
    client_says(client, "MULTI\r\nSUBSCRIBE +sdown\r\nSET a 1\r\nEXEC\r\n");
    cr_assert_not_null(client_session(client)->subscriptions);
    desk_applies(0, "-OOM no room\r\n");
    cr_assert(client_is_closing(client));
}

/* ---- The start ---- */

Test(acl, the_leaders_users_replace_those_of_the_file_even_if_their_version_is_lower)
{
    set_users("bob on nopass +@all\n");
    desk_sessions()->accounts->is_from_file = true;
    cr_assert(accounts_take_answer(desk_sessions(), (struct text){(const uint8_t *)"U\0\0\0\0\0\0\0\0", 9}));
    cr_assert_null(accounts_find(desk_sessions(), text_from("bob")));
}

/* ---- The log ---- */

Test(acl, the_log_names_the_key_that_stopped_the_selector_which_got_furthest)
{
    set_users("bob on nopass ~a +mget (~a ~b +mget) (~c +mget)\n");
    struct client *client = log_in("bob"), *admin = client_open();
    client_says(client, "MGET a b c\r\n");
    client_says(admin, "ACL LOG\r\n");
    cr_assert_not_null(strstr(client_hears(admin), "$6\r\nobject\r\n$1\r\nc\r\n"));
}

Test(acl, the_log_counts_repeated_refusals_once)
{
    set_users("bob on nopass ~a +get\n");
    struct client *client = log_in("bob"), *admin = client_open();
    client_says(client, "GET b\r\nSET a 1\r\nGET b\r\n");
    client_says(admin, "ACL LOG\r\n");
    const char *head =
        "*2\r\n*20\r\n$5\r\ncount\r\n:2\r\n$6\r\nreason\r\n$3\r\nkey\r\n$7\r\ncontext\r\n$8\r\ntoplevel\r\n"
        "$6\r\nobject\r\n$1\r\nb\r\n$8\r\nusername\r\n$3\r\nbob\r\n";
    cr_assert_arr_eq(client_hears(admin), head, strlen(head));
    client_says(admin, "ACL LOG RESET\r\nACL LOG\r\nCLIENT KILL USER bob\r\n");
    cr_assert_str_eq(client_hears(admin), "+OK\r\n*0\r\n:1\r\n");
}
