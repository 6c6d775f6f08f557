/* Scenarios about clients that only wait: what they cost, and when the leases of their nodes end
 * (store/waiting/leases.h). */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"
#include "store/store.h"

#define LEASE_US (STORE_LEASE_MS * MS)
#define JOB      "[\"q\", \"job\"]"

static struct sim *sim;
static struct caller *workers[4], *subscribers[4], *cachers[4]; /* by node; NULL: none */

static void begin(void (*change)(struct node_settings *settings))
{
    sim = sim_new(1);
    sim_serve(sim, 20 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        if (change != NULL)
            change(&settings);
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
}

static void close_clients(raft_id node)
{
    caller_close(workers[node]);
    caller_close(subscribers[node]);
    caller_close(cachers[node]);
    workers[node] = subscribers[node] = cachers[node] = NULL;
}

static void finish(void)
{
    for (raft_id id = 1; id <= 3; id++)
        close_clients(id);
    sim_free(sim);
}

/* Lets a worker, a subscriber and a cacher wait at a node. The subscriber also hears the cacher's invalidations. */
static void wait_at(raft_id node)
{
    workers[node] = caller_open(sim, node);
    subscribers[node] = caller_open(sim, node);
    cachers[node] = caller_open(sim, node);
    caller_say(workers[node], "BLPOP q 0");
    cr_assert_str_eq(
        caller_ask(cachers[node], "CLIENT TRACKING ON REDIRECT %s", caller_ask(subscribers[node], "CLIENT ID")), "OK");
    caller_ask(subscribers[node], "SUBSCRIBE c");
    caller_ask(subscribers[node], "SUBSCRIBE __redis__:invalidate");
    cr_assert_str_eq(caller_ask(cachers[node], "GET key"), "nil");
    served_settle(sim);
}

static void wait_everywhere(void)
{
    for (raft_id id = 1; id <= 3; id++)
        wait_at(id);
}

static void expect(const char *command, const char *answer)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    const char *got = caller_ask(caller, "%s", command);
    cr_assert_str_eq(got, answer, "%s is not answered with %s, but with %s", command, answer, got);
    caller_close(caller);
}

static raft_id a_follower(void)
{
    return sim_leader(sim) % 3 + 1;
}

static raft_index last_index(raft_id node)
{
    return raft_log_last_index(&sim_server(sim, node)->raft_log);
}

static raft_index entries_within(int64_t us)
{
    raft_index before = last_index(sim_leader(sim));
    sim_run_us(sim, us);
    return last_index(sim_leader(sim)) - before;
}

/* Checks that all clients still wait, have heard nothing so far, and are served. */
static void serve_all(void)
{
    for (raft_id id = 1; id <= 3; id++) {
        if (workers[id] == NULL)
            continue;
        expect("RPUSH q job", "1");
        cr_assert_str_eq(caller_wait(workers[id]), JOB);
    }
    expect("SET key new", "OK");
    for (raft_id id = 1; id <= 3; id++)
        if (subscribers[id] != NULL)
            cr_assert_str_eq(caller_listen(subscribers[id]), "[\"message\", \"__redis__:invalidate\", [\"key\"]]");
}

static void kill_node(raft_id node)
{
    sim_kill(sim, node);
    close_clients(node);
}

/* ---- No entries ---- */

static void wait_through_a_failover(void (*change)(struct node_settings *settings))
{
    begin(change);
    wait_everywhere();
    cr_assert_eq(entries_within(120 * SECOND), 0, "waiting causes entries");
    expect("PUBSUB NUMSUB c", "[\"c\", 3]");
    kill_node(sim_leader(sim));
    served_settle(sim);
    cr_assert_eq(entries_within(LEASE_US + 50 * MS), 2, "the two leases of a dead node do not end");
    cr_assert_eq(entries_within(120 * SECOND), 0, "waiting causes entries");
    expect("PUBSUB NUMSUB c", "[\"c\", 2]");
    serve_all();
    finish();
}

Test(waiting, causes_no_entries_before_or_after_a_failover)
{
    wait_through_a_failover(NULL);
}

static void read_by_lease(struct node_settings *settings)
{
    settings->lease_us = 100 * MS;
}

Test(waiting, causes_no_entries_with_reads_by_lease, IS_SLOW)
{
    wait_through_a_failover(read_by_lease);
}

Test(waiting, a_cacher_alone_causes_no_entry_at_all)
{
    begin(NULL);
    sim_run_us(sim, SECOND); /* a new node of an idle cluster logs one question for the users */
    raft_id node = a_follower();
    raft_index before = last_index(sim_leader(sim));
    cachers[node] = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(cachers[node], "CLIENT TRACKING ON"), "OK");
    sim_run_us(sim, 60 * SECOND);
    cr_assert_eq(last_index(sim_leader(sim)), before);
    finish();
}

Test(waiting, a_poll_takes_two_entries_and_its_end_two_more)
{
    begin(NULL);
    raft_id node = a_follower();
    raft_index before = last_index(sim_leader(sim));
    workers[node] = caller_open(sim, node);
    for (int i = 0; i < 10; i++)
        cr_assert_str_eq(caller_ask(workers[node], "BZPOPMIN z 5.03"), "nil");
    cr_assert_eq(last_index(sim_leader(sim)) - before, 20);
    cr_assert_eq(entries_within(60 * SECOND), 2, "the receipt, and the removal of the waiter");
    finish();
}

static void fill_disks(bool full)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_fill(sim, id, full);
}

static void use_larger_files(struct node_settings *settings)
{
    settings->segment_bytes = 392 * 1024;
}

Test(waiting, full_disks_keep_subscribers_and_refuse_blocked_clients)
{
    begin(use_larger_files);
    wait_everywhere();
    fill_disks(true);
    struct caller *writer = caller_open(sim, sim_leader(sim));
    while (strncmp(caller_ask(writer, "DEL none"), "-MISCONF", 8) != 0)
        sim_run_us(sim, 60 * MS);
    caller_close(writer);
    sim_run_us(sim, LEASE_US + SECOND);
    for (raft_id id = 1; id <= 3; id++)
        cr_assert(caller_has_answer(workers[id]) && strncmp(caller_wait(workers[id]), "-MISCONF", 8) == 0);
    cr_assert_eq(entries_within(60 * SECOND), 0);
    expect("PUBSUB NUMSUB c", "[\"c\", 3]");
    finish();
}

/* ---- The end of a lease ---- */

Test(waiting, the_element_of_a_dead_node_returns_within_the_lease)
{
    for (int64_t phase_us = 0; phase_us < 500 * MS; phase_us += 120 * MS) {
        begin(NULL);
        wait_at(a_follower());
        sim_run_us(sim, 3 * SECOND + phase_us);
        kill_node(a_follower());
        expect("RPUSH q job", "1");
        sim_run_us(sim, LEASE_US - 510 * MS);
        expect("LLEN q", "0");
        sim_run_us(sim, 520 * MS);
        expect("LLEN q", "1");
        finish();
    }
}

Test(waiting, a_leader_without_a_port_for_clients_ends_leases)
{
    begin(NULL);
    raft_id portless = sim->portless_id = a_follower();
    sim_kill(sim, portless);
    sim_restart(sim, portless);
    served_settle(sim);
    raft_id dies = portless % 3 + 1, stays = dies % 3 + 1;
    struct caller *caller = caller_open(sim, stays);
    cr_assert_str_eq(caller_ask(caller, "RAFT TRANSFER %d", portless), "OK");
    wait_at(dies);
    kill_node(dies);
    cr_assert_str_eq(caller_ask(caller, "RPUSH q job"), "1");
    sim_run_us(sim, LEASE_US + 50 * MS);
    cr_assert_eq(sim_leader(sim), portless);
    cr_assert_str_eq(caller_ask(caller, "LLEN q"), "1");
    cr_assert_str_eq(caller_ask(caller, "PUBSUB NUMSUB c"), "[\"c\", 0]");
    caller_close(caller);
    finish();
}

/* The new leader has heard no renewal since these leases began. */
Test(waiting, a_new_leader_gives_every_lease_a_full_period)
{
    begin(NULL);
    wait_everywhere();
    sim_run_us(sim, 30 * SECOND);
    kill_node(sim_leader(sim));
    served_settle(sim);
    cr_assert_eq(entries_within(LEASE_US - 100 * MS), 0, "a new leader ends a lease early");
    finish();
}

static void be_slow_to_give_up(struct node_settings *settings)
{
    settings->election_timeout_min_us = 4 * SECOND;
    settings->election_timeout_max_us = 5 * SECOND;
}

Test(waiting, a_leader_without_a_majority_ends_no_lease)
{
    begin(be_slow_to_give_up);
    wait_everywhere();
    sim_run_us(sim, 3 * SECOND);
    raft_id leader = sim_leader(sim), first = a_follower();
    raft_index before = last_index(leader);
    sim_isolate(sim, leader);
    sim_run_us(sim, 3 * SECOND);
    sim_heal_way(sim, leader, first);
    sim_heal_way(sim, first, leader);
    sim_run_us(sim, 400 * MS); /* the majority is back, but the third node is still silent */
    sim_heal(sim);
    sim_run_us(sim, 10 * SECOND);
    cr_assert_eq(last_index(leader), before, "a time without a majority counts against leases");
    serve_all();
    finish();
}

Test(waiting, a_node_that_was_silent_for_too_long_counts_again)
{
    begin(NULL);
    raft_id node = a_follower();
    wait_at(node);
    sim_pause(sim, node);
    sim_run_us(sim, LEASE_US + 50 * MS);
    expect("PUBSUB NUMSUB c", "[\"c\", 0]");
    sim_resume(sim, node);
    sim_run_us(sim, 2 * SECOND);
    expect("PUBSUB NUMSUB c", "[\"c\", 1]");
    cr_assert_eq(entries_within(30 * SECOND), 0);
    expect("RPUSH q job", "1");
    cr_assert_str_eq(caller_wait(workers[node]), JOB);
    finish();
}

static void save_often(struct node_settings *settings)
{
    settings->snapshot_log_bytes = 5000;
    settings->log_keep_bytes = 0;
}

Test(waiting, a_lease_that_only_a_snapshot_holds_ends)
{
    begin(save_often);
    wait_at(3);
    for (int i = 0; i < 300; i++) {
        expect("SET ballast some-bytes-that-push-the-leases-out-of-the-log", "OK");
        served_settle(sim); /* if node 3 needed a snapshot, it would disconnect its subscriber */
    }
    for (raft_id id = 1; id <= 3; id++)
        kill_node(id);
    sim_restart(sim, 1);
    sim_restart(sim, 2);
    served_settle(sim);
    cr_assert_gt(raft_log_base_index(&sim_server(sim, sim_leader(sim))->raft_log), 20);
    expect("PUBSUB NUMSUB c", "[\"c\", 1]");
    cr_assert_eq(entries_within(LEASE_US + 100 * MS), 2, "the leases of a snapshot never end");
    expect("PUBSUB NUMSUB c", "[\"c\", 0]");
    finish();
}

/* ---- Many workers ---- */

enum { CROWD = 90 }; /* their requests are larger than flight_bytes_max of a simulated node */

static struct caller *crowd[CROWD];
static int64_t began_us[CROWD], ended_us[CROWD];

/* Notes the timeouts of the next millisecond. */
static void take_timeouts(void)
{
    sim_run_us(sim, MS);
    for (int i = 0; i < CROWD; i++) {
        if (crowd[i] == NULL || !caller_has_answer(crowd[i]))
            continue;
        cr_assert_str_eq(caller_take(crowd[i]), "nil");
        ended_us[i] = sim_now_us(sim);
    }
}

/* Lets a worker begin to wait in each millisecond. */
static void gather_crowd(raft_id node, const char *command)
{
    for (int i = 0; i < CROWD; i++) {
        crowd[i] = caller_open(sim, node);
        began_us[i] = sim_now_us(sim);
        caller_say(crowd[i], "%s", command);
        take_timeouts();
    }
    for (int i = 0; i < 5; i++) /* until the last one is in line */
        take_timeouts();
}

static void check_timeouts(int64_t least_us, int64_t most_us)
{
    while (sim_now_us(sim) < began_us[CROWD - 1] + most_us)
        take_timeouts();
    for (int i = 0; i < CROWD; i++) {
        cr_assert_geq(ended_us[i] - began_us[i], least_us, "worker %d times out early, or never", i);
        cr_assert_leq(ended_us[i] - began_us[i], most_us, "worker %d times out late", i);
    }
}

static void finish_crowd(void)
{
    for (int i = 0; i < CROWD; i++)
        caller_close(crowd[i]);
    finish();
}

static void begin_with_fast_disks(void)
{
    begin(NULL);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, 10, 20);
}

Test(waiting, timeouts_that_lie_close_together_share_an_entry)
{
    begin_with_fast_disks();
    gather_crowd(a_follower(), "BRPOP p q 2");
    raft_index before = last_index(sim_leader(sim));
    check_timeouts(2 * SECOND, 2110 * MS);
    cr_assert_leq(ended_us[0] - began_us[0], 2010 * MS, "the first timeout has waited for others");
    cr_assert_leq(last_index(sim_leader(sim)) - before, 8);
    expect("RPUSH q job", "1");
    expect("LLEN q", "1");
    finish_crowd();
}

Test(waiting, a_node_reads_a_push_however_many_workers_sleep)
{
    begin_with_fast_disks();
    gather_crowd(sim_leader(sim), "BRPOP q 0");
    for (int i = 0; i < CROWD; i++) {
        expect("RPUSH q job", "1");
        cr_assert_str_eq(caller_wait(crowd[i]), JOB);
    }
    finish_crowd();
}

Test(waiting, short_timeouts_stay_exact_in_a_crowd)
{
    begin_with_fast_disks();
    gather_crowd(sim_leader(sim), "BRPOP q 0.1");
    raft_index before = last_index(sim_leader(sim));
    check_timeouts(100 * MS, 110 * MS); /* with the way to the node and back */
    cr_assert_geq(last_index(sim_leader(sim)) - before, CROWD, "short timeouts have waited for each other");
    finish_crowd();
}

Test(waiting, shared_timeouts_outlast_the_leader)
{
    begin_with_fast_disks();
    gather_crowd(a_follower(), "BRPOP q 2");
    while (sim_now_us(sim) < began_us[CROWD / 4] + 2 * SECOND)
        take_timeouts();
    sim_isolate(sim, sim_leader(sim));
    check_timeouts(2 * SECOND, 3 * SECOND);
    finish_crowd();
}

Test(waiting, a_worker_that_is_served_while_its_timeout_waits_gets_the_job)
{
    begin_with_fast_disks();
    gather_crowd(a_follower(), "BRPOP q 2");
    while (sim_now_us(sim) < began_us[CROWD / 4] + 2 * SECOND)
        take_timeouts();
    int first = 0;
    while (ended_us[first] != 0)
        first++;
    cr_assert_lt(first, CROWD / 4);
    expect("RPUSH q job", "1");
    cr_assert_str_eq(caller_wait(crowd[first]), JOB);
    finish_crowd();
}

static bool lets_one_follower_lag(struct sim *unused, const struct machine *from, const struct parcel *parcel)
{
    (void)unused, (void)from;
    return parcel->to != a_follower() || parcel->channel != CHANNEL_BULK;
}

Test(waiting, a_worker_gets_its_job_if_the_timeout_comes_before_its_node_has_the_push)
{
    begin_with_fast_disks();
    struct caller *worker = workers[a_follower()] = caller_open(sim, a_follower());
    caller_say(worker, "BRPOP q 2");
    sim_run_us(sim, 1950 * MS);
    sim->lets_pass = lets_one_follower_lag;
    expect("RPUSH q job", "1");
    sim_run_us(sim, 20 * MS);
    cr_assert_not(caller_has_answer(worker));
    cr_assert_gt(entries_within(200 * MS), 0, "the timeout has not reached the log");
    sim->lets_pass = NULL;
    cr_assert_str_eq(caller_wait(worker), JOB, "the job is lost");
    finish();
}

Test(waiting, readers_get_a_small_answer_without_an_entry_of_their_own)
{
    begin_with_fast_disks();
    gather_crowd(a_follower(), "XREAD BLOCK 0 STREAMS s $");
    raft_index before = last_index(sim_leader(sim));
    expect("XADD s 1-0 f v", "\"1-0\"");
    for (int i = 0; i < CROWD; i++)
        cr_assert_str_eq(caller_wait(crowd[i]), "[[\"s\", [[\"1-0\", [\"f\", \"v\"]]]]]");
    cr_assert_leq(last_index(sim_leader(sim)) - before, 3);
    finish_crowd();
}

/* ---- WAIT ---- */

Test(waiting, wait_ends_when_the_last_follower_has_the_write)
{
    begin(NULL);
    raft_id leader = sim_leader(sim), slow = leader % 3 + 1;
    const raft_id asked[] = {leader, slow % 3 + 1};
    for (int64_t late_us = 3 * MS; late_us < 40 * MS; late_us += 3 * MS)
        for (int i = 0; i < 2; i++) {
            struct caller *caller = caller_open(sim, asked[i]);
            sim_disk_delay(sim, slow, late_us);
            caller_ask(caller, "INCR a");
            raft_index index = sim_server(sim, leader)->commit_index;
            caller_say(caller, "WAIT 2 0");
            const struct server *server = sim_server(sim, leader);
            while (server->peers[server_find(server, slow)].progress.match_index < index) {
                cr_assert_not(caller_has_answer(caller));
                sim_run_us(sim, 100);
            }
            int64_t had_us = sim_now_us(sim);
            cr_assert_str_eq(caller_wait(caller), "2");
            cr_assert_lt(sim_now_us(sim) - had_us, MS);
            cr_assert_str_eq(caller_ask(caller, "WAIT 3 5"), "2", "the newest count is at hand at the timeout");
            caller_close(caller);
        }
    finish();
}

Test(waiting, a_reader_takes_its_backlog_without_entries_and_then_waits_through_a_failover)
{
    struct sim *own = served_cluster(1, 3);
    raft_id leader = sim_leader(own), follower = leader % 3 + 1;
    struct caller *reader = caller_open(own, follower), *writer = caller_open(own, follower);
    for (int id = 1; id <= 50; id++)
        caller_ask(writer, "XADD s %d f v", id);
    raft_index before = sim_server(own, leader)->commit_index;
    for (int id = 0; id < 50; id++)
        cr_assert_eq(caller_ask(reader, "XREAD COUNT 1 BLOCK 0 STREAMS s %d", id)[0], '[');
    cr_assert_lt(sim_server(own, leader)->commit_index, before + 10);
    caller_say(reader, "XREAD BLOCK 0 STREAMS s 50");
    sim_kill(own, leader);
    sim_run_us(own, 2 * SECOND);
    cr_assert_not(caller_has_answer(reader));
    cr_assert_str_eq(caller_ask(writer, "XADD s 51 f v"), "\"51-0\"");
    cr_assert_str_eq(caller_wait(reader), "[[\"s\", [[\"51-0\", [\"f\", \"v\"]]]]]");
    caller_close(reader);
    caller_close(writer);
    sim_free(own);
}
