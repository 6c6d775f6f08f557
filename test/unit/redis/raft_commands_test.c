#include <string.h>

#include "check.h"
#include "unit/lib/desk.h"
#include "redis/queue/session_state.h"

static struct client *client;

static void begin(void)
{
    desk_open();
    client = client_open();
}

TestSuite(raft_commands, .init = begin, .fini = desk_close);

static void leader_answers(size_t question, enum admin_stage stage, const char *text)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    struct admin admin = client_session(client)->admin;
    cr_assert_str_eq(desk_asked(), "ADMIN");
    admin.stage = stage;
    admin_put(&answer, &admin);
    mailraft_buffer_put(&answer, text, strlen(text));
    desk_reply_bytes(question, OUTCOME_ADMIN, 0, answer.bytes, answer.size);
    buffer_fini(&answer);
}

Test(raft_commands, with_bad_arguments_never_reach_the_leader)
{
    static const char *const BAD[] = {"RAFT ADD 0\r\n",       "RAFT ADD 4 FORCE\r\n",  "RAFT REMOVE 2147483648\r\n",
                                      "RAFT REPLACE 2 x\r\n", "RAFT TRANSFER 1 2\r\n", "MULTI\r\nRAFT CANCEL\r\n"};
    for (size_t i = 0; i < sizeof BAD / sizeof *BAD; i++) {
        client_says(client, BAD[i]);
        cr_assert_not_null(strstr(client_hears(client), "-ERR "), "%s", BAD[i]);
        cr_assert_str_eq(desk_asked(), "");
    }
}

Test(raft_commands, show_each_member_as_a_simple_string)
{
    client_says(client, "RAFT MEMBERS\r\n");
    leader_answers(0, ADMIN_DONE, "id=1\nid=\r2\n");
    cr_assert_str_eq(client_hears(client), "*2\r\n+id=1\r\n+id=2\r\n");
}

Test(raft_commands, are_uncertain_only_if_the_leader_may_have_begun)
{
    int64_t timeout_us = desk_sessions()->settings.client_timeout_us;
    client_says(client, "RAFT ADD 4\r\n");
    leader_answers(0, ADMIN_CHECKED, "");
    desk_pass(timeout_us + 1);
    cr_assert_not_null(strstr(client_hears(client), "-UNCERTAIN "));
    client_says(client, "RAFT ADD 4\r\n");
    desk_pass(timeout_us + 1);
    cr_assert_str_eq(client_hears(client), "-CLUSTERDOWN no leader answers this node; not executed\r\n");
}

Test(raft_commands, wait_for_each_other_behind_a_command_that_waits_several_times)
{
    desk_sessions()->settings.start = START_WITH_DATA; /* so SAVE needs no leader */
    client_says(client, "SAVE\r\nRAFT REMOVE 4\r\nRAFT TRANSFER 3\r\n");
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    for (uint64_t ended = 0; ended < 4; ended++) {
        desk_tells(&(struct status){.view = 1, .open = true, .snapshot.ended = ended / 3});
        desk_pass(20000);
    }
    cr_assert_str_eq(client_hears(client), "+OK\r\n");
    cr_assert_eq(client_session(client)->admin.leaving_id, 4);
}
