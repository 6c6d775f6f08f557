#include "redis/operating/roll_call.h"

#include <string.h>

#include "unit/lib/desk.h"

static struct client *client;

static void prepare(void)
{
    desk_open();
    struct sessions_settings *settings = &desk_sessions()->settings;
    settings->list_all_clients = true;
    settings->members = (struct members){.count = 3, .list = {{.id = 1}, {.id = 2}, {.id = 3}}};
    client = client_open();
}

TestSuite(roll_call, .init = prepare, .fini = desk_close, .timeout = 60);

static void answer(raft_id id, uint64_t round, bool about_clients, const char *bytes)
{
    struct letter *letter = letter_new(LETTER_MESSAGE);
    letter->message = (struct message){
        .type_of_message = RESPONSE_DIARY, .server_id = id, .round = round, .about_clients = about_clients};
    mailraft_buffer_put(&letter->large, bytes, strlen(bytes));
    roll_call_take(desk_sessions(), letter);
    letter_free(letter);
}

Test(roll_call, ignores_stale_and_repeated_answers_and_the_diary_of_an_older_member)
{
    client_says(client, "CLIENT LIST\r\nPING\r\n");
    cr_assert_str_eq(desk_asked(), "CLIENTS 1; CLIENTS 1");
    answer(2, 7, true, "stale\n");
    answer(2, 1, true, "second\n");
    answer(2, 1, true, "again\n");
    cr_assert_str_eq(client_hears(client), "");
    answer(3, 1, false, "diary\n");
    desk_status(1, true);
    const char *lines = client_hears(client);
    cr_assert(strstr(lines, "\nid=1 ") && strstr(lines, "tot-cmds=0\nsecond\n\r\n+PONG\r\n"), "%s", lines);
}

Test(roll_call, a_list_that_a_member_cannot_send_is_an_error)
{
    client_says(client, "CLIENT LIST\r\n");
    answer(2, 1, true, "second\n");
    answer(3, 1, true, "-1");
    desk_status(1, true);
    cr_assert_str_eq(client_hears(client),
                     "-ERR the client list of node 3 is over 8 MiB; send CLIENT LIST LOCAL to each node instead\r\n");
}

Test(roll_call, a_client_may_leave_while_it_waits)
{
    client_says(client, "MULTI\r\nCLIENT LIST\r\nEXEC\r\n");
    cr_assert(!LIST_EMPTY(&desk_sessions()->roll_calls));
    client_close(client);
    cr_assert(LIST_EMPTY(&desk_sessions()->roll_calls));
}

Test(roll_call, the_lines_that_wait_count_as_the_clients_memory)
{
    const struct sessions *sessions = desk_sessions();
    const struct session *session = TAILQ_FIRST(&sessions->all);
    client_says(client, "CLIENT LIST\r\n");
    size_t before = session->usage.total;
    answer(2, 1, true, "second\n");
    cr_assert_eq(session->usage.total, before + strlen("second\n"));
    cr_assert_eq(usage_total(sessions), session->usage.total);
    answer(3, 1, true, "third\n");
    cr_assert(session->usage.total == 0 && usage_total(sessions) == 0);
}
