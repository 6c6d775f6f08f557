/* Scenarios about a follower that needs a snapshot over a slow link, while a client goes on writing. */
#include <string.h>

#include "check.h"
#include "raft/machine/compaction.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define KEYS               100
#define KEY_BYTES          30000 /* so the snapshot has three parts */
#define WRITE_BYTES        1900
#define SEGMENT_BYTES      (128 * 1024)
#define SNAPSHOT_LOG_BYTES (64 * 1024)

TestSuite(slow_follower, .timeout = 120);

static struct {
    struct sim *sim;
    raft_id leader, follower;
    struct caller *writer;
    int write_bytes;
    uint64_t part_bytes; /* of all parts of snapshots that were sent */
} scene;

static bool count_parts(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    if (parcel->message.type_of_message == REQUEST_INSTALL_SNAPSHOT)
        scene.part_bytes += parcel->size;
    return true;
}

static const struct server *leader(void)
{
    return sim_server(scene.sim, scene.leader);
}

static const struct peer *follower(void)
{
    return &leader()->peers[server_find(leader(), scene.follower)];
}

/* Writes for this long, at this rate. */
static void write_for(int64_t us, int64_t bytes_per_second)
{
    char value[WRITE_BYTES + 1] = "";
    memset(value, 'x', (size_t)scene.write_bytes);
    for (int64_t until_us = scene.sim->now_us + us; scene.sim->now_us < until_us;) {
        caller_say(scene.writer, "SET written %s", value);
        sim_run_us(scene.sim, (int64_t)scene.write_bytes * SECOND / bytes_per_second);
        cr_assert_str_eq(caller_wait(scene.writer), "OK");
    }
}

static void open_cluster(void)
{
    scene.sim = sim_new(1);
    scene.write_bytes = WRITE_BYTES;
    sim_log_keep(scene.sim);
    sim_serve(scene.sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.segment_bytes = SEGMENT_BYTES;
        settings.snapshot_log_bytes = SNAPSHOT_LOG_BYTES;
        settings.log_cache_bytes = 16 * 1024 * 1024; /* entries in memory must not count as safe from a cut */
        sim_add_node(scene.sim, &settings);
    }
    served_settle(scene.sim);
}

/* Lets a follower miss all data, and come back over a link of this speed. */
static void begin(int64_t bytes_per_second)
{
    open_cluster();
    scene.leader = sim_leader(scene.sim);
    scene.follower = scene.leader % 3 + 1;
    scene.writer = caller_open(scene.sim, scene.leader);
    sim_run_us(scene.sim, SECOND);
    sim_kill(scene.sim, scene.follower);
    for (int key = 0; key < KEYS; key++)
        cr_assert_eq(caller_ask(scene.writer, "SETRANGE key%d %d x", key, KEY_BYTES)[0], '3');
    cr_assert_str_eq(caller_ask(scene.writer, "SAVE"), "OK");
    sim_throttle(scene.sim, scene.leader, scene.follower, CHANNEL_CLIENTS, bytes_per_second);
    sim_throttle(scene.sim, scene.leader, scene.follower, CHANNEL_BULK, bytes_per_second);
    scene.sim->lets_pass = count_parts;
    sim_restart(scene.sim, scene.follower);
}

static void end(void)
{
    caller_close(scene.writer);
    sim_free(scene.sim);
}

static int snapshots_sent(void)
{
    int count = 0;
    for (const char *at = sim_log_text(scene.sim, scene.leader); (at = strstr(at, "Sending a snapshot")) != NULL; at++)
        count++;
    return count;
}

static uint64_t log_bytes(void)
{
    return compaction_bytes_after(leader(), 0);
}

/* Returns how large the log may be if it waits for nobody. */
static uint64_t usual_log_bytes(void)
{
    return leader()->machine.bytes / 2 + 2 * SEGMENT_BYTES;
}

Test(slow_follower, catches_up_with_one_snapshot_if_its_link_is_twice_as_fast_as_the_writes, IS_SLOW)
{
    begin(500000);
    for (int seconds = 0; !server_keeps_up(leader(), server_find(leader(), scene.follower)); seconds++) {
        cr_assert_lt(seconds, 20, "%s", sim_log_text(scene.sim, scene.leader));
        write_for(SECOND, 250000);
    }
    cr_assert_eq(snapshots_sent(), 1, "%s", sim_log_text(scene.sim, scene.leader));
    cr_assert_leq(scene.part_bytes, KEYS * KEY_BYTES + SNAPSHOT_PART_BYTES / 2, "a part was sent twice");
    write_for(2 * SECOND, 250000);
    cr_assert_lt(log_bytes(), usual_log_bytes());
    end();
}

/* Each write takes a block of the log, so the files grow much faster than the link is. */
Test(slow_follower, catches_up_with_one_snapshot_although_small_writes_are_mostly_padding, IS_SLOW)
{
    begin(300000);
    scene.write_bytes = 100;
    uint64_t most = 0;
    for (int seconds = 0; !server_keeps_up(leader(), server_find(leader(), scene.follower)); seconds++) {
        cr_assert_lt(seconds, 25, "%s", sim_log_text(scene.sim, scene.leader));
        write_for(SECOND, 30000);
        most = log_bytes() > most ? log_bytes() : most;
    }
    cr_assert_gt(most, 3 * leader()->machine.bytes);
    cr_assert_eq(snapshots_sent(), 1, "%s", sim_log_text(scene.sim, scene.leader));
    end();
}

Test(slow_follower, holds_only_so_much_of_the_log_if_its_link_is_slower_than_the_writes, IS_SLOW)
{
    begin(100000);
    int64_t rate = 400000, written = 0;
    for (uint64_t before = 0; log_bytes() >= before || before < usual_log_bytes(); written += rate) {
        cr_assert_lt((uint64_t)written, 3 * leader()->machine.bytes);
        before = log_bytes();
        write_for(SECOND, rate);
    }
    cr_assert(follower()->install.sending);
    cr_assert_gt((uint64_t)written, 3 * leader()->machine.bytes / 2);
    cr_assert_lt(log_bytes(), usual_log_bytes());
    for (int seconds = 0; snapshots_sent() < 2 && seconds < 60; seconds++)
        sim_run_us(scene.sim, SECOND);
    cr_assert(sim_log_has(scene.sim, scene.leader, "the entries behind the last one could not be kept"), "%s",
              sim_log_text(scene.sim, scene.leader));
    cr_assert_not(sim_log_has(scene.sim, scene.leader, "has the snapshot"), "a useless snapshot was sent to its end");
    end();
}

/* Writes until the leader holds more of its log than usual. */
static void begin_to_hold(void)
{
    begin(100000);
    write_for(4 * SECOND, 300000);
    cr_assert_gt(log_bytes(), usual_log_bytes());
}

Test(slow_follower, holds_no_log_when_it_is_dead)
{
    begin_to_hold();
    sim_kill(scene.sim, scene.follower);
    sim_run_us(scene.sim, 7 * SECOND);
    cr_assert_lt(log_bytes(), usual_log_bytes());
    end();
}

Test(slow_follower, holds_no_log_when_it_answers_heartbeats_but_gets_no_further)
{
    begin_to_hold();
    sim_disk_hang(scene.sim, scene.follower, true);
    sim_run_us(scene.sim, 30 * SECOND);
    cr_assert_gt(log_bytes(), usual_log_bytes());
    sim_run_us(scene.sim, 35 * SECOND);
    cr_assert_lt(log_bytes(), usual_log_bytes());
    end();
}

static bool has_snapshot(struct sim *sim, void *context)
{
    (void)context;
    return sim_log_has(sim, scene.follower, "Got a snapshot");
}

Test(slow_follower, gets_its_snapshot_at_once_when_a_stuck_link_is_repaired, IS_SLOW)
{
    for (int seconds = 4; seconds <= 40; seconds += 9) {
        begin(0);
        sim_narrow(scene.sim, scene.leader, scene.follower, CHANNEL_CLIENTS, 1400);
        sim_run_us(scene.sim, seconds * (int64_t)SECOND);
        sim_heal(scene.sim);
        cr_assert(sim_run_until(scene.sim, 500 * MS, has_snapshot, NULL), "a snapshot waits after the repair");
        end();
    }
}

/* The third node ends, so the leader needs this follower's answers to stay. */
Test(slow_follower, causes_no_election_while_a_snapshot_fills_its_link)
{
    begin(0);
    raft_term term = leader()->current_term;
    sim_kill(scene.sim, scene.follower % 3 + 1);
    sim_add_hop(scene.sim, scene.leader, scene.follower, 500000, 0);
    for (int64_t began_us = scene.sim->now_us; !has_snapshot(scene.sim, NULL); sim_run_us(scene.sim, 10 * MS)) {
        cr_assert(leader()->role == LEADER && leader()->current_term == term, "a slow link causes an election");
        int64_t timeout_us = leader()->settings.election_timeout_min_us;
        bool has_started = scene.sim->now_us - began_us > 2 * timeout_us; /* the first heartbeat meets the startup */
        cr_assert_lt(follower()->round_trip_us, has_started ? timeout_us / 2 : timeout_us);
        cr_assert_lt(scene.sim->now_us - began_us, 8 * SECOND);
    }
    end();
}
