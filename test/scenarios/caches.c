/* Scenarios about clients that cache: whatever happens to their node, they hear that a value is stale. */
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/cable.h"

#define PUSH   ">2\r\n$10\r\ninvalidate\r\n"
#define OF_KEY PUSH "*1\r\n$3\r\nkey\r\n"
#define OF_ALL PUSH "_\r\n"
#define OLD    "$3\r\nold\r\n"

#define OUTAGE_US  (600 * MS)                      /* twice the longest election timeout */
#define SILENCE_US (OUTAGE_US + SECOND + 510 * MS) /* also the client's timeout, and the time between two renewals */

static struct sim *sim;
static raft_id follower;
static struct caller *writer; /* at the leader */
static struct cable *cacher;  /* at the follower; no caller, because it speaks RESP3 */
static struct mailraft_buffer heard;
static uint64_t work_max; /* of the stores; 0: the usual limit */

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    mailraft_buffer_put(client, bytes, size);
}

static void lose(void *client)
{
    (void)client;
    cr_assert_fail("the cacher is disconnected");
}

static bool has_heard(struct sim *unused, void *text)
{
    (void)unused;
    return heard.size > 0 && memmem(heard.bytes, heard.size, text, strlen(text)) != NULL;
}

static bool hears(const char *text, int64_t within_us)
{
    return sim_run_until(sim, within_us, has_heard, (void *)text);
}

static void say(const char *lines)
{
    buffer_clear(&heard);
    cable_send(cacher, lines, strlen(lines));
}

/* Starts a cluster, and lets the cacher read "key". */
static void begin(int64_t client_timeout_us)
{
    static const struct cable_calls CALLS = {hear, lose};
    sim = sim_new(1);
    sim_serve(sim, client_timeout_us);
    sim->work_max = work_max;
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = 20000;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    follower = sim_leader(sim) % 3 + 1;
    writer = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(writer, "SET key old"), "OK");
    sim_run_us(sim, 100 * MS);
    cacher = cable_open(sim, follower, &CALLS, &heard);
    say("HELLO 3\r\nCLIENT TRACKING ON\r\nGET key\r\n");
    cr_assert(hears(OLD, 100 * MS));
}

static void finish(void)
{
    caller_close(writer);
    cable_close(cacher);
    sim_free(sim);
    buffer_fini(&heard);
}

static bool passes_unless_entries(struct sim *unused, const struct machine *from, const struct parcel *parcel)
{
    (void)unused, (void)from;
    return parcel->to != follower || parcel->channel != CHANNEL_BULK;
}

static bool passes_unless_answer(struct sim *unused, const struct machine *from, const struct parcel *parcel)
{
    (void)unused, (void)from;
    return parcel->to != follower || parcel->channel != CHANNEL_CLIENTS;
}

Test(caches, neither_time_nor_a_failover_costs_the_cache_anything)
{
    begin(SECOND);
    cr_assert_not(hears(PUSH, 3 * SILENCE_US));
    sim_kill(sim, sim_leader(sim));
    cr_assert_not(hears(PUSH, 3 * SILENCE_US));
    caller_close(writer);
    writer = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(writer, "SET key new"), "OK");
    cr_assert(hears(OF_KEY, 5 * MS));
    finish();
}

Test(caches, an_invalidation_follows_the_answer_that_it_concerns)
{
    begin(5 * SECOND);
    sim->lets_pass = passes_unless_answer;
    say("GET key\r\n");
    sim_run_us(sim, 5 * MS);
    cr_assert_str_eq(caller_ask(writer, "SET key new"), "OK");
    cr_assert_not(hears(PUSH, 100 * MS), "an invalidation overtakes the answer");
    sim->lets_pass = NULL;
    sim_break_channel(sim, sim_leader(sim), follower, CHANNEL_CLIENTS);
    cr_assert(hears(OF_KEY "$3\r\nnew\r\n", SECOND)); /* the read was repeated behind the change */
    finish();
}

Test(caches, an_invalidation_does_not_wait_for_a_blocked_command)
{
    begin(SECOND);
    say("BLPOP list 0\r\n");
    sim_run_us(sim, 5 * MS);
    cr_assert_str_eq(caller_ask(writer, "SET key new"), "OK");
    cr_assert(hears(OF_KEY, 5 * MS));
    finish();
}

Test(caches, a_command_that_is_woken_is_answered_before_the_invalidation_for_its_write)
{
    begin(SECOND);
    say("LLEN to\r\nBLMOVE from to LEFT LEFT 0\r\n");
    sim_run_us(sim, 10 * MS);
    cr_assert_str_eq(caller_ask(writer, "LPUSH from x"), "1");
    cr_assert(hears(":0\r\n$1\r\nx\r\n" PUSH "*1\r\n$2\r\nto\r\n", 10 * MS));
    finish();
}

static int64_t time_writes(void)
{
    int64_t began_us = sim_now_us(sim);
    for (int i = 0; i < 100; i++) {
        say("SET other 1\r\n");
        cr_assert(hears("+OK\r\n", SECOND));
    }
    return sim_now_us(sim) - began_us;
}

Test(caches, a_write_at_a_follower_does_not_wait_until_the_leader_announces_the_commit)
{
    begin(SECOND);
    int64_t tracked_us = time_writes();
    say("CLIENT TRACKING OFF\r\n");
    cr_assert(hears("+OK\r\n", SECOND));
    cr_assert_lt(tracked_us, time_writes() * 5 / 4);
    finish();
}

Test(caches, a_key_that_leaves_a_full_table_is_invalidated)
{
    begin(SECOND);
    for (int i = 0; i < 20; i++) {
        char line[600];
        snprintf(line, sizeof line, "GET %0500d\r\n", i);
        cable_send(cacher, line, strlen(line));
    }
    cr_assert(hears(OF_KEY, SECOND), "a key leaves the table in silence");
    finish();
}

Test(caches, a_snapshot_invalidates_all_keys)
{
    begin(600 * SECOND);
    const struct server *leader = sim_server(sim, sim_leader(sim));
    sim->lets_pass = passes_unless_entries;
    cr_assert_str_eq(caller_ask(writer, "SET key new"), "OK");
    for (raft_index skipped = leader->commit_index; raft_log_base_index(&leader->raft_log) <= skipped;) {
        cr_assert_str_eq(caller_ask(writer, "SET ballast %0500d", 0), "OK");
        sim_run_us(sim, 50 * MS);
    }
    cr_assert_not(has_heard(sim, PUSH));
    sim->lets_pass = NULL;
    sim_break_channel(sim, sim_leader(sim), follower, CHANNEL_BULK);
    cr_assert(hears(OF_ALL, 2 * SECOND), "a snapshot skips a change in silence");
    finish();
}

Test(caches, a_node_without_a_leader_invalidates_all_keys_although_a_request_waits)
{
    begin(600 * SECOND);
    sim_isolate(sim, follower);
    say("GET other\r\n");
    cr_assert(hears(OF_ALL, OUTAGE_US + 10 * MS), "a node without a leader is silent");
    finish();
}

static bool has_ended(struct sim *unused, void *machine)
{
    (void)unused;
    return ((const struct machine *)machine)->life == NULL;
}

/* The simulator checks that a node which ends by itself has freed all its memory. */
Test(caches, a_transaction_that_is_undone_invalidates_nothing_and_leaves_no_news_behind)
{
    work_max = 2;
    begin(SECOND);
    cr_assert_str_eq(caller_ask(writer, "RPUSH list a b c d e f"), "6");
    cr_assert_str_eq(caller_ask(writer, "MULTI"), "OK");
    cr_assert_str_eq(caller_ask(writer, "SET key new"), "QUEUED");
    cr_assert_str_eq(caller_ask(writer, "SORT list ALPHA STORE sorted"), "QUEUED");
    cr_assert_str_eq(caller_ask(writer, "SORT list ALPHA STORE sorted"), "QUEUED");
    cr_assert_not_null(strstr(caller_ask(writer, "EXEC"), "too much work"));
    cr_assert_not(hears(PUSH, 100 * MS));
    cable_close(cacher);
    sim_stop(sim, follower);
    cr_assert(sim_run_until(sim, 10 * SECOND, has_ended, sim_machine(sim, follower)));
    buffer_fini(&heard);
    caller_close(writer);
    sim_free(sim);
}

/* The leader still answers reads, so the cache fills again and again. */
Test(caches, a_node_that_gets_no_entries_invalidates_all_keys)
{
    begin(SECOND);
    sim->lets_pass = passes_unless_entries;
    for (int i = 0; i < 3; i++) {
        cr_assert_str_eq(caller_ask(writer, "SET key %d", i), "OK");
        cr_assert(hears(OF_ALL, SILENCE_US), "a node that gets no entries is silent");
        say("GET key\r\n");
        cr_assert(hears("$1\r\n", 100 * MS));
    }
    finish();
}
