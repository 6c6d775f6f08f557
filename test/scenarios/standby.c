/* Scenarios in which a busy leader sends entries to one follower only in large batches (raft/standby.h). */
#include "raft/standby.h"

#include <string.h>
#include <sys/param.h>

#include "check.h"
#include "raft/replication.h"
#include "scenarios/caller.h"
#include "scenarios/hands.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SYNC_US   300
#define PROMPT_US 1500 /* a request that waits for one sync and a few messages */
#define STEP_US   50

static struct sim *sim;
static struct caller *writer;
static raft_id leader, active, standby;
static int written;

static struct progress *progress_of(raft_id id)
{
    struct server *server = sim_server(sim, leader);
    return &server->peers[server_find(server, id)].progress;
}

static int64_t held_us(void)
{
    return sim_server(sim, leader)->now_us - progress_of(standby)->sent_us;
}

static bool is_standby(raft_id id)
{
    return standby_is(sim_server(sim, leader), server_find(sim_server(sim, leader), id));
}

/* Returns how long the write took. */
static int64_t write_once(void)
{
    int64_t began_us = sim_now_us(sim);
    caller_say(writer, "SET k %d", ++written);
    while (!caller_has_answer(writer))
        sim_run_us(sim, STEP_US);
    cr_assert_str_eq(caller_take(writer), "OK");
    return sim_now_us(sim) - began_us;
}

/* Writes for some time, and returns the longest time between two messages with entries to the slower follower. */
static int64_t longest_gap_us(int64_t span_us)
{
    int64_t longest_us = 0;
    for (int64_t until_us = sim_now_us(sim) + span_us; sim_now_us(sim) < until_us;) {
        write_once();
        longest_us = MAX(longest_us, held_us());
    }
    return longest_us;
}

/* Writes until the standby is missing a few milliseconds of entries, and its next batch is still far away. */
static void leave_standby_behind(void)
{
    for (int i = 0; i < 1000; i++) {
        write_once();
        if (is_standby(standby) && held_us() > STANDBY_US / 5 && held_us() < STANDBY_US / 3)
            return;
    }
    cr_assert_fail("no follower has become a standby");
}

/* The follower `standby` has the slower disk. */
static void begin_with(uint64_t seed, void (*change)(struct node_settings *settings))
{
    sim = sim_new(seed);
    sim_serve(sim, 30 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.segment_bytes = settings.log_cache_bytes = 4 * 1024 * 1024;
        if (change != NULL)
            change(&settings);
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_network(sim)->delay_min_us = sim_network(sim)->delay_max_us = STEP_US;
    leader = sim_leader(sim);
    active = hands_next(leader, 1, 3);
    standby = hands_next(leader, 2, 3);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, id == standby ? 2 * SYNC_US : SYNC_US, id == standby ? 2 * SYNC_US : SYNC_US);
    sim_run_us(sim, 2 * STANDBY_CLIENTS_US);
    writer = caller_open(sim, leader);
}

static void begin(void)
{
    begin_with(1, NULL);
}

static void end(void)
{
    caller_close(writer);
    sim_free(sim);
}

TestSuite(standby, .timeout = 120);

/* ---- Who becomes one ---- */

Test(standby, gets_its_entries_in_batches_and_all_of_them_when_the_writes_pause, .init = begin, .fini = end)
{
    int64_t gap_us = longest_gap_us(10 * STANDBY_US);
    cr_assert(gap_us > STANDBY_US - PROMPT_US && gap_us <= STANDBY_US, "the longest gap is %ld", (long)gap_us);
    leave_standby_behind();
    sim_run_us(sim, STANDBY_PATIENCE_US + PROMPT_US);
    cr_assert_eq(progress_of(standby)->match_index, hands_last_index(sim, leader), "the standby stays behind");
}

static void hold_format(struct node_settings *settings)
{
    settings->format_allowed = FORMAT_LEVEL_11;
}

Test(standby, is_no_node_of_the_last_release)
{
    begin_with(1, hold_format);
    cr_assert_leq(longest_gap_us(10 * STANDBY_US), REPLICATION_REST_US);
    end();
}

Test(standby, is_not_the_follower_with_the_higher_priority, .init = begin, .fini = end)
{
    struct server *server = sim_server(sim, leader);
    placement_set_priority(&server->peers[server_find(server, active)].said.placement, 0);
    cr_assert_leq(longest_gap_us(10 * STANDBY_US), REPLICATION_REST_US);
}

Test(standby, is_no_follower_of_five_voters)
{
    sim = served_cluster(1, 5);
    leader = sim_leader(sim);
    writer = caller_open(sim, leader);
    sim_run_us(sim, 2 * STANDBY_CLIENTS_US);
    for (int i = 0; i < 50; i++) {
        write_once();
        for (raft_id id = 1; id <= 5; id++)
            cr_assert_not(is_standby(id));
    }
    end();
}

Test(standby, is_no_node_whose_clients_wait_for_entries, .init = begin, .fini = end)
{
    static const char *const COMMANDS[][2] = {
        {"SUBSCRIBE news", "PING"}, {"BRPOP jobs 0", "PING"}, {"CLIENT TRACKING on", "GET other"}};
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++) {
        struct caller *idle = caller_open(sim, standby);
        caller_ask(idle, "HELLO 3");
        leave_standby_behind();
        caller_say(idle, "%s", COMMANDS[i][0]);
        caller_say(idle, "%s", COMMANDS[i][1]);
        write_once();
        cr_assert_leq(longest_gap_us(5 * STANDBY_US), REPLICATION_REST_US, "just after %s", COMMANDS[i][0]);
        sim_run_us(sim, 2 * STANDBY_CLIENTS_US);
        cr_assert_leq(longest_gap_us(5 * STANDBY_US), REPLICATION_REST_US, "a standby beside %s", COMMANDS[i][0]);
        caller_close(idle);
        sim_run_us(sim, 4 * STANDBY_CLIENTS_US);
    }
}

Test(standby, takes_the_place_of_a_follower_that_has_become_slower, .init = begin, .fini = end, IS_SLOW)
{
    leave_standby_behind();
    sim_disk_sync_us(sim, active, 2 * (int64_t)MS, 2 * (int64_t)MS);
    longest_gap_us(2 * (int64_t)SECOND);
    cr_assert_lt(write_once(), PROMPT_US);
}

/* ---- Who waits for it ---- */

static void hang_disk(struct sim *own_sim, raft_id id)
{
    sim_disk_hang(own_sim, id, true);
}

Test(standby, commits_soon_after_the_other_follower_or_the_leaders_disk_has_stopped)
{
    static void (*const FAULTS[])(struct sim *, raft_id) = {sim_kill, sim_pause, hang_disk, hang_disk};
    for (size_t i = 0; i < sizeof FAULTS / sizeof *FAULTS; i++) {
        begin();
        leave_standby_behind();
        FAULTS[i](sim, i < 3 ? active : leader);
        cr_assert_lt(write_once(), STANDBY_PATIENCE_US + PROMPT_US, "a write has waited for the standby's batch");
        for (int later = 0; later < 20; later++)
            cr_assert_lt(write_once(), PROMPT_US, "a needed follower is still a standby");
        end();
    }
}

/* Returns the reply to a command while the writer goes on, which must come before the standby's next batch. */
static const char *ask_beside_writes(struct caller *caller, const char *command)
{
    int64_t began_us = sim_now_us(sim);
    caller_say(caller, "%s", command);
    while (!caller_has_answer(caller))
        write_once();
    cr_assert_lt(sim_now_us(sim) - began_us, 2 * PROMPT_US, "%s has waited for the standby's batch", command);
    return caller_take(caller);
}

Test(standby, delays_neither_its_reads_nor_wait, .init = begin, .fini = end)
{
    struct caller *reader = caller_open(sim, standby), *waiter = caller_open(sim, leader);
    caller_ask(reader, "GET k");
    sim_run_us(sim, STANDBY_CLIENTS_US);
    leave_standby_behind();
    int acknowledged = written;
    cr_assert_geq(strtol(ask_beside_writes(reader, "GET k") + 1, NULL, 10), acknowledged);
    sim_run_us(sim, STANDBY_CLIENTS_US);
    leave_standby_behind();
    cr_assert_str_eq(ask_beside_writes(waiter, "SET other 1"), "OK");
    cr_assert_str_eq(ask_beside_writes(waiter, "WAIT 2 0"), "2");
    sim_run_us(sim, 2 * STANDBY_CLIENTS_US);
    cr_assert_leq(longest_gap_us(5 * STANDBY_US), REPLICATION_REST_US, "the next WAIT would meet a standby");
    caller_close(reader);
    caller_close(waiter);
}

static void shrink_cache(struct node_settings *settings)
{
    settings->log_cache_bytes = 1024;
}

Test(standby, commits_soon_although_the_cache_of_the_log_is_smaller_than_a_batch)
{
    for (int writes = 40; writes < 60; writes += 4) {
        begin_with(1, shrink_cache);
        while (written < writes)
            write_once();
        sim_pause(sim, active);
        cr_assert_lt(write_once(), STANDBY_PATIENCE_US + 2 * PROMPT_US);
        written = 0;
        end();
    }
}

static void keep_no_log(struct node_settings *settings)
{
    settings->segment_bytes = settings->snapshot_log_bytes = 32 * 1024;
}

Test(standby, needs_no_snapshot_although_the_leader_keeps_no_log)
{
    begin_with(1, keep_no_log);
    while (written < 500) {
        write_once();
        cr_assert_gt(progress_of(standby)->next_index, raft_log_base_index(&sim_server(sim, leader)->raft_log));
    }
    end();
}

/* ---- Changing the leader ---- */

static bool has_new_leader(struct sim *own_sim, void *context)
{
    (void)context;
    return sim_leader(own_sim) != NO_ONE && sim_leader(own_sim) != leader;
}

static int64_t timeout_left_us(raft_id id)
{
    return sim_server(sim, id)->election_deadline_us - sim_server(sim, id)->now_us;
}

/* The other follower grants nothing until it has missed the leader for the minimum timeout of 150 ms. */
Test(standby, does_not_prolong_a_failover_if_its_timeout_ends_first)
{
    for (uint64_t seed = 1, found = 0; found == 0; seed++) {
        cr_assert_lt(seed, 50);
        begin_with(seed, NULL);
        leave_standby_behind();
        sim_pause(sim, leader);
        sim_run_us(sim, PROMPT_US);
        int64_t first_us = timeout_left_us(standby);
        found = first_us > 150 * (int64_t)MS + STANDBY_US && first_us + STANDBY_US < timeout_left_us(active);
        if (found)
            cr_assert(sim_run_until(sim, first_us + STANDBY_US / 2, has_new_leader, NULL),
                      "the follower with the newer log has waited for its own timeout");
        end();
    }
}

Test(standby, takes_over_without_delay_on_request, .init = begin, .fini = end)
{
    struct caller *operator = caller_open(sim, leader);
    leave_standby_behind();
    caller_say(operator, "RAFT TRANSFER %d", standby);
    cr_assert(sim_run_until(sim, STANDBY_PATIENCE_US, has_new_leader, NULL), "the transfer has waited for a batch");
    cr_assert_eq(sim_leader(sim), standby);
    caller_close(operator);
}
