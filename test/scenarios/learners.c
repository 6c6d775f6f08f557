/* Scenarios in which a learner is smaller or slower than the voters (raft/repair/overflow.h, raft/report/lag.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define LEARNER     4
#define VOTER_BYTES 1000000
#define SMALL_BYTES 200000

static struct sim *sim;
static struct caller *user;

static void start_learner(size_t memory_bytes, bool is_hidden)
{
    struct node_settings settings;
    sim_configure(&settings, LEARNER, 4);
    settings.memory_bytes_max = memory_bytes;
    settings.format_served = sim_machine(sim, 1)->settings.format_served;
    settings.members.list[LEARNER - 1].placement.is_hidden = is_hidden;
    sim_add_node(sim, &settings);
    sim_run_us(sim, 3 * SECOND);
}

static void add_learner(size_t memory_bytes)
{
    start_learner(memory_bytes, false);
    cr_assert_str_eq(caller_ask(user, "RAFT ADD 4 LEARNER"), "OK");
    sim_run_us(sim, SECOND);
}

static void begin_with(uint32_t format_allowed)
{
    sim = sim_new(1);
    sim->guides_clients = true;
    sim_serve(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.memory_bytes_max = VOTER_BYTES;
        settings.takes_large_entries = true;
        settings.format_served = settings.format_allowed = format_allowed;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    user = caller_open(sim, sim_leader(sim));
}

static void begin(void)
{
    begin_with(FORMAT_HIGHEST);
}

static void end(void)
{
    caller_close(user);
    sim_free(sim);
}

TestSuite(learners, .init = begin, .fini = end, .timeout = 60);

static const struct server *leader(void)
{
    return sim_server(sim, sim_leader(sim));
}

static const char *learner_state(void)
{
    return route_state_of(leader(), server_find(leader(), LEARNER));
}

static void write_and_wait(const char *command, const char *reply)
{
    cr_assert_str_eq(caller_ask(user, "%s", command), reply);
    sim_run_us(sim, SECOND);
}

static bool learner_reads(const char *value)
{
    struct caller *reader = caller_open(sim, LEARNER);
    bool is_right = strcmp(caller_ask(reader, "GET k"), value) == 0;
    caller_close(reader);
    return is_right;
}

/* ---- Limits ---- */

Test(learners, lower_no_limit_of_the_cluster)
{
    add_learner(SMALL_BYTES);
    sim_machine(sim, LEARNER)->life->headroom.bytes = 1000;
    sim_disk_fill(sim, LEARNER, true);
    for (int i = 0; i < 30; i++)
        cr_assert_str_eq(caller_ask(user, "SETRANGE k%d 19999 x", i), "20000");
    sim_run_us(sim, SECOND);
    cr_assert_eq(overflow_capacity(leader()), VOTER_BYTES);
    cr_assert(leader()->configuration.has_large_entries);
    cr_assert_eq(leader()->room.least, MAILRAFT_ROOM_ENOUGH);
}

Test(learners, set_limits_at_the_format_of_the_library)
{
    end();
    begin_with(FORMAT_LIBRARY);
    add_learner(VOTER_BYTES - 1000);
    cr_assert_eq(overflow_capacity(leader()), VOTER_BYTES - 1000);
}

Test(learners, are_rejected_like_voters_while_they_set_limits)
{
    end();
    begin_with(FORMAT_LIBRARY);
    start_learner(SMALL_BYTES, false);
    cr_assert_not_null(strstr(caller_ask(user, "RAFT ADD 4 LEARNER"), "would lower the cluster's memory limit"));
}

Test(learners, stop_while_the_dataset_does_not_fit_and_return_by_snapshot)
{
    add_learner(SMALL_BYTES);
    write_and_wait("SETRANGE large 299999 x", "300000");
    cr_assert_str_eq(learner_state(), "memory-full");
    const struct server *learner = sim_server(sim, LEARNER);
    raft_index last_index = raft_log_last_index(&learner->raft_log);
    write_and_wait("SETRANGE large 599999 x", "600000");
    write_and_wait("SET k 1", "OK");
    cr_assert_eq(raft_log_last_index(&learner->raft_log), last_index);
    cr_assert_lt(learner->machine.bytes, 400000);
    cr_assert_not(learner_reads("\"1\"") || learner_reads("nil"));

    write_and_wait("DEL large", "1");
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(learner_state(), "ok");
    cr_assert_eq(leader()->compaction.status.sent, 1);
    cr_assert(learner_reads("\"1\""));
}

static void make_and_delete_a_large_key(void)
{
    cr_assert_str_eq(caller_ask(user, "MULTI"), "OK");
    caller_ask(user, "SETRANGE large 599999 x");
    caller_ask(user, "DEL large");
    caller_ask(user, "SET k 1");
    cr_assert_not_null(strstr(caller_ask(user, "EXEC"), "600000"));
    sim_run_us(sim, 2 * SECOND);
}

static uint64_t learner_peak(void)
{
    const struct peaks *peaks = &sim_server(sim, LEARNER)->overflow.peaks;
    return peaks_since(peaks, peaks->base_index + 1);
}

Test(learners, skip_a_transaction_whose_peak_does_not_fit)
{
    add_learner(SMALL_BYTES);
    make_and_delete_a_large_key();
    cr_assert(learner_reads("\"1\""));
    cr_assert_eq(leader()->compaction.status.sent, 1);
    cr_assert_lt(learner_peak(), SMALL_BYTES);
}

Test(learners, that_are_as_large_as_the_voters_apply_any_peak)
{
    add_learner(VOTER_BYTES);
    make_and_delete_a_large_key();
    cr_assert_eq(leader()->compaction.status.sent, 0);
    cr_assert_gt(learner_peak(), 600000);
}

Test(learners, that_restart_ask_for_a_snapshot_if_the_leader_does_not_know_the_peak)
{
    add_learner(SMALL_BYTES);
    sim_kill(sim, LEARNER);
    make_and_delete_a_large_key();
    write_and_wait("SETRANGE nearly-full 184999 x", "185000");
    for (raft_id id = 1; id <= 3; id++) {
        struct caller *saver = caller_open(sim, id);
        cr_assert_str_eq(caller_ask(saver, "SAVE"), "OK");
        caller_close(saver);
    }
    for (raft_id id = 1; id <= 3; id++) {
        sim_kill(sim, id);
        sim_restart(sim, id);
    }
    sim_restart(sim, LEARNER);
    sim_run_us(sim, 4 * SECOND);
    cr_assert(learner_reads("\"1\""));
    cr_assert_lt(learner_peak(), SMALL_BYTES);
}

Test(learners, that_are_small_answer_writes_without_waiting_for_a_regular_heartbeat)
{
    add_learner(SMALL_BYTES);
    struct caller *writer = caller_open(sim, LEARNER);
    int64_t began_us = sim->now_us;
    for (int i = 1; i <= 100; i++)
        cr_assert_eq(atoi(caller_ask(writer, "INCR n")), i);
    cr_assert_lt(sim->now_us - began_us, 20 * leader()->settings.heartbeat_us);
    caller_close(writer);
    sim_kill(sim, LEARNER);
    sim_restart(sim, LEARNER);
    write_and_wait("SET k 1", "OK");
    cr_assert(learner_reads("\"1\""));
    cr_assert_eq(leader()->compaction.status.sent, 0);
}

Test(learners, stop_when_their_memory_runs_out)
{
    add_learner(VOTER_BYTES);
    struct headroom *headroom = &sim_machine(sim, LEARNER)->life->headroom;
    headroom->bytes = -headroom->margin_bytes;
    write_and_wait("SET k 1", "OK");
    cr_assert_str_eq(learner_state(), "memory-full");
    headroom->bytes = HEADROOM_PLENTY;
    sim_run_us(sim, 2 * SECOND);
    cr_assert(learner_reads("\"1\""));
}

Test(learners, that_are_nearly_as_large_as_the_voters_hold_a_full_dataset)
{
    add_learner(VOTER_BYTES / 100 * 92);
    write_and_wait("SETRANGE large 949999 x", "950000");
    cr_assert_gt(leader()->machine.bytes, VOTER_BYTES / 100 * 92);
    cr_assert_str_eq(learner_state(), "ok");
}

Test(learners, that_are_too_small_get_no_vote)
{
    add_learner(SMALL_BYTES);
    cr_assert_not_null(strstr(caller_ask(user, "RAFT ADD 4"), "memory limit from 1000000 to 200000 bytes"));
    cr_assert_not_null(strstr(caller_ask(user, "RAFT REPLACE 1 4"), "memory limit from 1000000 to 200000 bytes"));
    cr_assert_not(configuration_has_voter(&leader()->configuration, LEARNER));
}

/* The leader gives the vote to a node that has just stopped, and then needs that node for its majority. */
Test(learners, that_stop_during_their_promotion_resume)
{
    add_learner(VOTER_BYTES);
    raft_id leader_id = sim_leader(sim);
    sim_kill(sim, leader_id % 3 + 1);
    caller_say(user, "RAFT ADD 4");
    while (!configuration_has_voter(&leader()->configuration, LEARNER))
        sim_run_us(sim, 5);
    struct headroom *headroom = &sim_machine(sim, LEARNER)->life->headroom;
    headroom->bytes = -headroom->margin_bytes;
    while (sim_server(sim, LEARNER)->overflow.phase != OVERFLOW_FULL && !caller_has_answer(user))
        sim_run_us(sim, 5);
    cr_assert_not(caller_has_answer(user));
    cr_assert_str_eq(caller_wait(user), "OK");
    sim_run_us(sim, SECOND);
    cr_assert(learner_reads("nil"));
}

/* ---- Discovery ---- */

Test(learners, that_are_hidden_are_listed_only_once_they_vote)
{
    static const char *const QUESTIONS[] = {"SENTINEL REPLICAS simulated", "SENTINEL SENTINELS simulated"};
    start_learner(VOTER_BYTES, true);
    write_and_wait("RAFT ADD 4 LEARNER", "OK");
    const char *host = leader()->configuration.members.list[LEARNER - 1].client.host;
    for (int i = 0; i < 2; i++)
        cr_assert_null(strstr(caller_ask(user, "%s", QUESTIONS[i]), host));
    write_and_wait("RAFT ADD 4", "OK");
    for (int i = 0; i < 2; i++)
        cr_assert_not_null(strstr(caller_ask(user, "%s", QUESTIONS[i]), host));
}

/* ---- Lag ---- */

static void expect_lag(raft_id observer, int64_t seconds)
{
    const struct server *server = sim_server(sim, observer);
    int64_t found_us = lag_us(server, server_find(server, LEARNER));
    cr_assert(seconds == 0 ? found_us == 0 : llabs(found_us - seconds * SECOND) < SECOND / 2,
              "node %d sees a lag of %" PRId64 " us", observer, found_us);
}

Test(learners, lag_only_from_the_first_write_that_they_miss)
{
    add_learner(VOTER_BYTES);
    sim_run_us(sim, 20 * SECOND);
    expect_lag(LEARNER, 0);
    sim_kill(sim, LEARNER);
    sim_run_us(sim, 20 * SECOND);
    expect_lag(sim_leader(sim), 0);
    for (int i = 0; i < 5; i++)
        write_and_wait("SET k 1", "OK");
    expect_lag(sim_leader(sim), 5);
    sim_restart(sim, LEARNER);
    sim_run_us(sim, 2 * SECOND);
    expect_lag(sim_leader(sim), 0);
    expect_lag(LEARNER, 0);
}

Test(learners, lag_while_their_disk_hangs)
{
    add_learner(VOTER_BYTES);
    sim_disk_hang(sim, LEARNER, true);
    for (int i = 0; i < 3; i++)
        write_and_wait("SET k 1", "OK");
    expect_lag(sim_leader(sim), 3);
    expect_lag(LEARNER, 3);
    sim_disk_hang(sim, LEARNER, false);
}

Test(learners, report_their_own_lag_without_the_voters_and_after_a_restart)
{
    add_learner(VOTER_BYTES);
    cr_assert_str_eq(caller_ask(user, "SET k 1"), "OK");
    sim_run_us(sim, 100 * MS);
    for (raft_id id = 1; id <= 3; id++)
        sim_kill(sim, id);
    sim_run_us(sim, 7 * SECOND);
    expect_lag(LEARNER, 7);
    sim_kill(sim, LEARNER);
    sim_run_us(sim, 20 * SECOND);
    sim_restart(sim, LEARNER);
    sim_run_us(sim, 3 * SECOND);
    expect_lag(LEARNER, 30);
}
