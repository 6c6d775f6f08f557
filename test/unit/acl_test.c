#include "redis/acl.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/key_specs.h"
#include "unit/desk.h"

#define NO_KEY "No permissions to access a key\r\n"

TestSuite(acl, .init = desk_open, .fini = desk_close, .timeout = 60);

static void set_users(const char *lines)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    struct text version = text_from_u64s(&(uint64_t){desk_sessions()->users->version + 1}, 1);
    mailraft_buffer_put(&answer, "U", 1);
    mailraft_buffer_put(&answer, version.bytes, version.size);
    mailraft_buffer_put(&answer, lines, strlen(lines));
    cr_assert(acl_take_answer(desk_sessions(), (struct text){answer.bytes, answer.size}));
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
    cr_assert_eq(ACL_SCRIPT_RIGHTS.check(acl_find(desk_sessions(), text_from(user)), words, count, &error, NULL),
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

Test(acl, a_script_keeps_the_rights_of_the_user_who_gave_it)
{
    set_users("bob on nopass ~a +@all\n");
    struct client *client = log_in("bob");
    desk_status(2, false);
    client_says(client, "EVAL x 0\r\nRESET\r\n");
    const struct mailraft_buffer *request = &STAILQ_FIRST(&client_session(client)->queue)->bytes;
    const char *rights = "bob ~a resetchannels +@all";
    cr_assert_arr_eq(request->bytes + request->size - strlen(rights), rights, strlen(rights));
}

Test(acl, requirepass_is_a_password_of_the_default_user_while_it_is_on)
{
    struct secret *secret = desk_sessions()->settings.password = secret_new();
    secret_set(secret, "config");
    set_users("default on nopass ~* +@all\n");
    cr_assert(acl_accepts(desk_sessions(), text_from("default"), text_from("config")));
    cr_assert_not(acl_accepts(desk_sessions(), text_from("default"), text_from("other")));
    set_users("default off nopass ~* +@all\nbob on\n");
    cr_assert_not(acl_accepts(desk_sessions(), text_from("default"), text_from("config")));
    cr_assert_not(acl_accepts(desk_sessions(), text_from("bob"), text_from("config")));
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

/* ---- The start ---- */

Test(acl, the_leaders_users_replace_those_of_the_file_even_if_their_version_is_lower)
{
    set_users("bob on nopass +@all\n");
    desk_sessions()->users->is_from_file = true;
    cr_assert(acl_take_answer(desk_sessions(), (struct text){(const uint8_t *)"U\0\0\0\0\0\0\0\0", 9}));
    cr_assert_null(acl_find(desk_sessions(), text_from("bob")));
}

Test(acl, a_login_waits_until_a_node_that_starts_knows_its_users)
{
    desk_status(2, false);
    desk_sessions()->awaits_users = true;
    struct client *client = client_open(), *greeter = client_open();
    client_says(client, "PING\r\nAUTH bob any\r\nACL WHOAMI\r\n");
    client_says(greeter, "HELLO 2 AUTH bob any\r\n");
    desk_pass(1000000);
    cr_assert_str_eq(client_hears(client), "+PONG\r\n");
    cr_assert_str_eq(client_hears(greeter), "");
    set_users("bob on nopass +@all\n");
    desk_status(3, true);
    desk_pass(2000000);
    cr_assert_str_eq(client_hears(client), "+OK\r\n$3\r\nbob\r\n");
    cr_assert_not_null(strstr(client_hears(greeter), "proto"));
}

Test(acl, a_stranger_cannot_change_a_node_that_loads_its_users)
{
    desk_tells(&(struct status){.view = 2, .snapshot.loading = true});
    desk_sessions()->awaits_users = true;
    struct client *stranger = client_open(), *other = client_open();
    client_says(stranger, "CLIENT KILL TYPE normal\r\n");
    desk_pass(1000000);
    cr_assert_str_eq(client_hears(stranger), "");
    cr_assert_not(client_session(other)->closing);
    cr_assert_not_null(strstr(desk_asked(), "STATUS"));
    desk_status(3, false); /* the snapshot had no users */
    desk_pass(2000000);
    cr_assert_str_eq(client_hears(stranger), ":1\r\n");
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
