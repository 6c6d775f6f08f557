/* Scenarios that count round trips between far nodes. They hold the table in conf/manual/zones.md. */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define TRIP_US  (40 * MS)
#define REQUESTS 40
#define SAMPLES  6 /* the mean of a single sample varies by 0.1 round trips */

enum kind { WRITE, READ, SCRIPT, WATCH, WAKE_UP, KIND_COUNT };
static const char *const COMMANDS[KIND_COUNT] = {"INCR n", "GET n", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 n",
                                                 "WATCH n", "RPUSH jobs "};

/* With MANY and SHARED, requests come at random, about ten in a round trip. */
enum pattern { ONE, MANY, SHARED, PATTERN_COUNT };

static struct sim *sim;
static raft_id leader, follower;
static int64_t trip_us;

static void begin(int count, uint32_t lease_us, int64_t round_trip_us)
{
    sim = sim_new(1);
    trip_us = round_trip_us;
    sim_network(sim)->delay_min_us = sim_network(sim)->delay_max_us = trip_us / 2;
    sim_serve(sim, 30 * SECOND);
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.lease_us = lease_us;
        settings.segment_bytes = 1024 * 1024;
        settings.entry_bytes_max = 64 * 1024; /* otherwise a few scripts would be logged in parts */
        sim_add_node(sim, &settings);
    }
    sim_run_us(sim, 3 * SECOND);
    served_settle(sim);
    leader = sim_leader(sim);
    follower = leader % count + 1;
}

/* A new session has only few requests in flight, so this one has had some answers. */
static struct caller *open_used(raft_id node)
{
    struct caller *caller = caller_open(sim, node);
    for (int i = 0; i < 48; i++)
        caller_say(caller, "GET n");
    while (caller_waits(caller) > 0)
        caller_wait(caller);
    return caller;
}

struct call {
    struct caller *sender, *receiver; /* they differ if the receiver is a worker */
    int64_t sent_us;
};

/* Returns the mean number of round trips of the calls. */
static double run_calls(struct call *calls, enum kind kind, enum pattern pattern)
{
    int64_t sum_us = 0;
    for (int sent = 0, done = 0; done < REQUESTS;) {
        if (sent < REQUESTS && (pattern != ONE || sent == done) && sim_chance(sim, 0.1)) {
            caller_say(calls[sent].sender, "%s%d", COMMANDS[kind], sent);
            calls[sent++].sent_us = sim_now_us(sim);
        }
        sim_run_us(sim, trip_us / 100);
        for (; done < sent && caller_has_answer(calls[done].receiver); done++) {
            cr_assert_neq(caller_take(calls[done].receiver)[0], '-');
            sum_us += sim_now_us(sim) - calls[done].sent_us;
        }
    }
    return (double)sum_us / REQUESTS / (double)trip_us;
}

static double measure(raft_id node, enum kind kind, enum pattern pattern)
{
    struct call calls[REQUESTS];
    struct caller *shared = open_used(node);
    for (int i = 0; i < REQUESTS; i++) {
        calls[i].sender = pattern == MANY ? caller_open(sim, node) : shared;
        calls[i].receiver = kind == WAKE_UP ? caller_open(sim, node) : calls[i].sender;
        if (kind == WAKE_UP)
            caller_say(calls[i].receiver, "BLPOP jobs 0");
        sim_run_us(sim, 2 * MS); /* so the workers are in line in this order */
    }
    sim_run_us(sim, 5 * trip_us);
    double trips = run_calls(calls, kind, pattern);
    for (int i = 0; i < REQUESTS; i++) {
        caller_close(kind == WAKE_UP ? calls[i].receiver : NULL);
        caller_close(pattern == MANY ? calls[i].sender : NULL);
    }
    caller_close(shared);
    return trips;
}

/* Each message may wait for its interval, and a script for the trial before it. */
static void check_cell(raft_id node, enum kind kind, int expected)
{
    for (enum pattern pattern = 0; pattern < PATTERN_COUNT; pattern++) {
        double trips = 0;
        for (int i = 0; i < SAMPLES; i++)
            trips += measure(node, kind, pattern) / SAMPLES;
        double slack = kind == SCRIPT && pattern != ONE ? 0.8 : kind == WAKE_UP ? 0.3 : pattern != ONE ? 0.2 : 0.1;
        cr_expect(trips >= expected && trips <= expected + slack, "%s takes %.2f round trips in pattern %d, not %d",
                  COMMANDS[kind], trips, pattern, expected);
    }
}

enum place { AT_LEADER, AT_VOTER, AT_LEARNER };

/* With leases, a follower commits nothing by itself (raft/vouch.h). */
static void check_row(int count, enum place place, int usual_write, int read, int read_by_lease)
{
    for (int has_lease = 0; has_lease <= 1; has_lease++) {
        begin(count, has_lease ? 140 * MS : 0, TRIP_US);
        raft_id node = place == AT_LEADER ? leader : follower;
        int write = has_lease && place == AT_VOTER ? 2 : usual_write;
        if (place == AT_LEARNER) {
            sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, node, 0});
            sim_run_us(sim, 5 * SECOND);
            sim_order(sim, leader, &(struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, node, 0, 0});
            sim_run_us(sim, 10 * SECOND);
        }
        check_cell(node, READ, has_lease ? read_by_lease : read);
        check_cell(node, WATCH, has_lease ? read_by_lease : read);
        check_cell(node, WRITE, write);
        check_cell(node, SCRIPT, write);
        check_cell(node, WAKE_UP, 2 * write);
        sim_free(sim);
    }
}

TestSuite(round_trips, .timeout = 120);

Test(round_trips, at_the_leader, IS_SLOW)
{
    check_row(3, AT_LEADER, 1, 1, 0);
}

Test(round_trips, at_another_one_of_three_voters, IS_SLOW)
{
    check_row(3, AT_VOTER, 1, 1, 1);
}

Test(round_trips, at_another_one_of_five_voters, IS_SLOW)
{
    check_row(5, AT_VOTER, 2, 2, 1);
}

Test(round_trips, at_a_learner, IS_SLOW)
{
    check_row(4, AT_LEARNER, 2, 2, 1);
}

/* ---- What overlapping must not cost ---- */

Test(round_trips, entries_do_not_overlap_while_a_disk_is_short)
{
    begin(3, 0, TRIP_US);
    sim_disk_fill(sim, follower, true);
    while (sim_server(sim, follower)->room.own == MAILRAFT_ROOM_ENOUGH)
        measure(leader, WRITE, ONE);
    cr_assert_gt(measure(leader, WRITE, MANY), 1.3);
    sim_free(sim);
}

/* Reads for a while, so often that a round is always in flight. Returns the most reads that were in flight. */
static int keep_reading(struct caller *caller, int64_t us)
{
    int most = 0;
    for (int64_t until_us = sim_now_us(sim) + us; sim_now_us(sim) < until_us; sim_run_us(sim, trip_us / 10)) {
        caller_say(caller, "GET n");
        while (caller_has_answer(caller))
            cr_assert_str_eq(caller_take(caller), "nil");
        most = caller_waits(caller) > most ? caller_waits(caller) : most;
    }
    return most;
}

Test(round_trips, a_resting_follower_is_asked_soon_after_the_other_falls_silent)
{
    begin(3, 0, MS);
    const struct server *server = sim_server(sim, leader);
    struct caller *caller = open_used(leader);
    raft_id resting = NO_ONE;
    /* A regular heartbeat goes to all followers, so one that is due soon would hide a stall. */
    while (resting == NO_ONE || server->heartbeats.due_us < server->now_us + 20 * MS) {
        keep_reading(caller, MS);
        resting = NO_ONE;
        for (int i = 0; i < server->peer_count; i++)
            resting = server->peers[i].late_rounds >= 4 ? server->peers[i].id : resting;
    }
    keep_reading(caller, 3 * MS);
    sim_pause(sim, 6 - leader - resting);
    cr_assert_lt(keep_reading(caller, 60 * MS), 50, "reads have stalled");
    caller_close(caller);
    sim_free(sim);
}

Test(round_trips, a_lease_that_returns_confirms_the_waiting_queries_first)
{
    begin(3, 100 * MS, TRIP_US);
    const struct server *server = sim_server(sim, leader);
    struct caller *caller = open_used(leader);
    for (raft_id id = 1; id <= 3; id++)
        sim_cut(sim, id, leader);
    sim_run_us(sim, 150 * MS);
    sim_heal(sim);
    for (int i = 0; !caller_has_answer(caller); i++) {
        caller_say(caller, "WATCH n%d", i);
        sim_run_us(sim, 4 * MS);
    }
    cr_assert_gt(caller_waits(caller), 3, "the lease has not ended");
    caller_say(caller, "WATCH last");
    sim_run_us(sim, 4 * MS);
    cr_assert_null(server->reads.confirming.first, "a query has overtaken those that wait for a round");
    caller_close(caller);
    sim_free(sim);
}

Test(round_trips, rounds_for_reads_do_not_put_off_the_work_of_a_regular_heartbeat)
{
    begin(3, 0, 5 * MS);
    struct caller *caller = open_used(leader);
    sim_disk_fill(sim, follower, true);
    while (sim_server(sim, leader)->room.least == MAILRAFT_ROOM_ENOUGH)
        caller_ask(caller, "SET other 1");
    sim_pause(sim, follower);
    keep_reading(caller, SECOND);
    cr_assert_eq(sim_server(sim, leader)->room.least, MAILRAFT_ROOM_ENOUGH, "a silent member still counts");
    caller_close(caller);
    sim_free(sim);
}
