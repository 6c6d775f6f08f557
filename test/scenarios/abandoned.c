/* Scenarios with clients that close their connections while their writes wait (redis/queue/abandoned.h). */
#include <string.h>

#include "check.h"
#include "redis/queue/abandoned.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define DROPPED  "-CLUSTERDOWN " ABANDONED_REASON "; not executed"
#define LOG_LINE "Dropped the writes of clients that disconnected while this node could not serve"
#define SCRIPT   "EVAL \"return redis.call('SET', 'state', 'script')\" 0"

static struct sim *sim;
static raft_id leader, follower, other;
static int64_t client_timeout_us = 60 * SECOND;
static size_t flight_bytes_max;
static int64_t disk_stall_us; /* 0: the default */

/* timeout_us: the minimum election timeout. With a long one, a leader outlasts the outages. */
static void begin_with(int count, int64_t timeout_us)
{
    sim = sim_new(1);
    sim_log_keep(sim);
    sim_serve(sim, client_timeout_us);
    sim->flight_bytes_max = flight_bytes_max;
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.segment_bytes = 1024 * 1024;
        settings.election_timeout_min_us = timeout_us;
        settings.election_timeout_max_us = 2 * timeout_us;
        settings.disk_stall_us = disk_stall_us != 0 ? disk_stall_us : settings.disk_stall_us;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, 2 * SECOND);
    leader = sim_leader(sim);
    follower = leader % count + 1;
    other = follower % count + 1;
}

static void begin(void)
{
    begin_with(3, 150 * MS);
}

static void begin_steady(void)
{
    begin_with(3, 10 * SECOND);
}

static struct caller *connect_to(raft_id node)
{
    struct caller *caller = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "SET state queued"), "OK");
    return caller;
}

static void assert_answer_of(raft_id node, const char *expected, const char *command)
{
    struct caller *caller = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "%s", command), expected, "%s", command);
    caller_close(caller);
}

static void say_all(struct caller *caller, const char *const commands[])
{
    for (; *commands != NULL; commands++)
        caller_say(caller, "%s", *commands);
}

#define SAY(caller, ...) say_all(caller, (const char *const[]){__VA_ARGS__, NULL})

static void assert_replies(struct caller *caller, const char *const expected[])
{
    for (; *expected != NULL; expected++)
        cr_assert_str_eq(caller_wait(caller), *expected);
    caller_close(caller);
}

#define ASSERT_REPLIES(caller, ...) assert_replies(caller, (const char *const[]){__VA_ARGS__, NULL})

/* Checks the counter, and that the outage has left exactly one line in the log. */
static void assert_dropped(raft_id node, int writes)
{
    char text[128];
    struct caller *caller = caller_open(sim, node);
    snprintf(text, sizeof text, "raft_abandoned_writes:%d\r", writes);
    cr_assert_not_null(strstr(caller_ask(caller, "INFO stats"), text), "%s", text);
    sim_run_us(sim, 3 * SECOND);
    snprintf(text, sizeof text, LOG_LINE " writes=%d", writes);
    cr_assert_eq(sim_log_count(sim, node, LOG_LINE), writes > 0);
    cr_assert_eq(sim_log_has(sim, node, text), writes > 0);
    cr_assert_str_eq(caller_ask(caller, "CONFIG RESETSTAT"), "OK");
    cr_assert_not_null(strstr(caller_ask(caller, "INFO stats"), "raft_abandoned_writes:0\r"));
    caller_close(caller);
}

/* ---- Writes that are dropped ---- */

Test(abandoned, a_paused_node_drops_the_writes_of_closed_connections_and_runs_the_others)
{
    for (int is_leader = 0; is_leader <= 1; is_leader++) {
        begin();
        raft_id node = is_leader ? leader : follower;
        struct caller *gone = connect_to(node), *patient = connect_to(node);
        sim_pause(sim, node);
        struct caller *unaccepted = caller_open(sim, node);
        SAY(gone, "SET state running", "MULTI", "INCR n", "EXEC", SCRIPT, "GET state");
        caller_say(unaccepted, "SET state running");
        caller_say(patient, "INCR n");
        caller_shut(gone);
        caller_shut(unaccepted);
        sim_run_us(sim, 3 * SECOND);
        assert_answer_of(other, "OK", "SET state done");
        sim_resume(sim, node);
        ASSERT_REPLIES(gone, DROPPED, "OK", "QUEUED", DROPPED, DROPPED, "\"done\"");
        ASSERT_REPLIES(unaccepted, DROPPED);
        ASSERT_REPLIES(patient, "1");
        assert_answer_of(node, "[\"done\", \"1\"]", "MGET state n");
        assert_dropped(node, 4);
        sim_free(sim);
    }
}

Test(abandoned, no_attempt_that_has_timed_out_without_a_leader_runs_afterwards)
{
    begin();
    sim_pause(sim, leader);
    sim_pause(sim, other);
    sim_run_us(sim, SECOND);
    for (int i = 0; i < 3; i++) {
        struct caller *attempt = caller_open(sim, follower);
        caller_say(attempt, "INCRBYFLOAT sum 1.5");
        sim_run_us(sim, 2 * SECOND);
        caller_shut(attempt);
        ASSERT_REPLIES(attempt, DROPPED);
    }
    struct caller *last = caller_open(sim, follower);
    caller_say(last, "INCRBYFLOAT sum 1.5");
    sim_resume(sim, other);
    ASSERT_REPLIES(last, "\"1.5\"");
    assert_dropped(follower, 3);
    sim_free(sim);
}

Test(abandoned, a_write_that_a_deposed_leader_had_logged_is_not_sent_again)
{
    begin();
    struct caller *gone = connect_to(leader);
    sim_isolate(sim, leader);
    caller_say(gone, "SET state running");
    sim_run_us(sim, 100 * MS);
    caller_shut(gone);
    sim_run_us(sim, 3 * SECOND);
    assert_answer_of(other, "OK", "SET state done");
    sim_heal(sim);
    ASSERT_REPLIES(gone, DROPPED);
    assert_answer_of(leader, "\"done\"", "GET state");
    sim_free(sim);
}

Test(abandoned, a_write_that_waits_behind_an_unanswered_one_is_dropped_and_that_one_keeps_its_reply)
{
    begin_steady();
    struct caller *gone = connect_to(leader);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, true);
    caller_say(gone, "INCR n");
    sim_run_us(sim, 10 * MS);
    caller_say(gone, SCRIPT);
    caller_shut(gone);
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, false);
    ASSERT_REPLIES(gone, "1", DROPPED);
    sim_free(sim);
}

Test(abandoned, a_leader_whose_applier_waits_for_the_disk_does_not_count_as_busy)
{
    begin_steady();
    struct caller *admin = connect_to(leader), *gone = connect_to(follower);
    sim_disk_hang(sim, leader, true);
    caller_say(admin, "ACL SETUSER billing"); /* the followers commit it, and the applier writes the users' file */
    sim_run_us(sim, 100 * MS);
    sim_disk_hang(sim, follower, true);
    sim_disk_hang(sim, other, true);
    caller_say(gone, "INCR n");
    sim_run_us(sim, 10 * MS);
    caller_say(gone, SCRIPT);
    caller_shut(gone);
    sim_run_us(sim, 2 * SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, false);
    ASSERT_REPLIES(gone, "1", DROPPED);
    ASSERT_REPLIES(admin, "OK");
    sim_free(sim);
}

static void abandon_behind_timed_out_requests(void)
{
    client_timeout_us = 200 * MS;
    begin_steady();
    struct caller *crowd[12];
    for (int i = 0; i < 12; i++)
        crowd[i] = connect_to(follower);
    struct caller *gone = connect_to(follower);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, true);
    for (int i = 0; i < 12; i++)
        caller_say(crowd[i], "SET ballast %01900d", i);
    sim_run_us(sim, 50 * MS);
    caller_say(gone, "SET state %0100d", 0); /* a short request would be read in spite of the line */
    sim_run_us(sim, 400 * MS);
    caller_shut(gone);
    sim_run_us(sim, 3 * SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, false);
    ASSERT_REPLIES(gone, DROPPED);
    for (int i = 0; i < 12; i++)
        caller_close(crowd[i]);
    sim_free(sim);
}

Test(abandoned, a_write_that_waits_for_room_behind_timed_out_requests_is_dropped)
{
    abandon_behind_timed_out_requests();
}

Test(abandoned, a_write_that_waits_for_room_is_dropped_before_the_leader_reports_a_stall)
{
    disk_stall_us = 60 * SECOND;
    abandon_behind_timed_out_requests();
}

Test(abandoned, a_job_that_was_popped_for_a_departed_worker_is_put_back)
{
    begin();
    struct caller *worker = connect_to(follower);
    caller_say(worker, "BLPOP jobs 0");
    sim_run_us(sim, 100 * MS);
    sim_pause(sim, follower);
    assert_answer_of(leader, "1", "RPUSH jobs first");
    assert_answer_of(leader, "0", "LLEN jobs");
    caller_shut(worker);
    sim_run_us(sim, 700 * MS);
    sim_resume(sim, follower);
    ASSERT_REPLIES(worker, "lost");
    sim_run_us(sim, 200 * MS);
    assert_answer_of(leader, "[\"first\"]", "LRANGE jobs 0 -1");
    sim_free(sim);
}

/* ---- Between the nodes ---- */

#define LARGE_WRITES 10 /* they leave in one forward of over 16 KiB */

/* The follower is paused meanwhile, so that it reads them all at once. */
static void send_large_forward(struct caller *caller)
{
    sim_pause(sim, follower);
    for (int i = 0; i < LARGE_WRITES; i++)
        caller_say(caller, "SET state %01900d", i);
    sim_run_us(sim, 10 * MS);
    sim_resume(sim, follower);
}

static void assert_large_replies(struct caller *caller, const char *expected)
{
    for (int i = 0; i < LARGE_WRITES; i++)
        cr_assert_str_eq(caller_wait(caller), expected);
    caller_close(caller);
}

Test(abandoned, a_stuck_forward_runs_after_the_link_heals_only_if_its_client_is_still_there)
{
    begin();
    struct caller *gone = connect_to(follower), *patient = connect_to(follower);
    sim_cut(sim, follower, leader);
    caller_say(gone, "SET state running");
    caller_say(patient, "INCR n");
    sim_run_us(sim, 200 * MS);
    caller_shut(gone);
    sim_run_us(sim, 2500 * MS);
    assert_answer_of(other, "OK", "SET state done");
    sim_heal(sim);
    ASSERT_REPLIES(gone, DROPPED);
    ASSERT_REPLIES(patient, "1");
    assert_answer_of(leader, "\"done\"", "GET state");
    cr_assert_eq(sim_leader(sim), leader);
    sim_free(sim);
}

Test(abandoned, a_large_forward_that_was_stuck_for_a_second_is_dropped)
{
    flight_bytes_max = 1024 * 1024;
    begin_steady();
    struct caller *gone = connect_to(follower);
    sim_cut(sim, follower, leader);
    send_large_forward(gone);
    caller_shut(gone);
    sim_run_us(sim, SECOND);
    assert_answer_of(other, "OK", "SET state done");
    sim_heal(sim);
    assert_large_replies(gone, DROPPED);
    assert_answer_of(leader, "\"done\"", "GET state");
    sim_free(sim);
}

static bool is_interrupted(struct sim *world, void *context)
{
    (void)context;
    return sim_server(world, follower)->interruptions.count > 0;
}

Test(abandoned, a_large_forward_gets_over_a_link_that_keeps_pausing)
{
    flight_bytes_max = 1024 * 1024;
    begin_steady();
    struct caller *writer = connect_to(follower);
    sim_cut(sim, follower, leader);
    send_large_forward(writer);
    sim_run_us(sim, 800 * MS);
    sim_heal(sim);
    cr_assert(sim_run_until(sim, SECOND, is_interrupted, NULL));
    sim_cut(sim, follower, leader); /* the second attempt gets stuck, too */
    sim_run_us(sim, 800 * MS);
    cr_assert_not(caller_has_answer(writer));
    sim_heal(sim);
    assert_large_replies(writer, "OK");
    cr_assert_eq(sim_server(sim, follower)->interruptions.count, 1);
    sim_free(sim);
}

Test(abandoned, a_fresh_forward_does_not_overtake_a_late_one_of_its_route)
{
    begin_steady();
    struct caller *patient = connect_to(follower);
    sim_cut(sim, follower, leader);
    caller_say(patient, "RPUSH list first");
    sim_run_us(sim, SECOND);
    caller_say(patient, "RPUSH list second");
    sim_run_us(sim, 10 * MS);
    sim_heal(sim);
    ASSERT_REPLIES(patient, "1", "2");
    cr_assert_eq(sim_server(sim, follower)->interruptions.count, 1);
    sim_free(sim);
}

Test(abandoned, a_paused_leader_that_keeps_its_term_rejects_the_forwards_in_its_sockets)
{
    begin_steady();
    struct caller *gone = connect_to(follower), *newer = connect_to(other);
    sim_pause(sim, leader);
    caller_say(gone, "SET state running");
    caller_shut(gone);
    sim_run_us(sim, 3 * SECOND);
    caller_say(newer, "SET state done");
    sim_resume(sim, leader);
    ASSERT_REPLIES(gone, DROPPED);
    ASSERT_REPLIES(newer, "OK");
    sim_free(sim);
}

Test(abandoned, a_script_that_has_waited_through_a_stall_is_not_overtaken)
{
    begin_steady();
    struct caller *callers[6];
    for (int i = 0; i < 6; i++)
        callers[i] = connect_to(i % 2 == 0 ? follower : other);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, true);
    for (int i = 0; i < 6; i++) { /* only the first script can run before the disks return */
        if (i < 2 || i == 3)
            caller_say(callers[i], "EVAL \"return redis.call('RPUSH', 'list', %d)\" 0", i);
        else
            caller_say(callers[i], "RPUSH list %d", i);
        sim_run_us(sim, 1200 * MS);
    }
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, false);
    for (int i = 0; i < 6; i++)
        ASSERT_REPLIES(callers[i], (char[]){(char)('1' + i), '\0'});
    sim_free(sim);
}

/* ---- Writes that must run ---- */

static struct caller *send_and_shut(raft_id node)
{
    struct caller *caller = caller_open(sim, node);
    SAY(caller, "INCR n", "GET n", SCRIPT, "INCR n");
    caller_shut(caller);
    return caller;
}

static void assert_ran(struct caller *caller, raft_id node)
{
    ASSERT_REPLIES(caller, "1", "\"1\"", "OK", "2");
    assert_dropped(node, 0);
    sim_free(sim);
}

Test(abandoned, a_client_may_send_and_close_on_a_healthy_node)
{
    for (raft_id node = 1; node <= 3; node++) {
        begin();
        assert_ran(send_and_shut(node), node);
    }
}

Test(abandoned, a_client_may_send_and_close_during_a_short_failover_or_pause)
{
    begin();
    sim_pause(sim, leader);
    assert_ran(send_and_shut(follower), follower);

    begin_steady();
    sim_pause(sim, follower);
    struct caller *caller = send_and_shut(follower);
    sim_run_us(sim, 400 * MS);
    sim_resume(sim, follower);
    assert_ran(caller, follower);
}

Test(abandoned, a_client_may_send_and_close_right_after_an_outage_even_over_an_older_connection)
{
    begin_steady();
    struct caller *idle = connect_to(follower);
    sim_pause(sim, follower);
    sim_run_us(sim, 3 * SECOND);
    sim_resume(sim, follower);
    sim_run_us(sim, 50 * MS);
    caller_say(idle, "SET state later");
    caller_shut(idle);
    ASSERT_REPLIES(idle, "OK");
    assert_ran(send_and_shut(follower), follower);
}

Test(abandoned, a_cluster_of_one_node_drops_nothing)
{
    begin_with(1, 150 * MS);
    sim_pause(sim, 1);
    struct caller *caller = send_and_shut(1);
    sim_run_us(sim, 3 * SECOND);
    sim_resume(sim, 1);
    sim_disk_hang(sim, 1, true);
    sim_run_us(sim, 3 * SECOND);
    sim_disk_hang(sim, 1, false);
    assert_ran(caller, 1);
}

Test(abandoned, forwards_that_keep_arriving_over_a_slow_link_are_not_late)
{
    begin_steady();
    struct caller *writer = connect_to(follower);
    sim_throttle(sim, follower, leader, CHANNEL_CLIENTS, 1000);
    int64_t began_us = sim->now_us;
    caller_say(writer, "SET large %01800d", 0);
    sim_run_us(sim, MS);
    caller_say(writer, "SET state behind");
    ASSERT_REPLIES(writer, "OK", "OK");
    cr_assert_gt(sim->now_us - began_us, 2 * SECOND);
    cr_assert_eq(sim_server(sim, follower)->interruptions.count, 0);
    sim_free(sim);
}

Test(abandoned, forwards_are_not_late_after_a_long_round_trip)
{
    begin_steady();
    struct caller *writer = connect_to(follower);
    sim->network = (struct sim_network){.delay_min_us = 400 * MS, .delay_max_us = 410 * MS};
    sim_run_us(sim, 3 * SECOND);
    caller_say(writer, "INCR n");
    ASSERT_REPLIES(writer, "1");
    cr_assert_eq(sim_server(sim, follower)->interruptions.count, 0);
    sim_free(sim);
}
