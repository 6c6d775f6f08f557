#include "redis/finding/startup.h"

#include "unit/lib/desk.h"

#define LOADING "-LOADING Redis is loading the dataset in memory\r\n"
#define SECOND  INT64_C(1000000)

static struct client_stats stats;
static int64_t passed_us;

static void prepare(void)
{
    desk_open_unconnected();
    passed_us = 0;
    struct sessions_settings *settings = &desk_sessions()->settings;
    settings->leader_timeout_us = 2 * SECOND;
    settings->client_timeout_us = 5 * SECOND;
    settings->start = START_WITH_DATA;
    settings->stats = &stats;
    startup_begin(desk_sessions());
}

TestSuite(startup, .init = prepare, .fini = desk_close, .timeout = 60);

static const char *ping(struct client *client)
{
    client_says(client, "PING\r\n");
    return client_hears(client);
}

static void pass_seconds(int count)
{
    for (int i = 0; i < count; i++)
        desk_pass(passed_us += SECOND);
}

Test(startup, a_short_one_is_not_noticed)
{
    struct client *client = client_open();
    cr_assert_str_eq(ping(client), "");
    cr_assert(stats.is_loading);
    startup_end(desk_sessions());
    desk_status(1, true);
    cr_assert_str_eq(client_hears(client), "+PONG\r\n");
    cr_assert_not(stats.is_loading);
}

Test(startup, lasts_while_there_is_something_to_load)
{
    struct client *client = client_open();
    cr_assert_str_eq(ping(client), "");
    pass_seconds(9);
    cr_assert_str_eq(client_hears(client), LOADING);
    desk_tells(&(struct status){.view = 1, .open = true, .role = "LEADER", .snapshot.loading = true});
    pass_seconds(9);
    desk_tells(&(struct status){
        .view = 1, .open = true, .role = "LEADER", .applied_index = 3, .commit_index = 7, .last_index = 7});
    pass_seconds(9);
    cr_assert_str_eq(ping(client), LOADING);
    cr_assert_not(client_is_closing(client), "there is no other node to go to");
    cr_assert_eq(desk_count_lines("step=\"applying the log\" applied=3 entries=7"), 9);
    cr_assert_eq(desk_count_lines("leader answers"), 0);
}

Test(startup, ends_if_the_node_has_loaded_all_and_cannot_lead)
{
    desk_serve_tools();
    desk_status(1, false);
    pass_seconds(4);
    cr_assert_str_eq(ping(client_open()), LOADING);
    pass_seconds(2);
    cr_assert_str_eq(ping(client_open()), "-MASTERDOWN no leader answers this node, so 'ping' fails\r\n");
    cr_assert_not(stats.is_loading);
}
