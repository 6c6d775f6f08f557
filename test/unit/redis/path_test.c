#include "redis/queue/path.h"

#include "base/buffer.h"
#include "store/feature.h"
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
    cr_assert_str_eq((const char *)text.bytes, expected);
    buffer_fini(&text);
}

Test(path, follows_the_neighbours_in_a_pipeline)
{
    check("GET a\r\nGET b\r\n", "leader leader held=none");
    check("SET a 1\r\nGET a\r\nGET b\r\n", "command behind behind held=none");
    check("GET a\r\nSET a 1\r\nGET b\r\n", "logged command logged held=none");
    check("EVAL x 0\r\nGET a\r\n", "trial held=trial");
    struct status status = desk_sessions()->status;
    status.feature_level = FEATURE_ANSWERS;
    desk_tells(&status);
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

Test(path, only_a_plain_transaction_joins_a_trial_and_not_under_an_older_leader)
{
    struct status status = desk_sessions()->status;
    status.feature_level = FEATURE_MIXING - 1;
    desk_tells(&status);
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nTTL a\r\nEXEC\r\n", "trial held=trial");
    status.feature_level = FEATURE_MIXING;
    desk_tells(&status);
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nTTL a\r\nEXEC\r\n", "trial trial held=none");
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nPING\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nINCR a\r\nSMEMBERS b\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nGET a\r\nGET b\r\nEXEC\r\n", "trial held=trial");
    check("EVAL x 0\r\nMULTI\r\nFLUSHDB\r\nEXEC\r\n", "trial held=trial");
}
