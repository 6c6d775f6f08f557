#include "redis/queue/path.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/commands.h"
#include "redis/queue/queue.h"
#include "unit/lib/desk.h"

TestSuite(path, .init = desk_open, .fini = desk_close);

/* Checks the paths of the requests that a client with small answers sends, and why its next one is held. */
static void check(const char *lines, const char *expected)
{
    struct client *client = client_open();
    struct session *session = client_session(client);
    struct mailraft_buffer text = {.bytes = NULL};
    const struct exchange *exchange;
    session->outcomes.answer_bytes = 10;
    client_says(client, lines);
    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue)
        if (exchange->state == EXCHANGE_IN_FLIGHT)
            buffer_print(&text, "%s ", PATH_NAMES[exchange->path]);
    buffer_print(&text, "held=%s", HOLD_NAMES[session->queue.hold]);
    mailraft_buffer_put(&text, "", 1);
    cr_assert_str_eq((const char *)text.bytes, expected, "%s: %s", lines, (const char *)text.bytes);
    buffer_fini(&text);
}

static void act_as_follower(void)
{
    struct status status = desk_sessions()->status;
    status.has_tags = true;
    desk_tells(&status);
}

Test(path, follows_the_neighbours_in_a_pipeline)
{
    check("GET a\r\nGET b\r\n", "leader leader held=none");
    check("SET a 1\r\nGET a\r\nGET b\r\n", "command behind behind held=none");
    check("GET a\r\nSET a 1\r\nGET b\r\n", "logged command logged held=none");
    check("SET a 1\r\nGET a\r\nEVAL x 0\r\n", "trial joined trial held=none");
}

Test(path, a_held_request_names_its_reason)
{
    check("WATCH a\r\nSET a 1\r\n", "leader held=query");
    desk_status(2, false);
    check("SET a 1\r\n", "held=no_leader");
    for (int hold = 0; hold < HOLD_COUNT; hold++)
        cr_assert(HOLD_NAMES[hold] != NULL);
}

Test(path, a_session_that_is_choked_and_throttled_hides_no_bytes_of_others)
{
    struct client *slow = client_open(), *other = client_open();
    client_says(slow, "SET a 1\r\n");
    client_says(other, "SET a 1\r\n");
    usage_set_throttled(client_session(slow), true);
    usage_set_choked(client_session(slow), true);
    cr_assert_eq(usage_limited(desk_sessions()), client_session(other)->usage.total);
}

Test(path, only_a_plain_transaction_joins_a_trial)
{
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nTTL a\r\nEXEC\r\n", "trial trial held=none");
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nPING\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nSMEMBERS b\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nGET a\r\nEXPIRE a 9\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nMGET a\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nHGET a b\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nGETDEL a\r\nEXEC\r\n", "trial trial held=none");
    check("EVAL x 0\r\nMULTI\r\nFLUSHDB\r\nEXEC\r\n", "trial held=trial");
}

Test(path, the_only_reads_of_a_transaction_in_a_trial_are_those_that_return_no_value)
{
    static const char WITHOUT_VALUE[] =
        " exists touch type ttl pttl expiretime pexpiretime strlen llen hlen scard zcard xlen bitfield_ro ";
    for (const struct command *command = COMMANDS; command->name != NULL; command++) {
        char lines[100], word[40];
        if (command->subcommands != NULL || !store_op_is_read(command->op) || !command_takes(command, 2))
            continue;
        snprintf(lines, sizeof lines, "EVAL x 0\r\nMULTI\r\nINCR a\r\n%s a\r\nEXEC\r\n", command->name);
        snprintf(word, sizeof word, " %s ", command->name);
        bool joins = strstr(WITHOUT_VALUE, word) != NULL;
        check(lines, joins ? "trial trial held=none" : "trial held=trial");
    }
}

Test(path, a_fast_query_may_be_logged_behind_more_commands_than_any_other)
{
    for (int is_fast = 0; is_fast <= 1; is_fast++) {
        struct client *client = client_open();
        struct session *session = client_session(client);
        session->outcomes = (struct outcomes_state){.answer_bytes = 10, .unproven_bytes = ANSWERS_MAX / EXCHANGES_MAX};
        for (int i = 0; i < 100; i++)
            client_says(client, "SET a 1\r\n");
        client_says(client, is_fast ? "GET a\r\nSET a 1\r\n" : "LRANGE a 0 -1\r\nSET a 1\r\n");
        cr_assert_eq(session->pipeline.commands_in_flight, is_fast ? 102 : 100);
    }
}

Test(path, only_a_fast_query_joins_a_trial_behind_a_transaction)
{
    check("EVAL x 0\r\nLRANGE a 0 -1\r\n", "trial joined held=none");
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nEXEC\r\nGET a\r\nLRANGE a 0 -1\r\n", "trial trial joined held=trial");
}

Test(path, only_a_fast_query_joins_the_trial_of_a_shared_connections_last_script)
{
    act_as_follower();
    struct client *client = client_open();
    client_says(client, "INCR a\r\n");
    client_says(client, "INCR a\r\n");
    desk_applies(0, ":1\r\n");
    desk_applies(1, ":2\r\n");
    client_says(client, "EVAL x 0\r\n");
    client_says(client, "GET a\r\nLRANGE a 0 -1\r\n");
    cr_assert_eq(client_session(client)->pipeline.commands_in_flight, 2);
    cr_assert_eq(client_session(client)->queue.hold, HOLD_TRIAL);
}

/* Returns the path of a query that follows a script, when nothing is in flight any more. */
static enum request_path path_behind_script(size_t callers, const char *query)
{
    struct client *client = client_open();
    struct session *session = client_session(client);
    session->outcomes.answer_bytes = 10;
    session->queue.last_number = session->pipeline.sent_number = session->pipeline.shared_number = 50;
    session->pipeline.script_number = 1;
    session->convoy.callers = callers;
    client_says(client, query);
    return STAILQ_FIRST(&session->queue.exchanges)->path;
}

Test(path, fast_queries_of_gathered_callers_stay_in_trials_after_a_script)
{
    desk_sessions()->status.leader_id = desk_sessions()->settings.id;
    cr_assert_eq(path_behind_script(50, "GET a\r\n"), PATH_JOINED);
    cr_assert_neq(path_behind_script(50, "LRANGE a 0 -1\r\n"), PATH_JOINED);
    cr_assert_neq(path_behind_script(1, "GET a\r\n"), PATH_JOINED);
}

Test(path, a_long_pipeline_of_writes_and_reads_of_a_whole_hash_takes_few_commits)
{
    struct client *client = client_open();
    struct session *session = client_session(client);
    struct mailraft_buffer lines = {.bytes = NULL};
    session->outcomes = (struct outcomes_state){.answer_bytes = 10, .unproven_bytes = ANSWERS_MAX / EXCHANGES_MAX};
    for (int i = 0; i < 120; i++)
        buffer_print(&lines, "HSET h f %d\r\nHGETALL h\r\n", i);
    client_says_bytes(client, lines.bytes, lines.size);
    buffer_fini(&lines);
    int commits = 0;
    for (size_t question = 0; question < desk_questions(); commits++)
        for (size_t end = desk_questions(); question < end; question++)
            (path_is_proposed(STAILQ_FIRST(&session->queue.exchanges)->path) ? desk_applies : desk_reads)(question,
                                                                                                          ":1\r\n");
    cr_assert(STAILQ_EMPTY(&session->queue.exchanges));
    cr_assert_leq(commits, 4);
}
