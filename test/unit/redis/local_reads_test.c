#include "redis/queue/local_reads.h"

#include <stdio.h>

#include "unit/lib/desk.h"
#include "raft/requests/shortcut.h"

#define HEARTBEAT_US 50000
#define APPLIED      7 /* the entry with which the machine is lent at first */

static struct client *client, *other;
static struct shortcut *shortcut;
static bool is_key_due;

/* Answers with the time of the query, so that a test sees both who has answered, and when. */
static int64_t try_read(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    char text[32];
    (void)context, (void)query, (void)size;
    if (is_key_due)
        return time_us;
    mailraft_buffer_put(reply, text, (size_t)snprintf(text, sizeof text, ":%lld\r\n", (long long)time_us));
    return 0;
}

static void prepare(void)
{
    static const struct mailraft_machine machine = {.size = sizeof machine, .try_read = try_read};
    desk_open();
    shortcut = shortcut_new(&machine);
    shortcut_lend(shortcut, (struct read_point){.index = APPLIED, .time_us = 10});
    desk_sessions()->settings.shortcut = shortcut;
    desk_sessions()->settings.heartbeat_us = HEARTBEAT_US;
    client = client_open();
    other = client_open();
}

static void finish(void)
{
    desk_close();
    shortcut_free(shortcut);
}

TestSuite(local_reads, .init = prepare, .fini = finish, .timeout = 60);

/* ---- Barriers ---- */

Test(local_reads, one_barrier_serves_all_queries_that_have_gathered)
{
    client_says(client, "GET a\r\nGET b\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    cr_assert_eq(desk_view_of(0), 1);
    cr_assert_str_eq(client_hears(client), "");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(client_hears(client), ":20\r\n:20\r\n");
    cr_assert_str_eq(desk_asked(), "");
}

Test(local_reads, a_query_that_comes_later_waits_for_the_next_barrier)
{
    client_says(client, "GET a\r\n");
    client_says(other, "GET a\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(client_hears(client), ":20\r\n");
    cr_assert_str_eq(client_hears(other), "");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    desk_ends_barrier(1, APPLIED, 30);
    cr_assert_str_eq(client_hears(other), ":30\r\n");
}

Test(local_reads, the_time_of_a_query_is_not_before_that_of_the_last_entry)
{
    client_says(client, "TTL a\r\n");
    desk_ends_barrier(0, APPLIED - 1, 5);
    cr_assert_str_eq(client_hears(client), ":10\r\n");
}

Test(local_reads, a_client_that_leaves_costs_the_others_nothing)
{
    client_says(client, "GET a\r\n");
    client_says(other, "GET a\r\n");
    client_says(client, "GET b\r\n");
    client_close(other);
    desk_ends_barrier(0, APPLIED, 20);
    desk_ends_barrier(1, APPLIED, 30);
    cr_assert_str_eq(client_hears(client), ":20\r\n:30\r\n");
    cr_assert_eq(usage_total(desk_sessions()), 0);
}

/* Sends three barriers between far nodes, for one query each. */
static void overlap_three(void)
{
    desk_sessions()->local_reads.min_rtt.us = 8000;
    client_says(client, "GET a\r\n");
    client_says(client, "GET b\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    desk_waits(1000);
    client_says(client, "GET c\r\n");
    desk_waits(1000);
    cr_assert_str_eq(desk_asked(), "BARRIER; BARRIER");
}

Test(local_reads, a_barrier_serves_the_queries_of_earlier_ones_but_not_of_later_ones)
{
    overlap_three();
    desk_ends_barrier(1, APPLIED, 30);
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(client_hears(client), ":30\r\n:30\r\n");
    desk_ends_barrier(2, APPLIED, 40);
    cr_assert_str_eq(client_hears(client), ":40\r\n");
    cr_assert_eq(desk_sessions()->flights.count, 0);
}

Test(local_reads, a_failed_barrier_recalls_the_queries_of_all)
{
    overlap_three();
    desk_reply(1, OUTCOME_DROPPED, 0, "");
    cr_assert_str_eq(desk_asked(), "get a; get b; get c");
}

/* ---- The applier ---- */

Test(local_reads, the_applier_answers_if_the_machine_lacks_the_entry_of_the_barrier)
{
    client_says(client, "GET a\r\n");
    desk_ends_barrier(0, APPLIED + 1, 20);
    cr_assert_str_eq(desk_asked(), "BARRIER; get a at 8");
    cr_assert_str_eq(client_hears(client), "");
    desk_reads(1, "$-1\r\n");
    cr_assert_str_eq(client_hears(client), "$-1\r\n");
}

Test(local_reads, the_applier_answers_if_a_key_is_due)
{
    is_key_due = true;
    client_says(client, "GET a\r\n");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(desk_asked(), "BARRIER; get a at 7");
}

Test(local_reads, a_slow_command_goes_to_the_applier_and_is_not_overtaken)
{
    client_says(client, "GET a\r\nKEYS *\r\nGET b\r\n");
    client_says(other, "GET c\r\n");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(desk_asked(), "BARRIER; keys * at 7; get b at 7; BARRIER");
    cr_assert_str_eq(client_hears(client), ":20\r\n");
    desk_ends_barrier(3, APPLIED, 30);
    cr_assert_str_eq(client_hears(other), ":30\r\n");
}

Test(local_reads, the_leader_answers_if_the_applier_of_a_follower_hangs)
{
    shortcut_lend(shortcut, (struct read_point){0});
    client_says(client, "GET a\r\nGET b\r\n");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(desk_asked(), "BARRIER; get a at 7; get b at 7");
    desk_waits(HEARTBEAT_US / 2);
    cr_assert_str_eq(desk_asked(), "");
    desk_waits(HEARTBEAT_US);
    cr_assert_str_eq(desk_asked(), "get a; get b");
    desk_reads(1, "+late\r\n");
    desk_reads(3, "+a\r\n");
    desk_reads(4, "+b\r\n");
    cr_assert_str_eq(client_hears(client), "+a\r\n+b\r\n");
}

Test(local_reads, a_leader_waits_for_its_applier)
{
    desk_tells(&(struct status){.view = 1, .open = true, .role = "LEADER", .leader_id = 1});
    shortcut_lend(shortcut, (struct read_point){0});
    client_says(client, "GET a\r\n");
    desk_ends_barrier(0, APPLIED, 20);
    desk_waits(10 * HEARTBEAT_US);
    cr_assert_str_eq(desk_asked(), "BARRIER; get a at 7");
}

/* ---- The leader ---- */

Test(local_reads, queries_go_to_the_leader_for_a_heartbeat_after_a_barrier_has_failed)
{
    client_says(client, "GET a\r\n");
    client_says(client, "GET b\r\n");
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    client_says(other, "GET c\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER; get a; get b; get c");
    desk_reads(3, "+c\r\n");
    desk_waits(HEARTBEAT_US);
    client_says(other, "GET d\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
}

Test(local_reads, a_barrier_counts_only_in_its_view)
{
    client_says(client, "GET a\r\n");
    desk_status(2, true);
    cr_assert_str_eq(desk_asked(), "BARRIER; BARRIER");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(client_hears(client), "");
    desk_ends_barrier(1, APPLIED, 30);
    cr_assert_str_eq(client_hears(client), ":30\r\n");
}

Test(local_reads, a_query_behind_a_command_goes_to_the_leader)
{
    client_says(client, "SET a 1\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "set a 1; get a behind");
}

Test(local_reads, nothing_leaves_for_the_leader_while_an_earlier_query_waits_here)
{
    client_says(client, "GET a\r\n");
    client_says(client, "WATCH a\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
    desk_ends_barrier(0, APPLIED, 20);
    cr_assert_str_eq(desk_asked(), "VERSIONS a");
}

Test(local_reads, a_query_waits_for_an_earlier_one_at_the_leader_and_then_reads_here)
{
    client_says(client, "GET a\r\n");
    desk_reply(0, OUTCOME_NOT_EXECUTED, 0, "");
    desk_waits(HEARTBEAT_US);
    client_says(client, "GET b\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER; get a");
    desk_reads(1, "+a\r\n");
    cr_assert_str_eq(desk_asked(), "BARRIER");
}

Test(local_reads, a_query_follows_watch_to_the_leader)
{
    client_says(client, "WATCH a\r\nGET a\r\n");
    cr_assert_str_eq(desk_asked(), "VERSIONS a; get a");
}
