/* Scenarios about keys that are due to expire (raft/machine/deferral.h), and their removal (store/reclaim.h). */
#include <stdlib.h>
#include <string.h>

#include "scenarios/caller.h"
#include "check.h"
#include "scenarios/hands.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SLOW_SYNC_US (40 * MS)

static void slow_down_disks(struct sim *sim)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, SLOW_SYNC_US, SLOW_SYNC_US);
}

/* Lets the key `due` become due, with no entry since. The leader would log one 10 ms after the last. */
static void make_due(struct sim *sim, struct caller *caller)
{
    cr_assert_str_eq(caller_ask(caller, "SET stays here"), "OK");
    cr_assert_str_eq(caller_ask(caller, "SET due here PX 1"), "OK");
    sim_run_us(sim, 2 * MS);
}

Test(expiry, no_read_finds_a_key_or_a_field_after_its_time)
{
    static const char *const CASES[][2] = {{"GET due", "nil"},         {"EXISTS due stays", "1"},
                                           {"PTTL due", "-2"},         {"KEYS d*", "[]"},
                                           {"HGET h due", "nil"},      {"HLEN h", "1"},
                                           {"HKEYS h", "[\"stays\"]"}, {"HRANDFIELD h 2", "[\"stays\"]"},
                                           {"TYPE all-due", "none"},   {"HTTL h FIELDS 1 due", "[-2]"}};
    struct sim *sim = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++) {
        struct caller *caller = caller_open(sim, id);
        cr_assert_neq(caller_ask(caller, "HSET h stays 1")[0], '-');
        cr_assert_str_eq(caller_ask(caller, "SET stays here"), "OK");
        for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
            caller_say(caller, "HSETEX h PX 3 FIELDS 1 due 1");
            caller_say(caller, "HSETEX all-due PX 3 FIELDS 1 due 1");
            caller_say(caller, "SET due here PX 3");
            while (caller_waits(caller) > 0)
                cr_assert_neq(caller_wait(caller)[0], '-');
            sim_run_us(sim, 4 * MS);
            cr_assert_str_eq(caller_ask(caller, "%s", CASES[i][0]), CASES[i][1], "%s", CASES[i][0]);
        }
        caller_close(caller);
    }
    sim_free(sim);
}

Test(expiry, only_the_later_reads_of_the_same_client_wait_for_the_entry)
{
    struct sim *sim = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++) {
        struct caller *reader = caller_open(sim, id), *other = caller_open(sim, id);
        struct caller *writer = caller_open(sim, sim_leader(sim));
        cr_assert_str_eq(caller_ask(writer, "MSET due old stays old"), "OK");
        cr_assert_str_eq(caller_ask(writer, "PEXPIRE due 200"), "1");
        slow_down_disks(sim);
        sim_run_us(sim, 210 * MS); /* the entry that tells the time is on its way */
        caller_say(writer, "MSET due new stays new");
        sim_run_us(sim, 1 * MS);
        caller_say(reader, "GET due");
        caller_say(reader, "GET stays");
        sim_run_us(sim, 2 * MS);
        cr_assert_str_eq(caller_ask(other, "GET stays"), "\"old\"");
        cr_assert_not(caller_has_answer(reader));
        bool is_new = strcmp(caller_wait(reader), "\"new\"") == 0;
        cr_assert_str_eq(caller_wait(reader), is_new ? "\"new\"" : "\"old\"");
        cr_assert_str_eq(caller_wait(writer), "OK");
        for (raft_id each = 1; each <= 3; each++)
            sim_disk_sync_us(sim, each, 100, 100);
        sim_run_us(sim, SECOND);
        caller_close(reader);
        caller_close(other);
        caller_close(writer);
    }
    sim_free(sim);
}

/* The first read waits for an entry that sets both keys. So the second one must see that entry, too. */
Test(expiry, a_later_read_does_not_come_from_an_older_state)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *reader = caller_open(sim, hands_next(sim_leader(sim), 1, 3));
    struct caller *writer = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(writer, "MSET due old stays old"), "OK");
    cr_assert_str_eq(caller_ask(writer, "PEXPIRE due 200"), "1");
    slow_down_disks(sim);
    sim_run_us(sim, 190 * MS);
    caller_say(writer, "MSET due new stays new");
    sim_run_us(sim, 15 * MS);
    caller_say(reader, "GET due");
    caller_say(reader, "GET stays");
    for (int i = 0; i < 2; i++) /* a session that sees the second answer first gives up the first read */
        cr_assert_str_eq(caller_wait(reader), "\"new\"", "a later read comes from an older state");
    caller_close(reader);
    caller_close(writer);
    sim_free(sim);
}

Test(expiry, reads_share_one_entry_and_each_counts_once)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct caller *callers[10];
    for (int i = 0; i < 10; i++)
        callers[i] = caller_open(sim, leader);
    make_due(sim, callers[0]);
    raft_index last = hands_last_index(sim, leader);
    int64_t began_us = sim_now_us(sim);
    for (int i = 0; i < 10; i++)
        caller_say(callers[i], "MGET stays due");
    for (int i = 0; i < 10; i++)
        cr_assert_str_eq(caller_wait(callers[i]), "[\"here\", nil]");
    cr_assert_lt(sim_now_us(sim) - began_us, 5 * MS);
    cr_assert_eq(hands_last_index(sim, leader), last + 1);
    const char *info = caller_ask(callers[0], "INFO stats");
    cr_assert(strstr(info, "keyspace_hits:10") != NULL && strstr(info, "keyspace_misses:10") != NULL, "%s", info);
    for (int i = 0; i < 10; i++)
        caller_close(callers[i]);
    sim_free(sim);
}

/* Each entry takes a block of the room that elections need. */
Test(expiry, with_full_disks_a_read_gets_its_entry_no_earlier_than_usual)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(caller, "HSET h stays 1"), "1");
    int64_t first_us = sim_now_us(sim) + 2 * SECOND;
    for (int i = 0; i < 100; i++)
        caller_say(caller, "HSETEX h PX %d FIELDS 1 %d 1", 2000 + i, i);
    while (caller_waits(caller) > 0)
        cr_assert_str_eq(caller_wait(caller), "1");
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_fill(sim, id, true);
    while (sim_server(sim, leader)->room.clients == MAILRAFT_ROOM_ENOUGH)
        caller_ask(caller, "INCR count");
    cr_assert_lt(sim_now_us(sim), first_us);
    sim_run_us(sim, first_us - sim_now_us(sim));
    raft_index last = hands_last_index(sim, leader);
    while (strcmp(caller_ask(caller, "HLEN h"), "1") != 0)
        cr_assert_leq(hands_last_index(sim, leader) - last, 15);
    caller_close(caller);
    sim_free(sim);
}

static raft_id deposed;

static bool passes_unless_entries_of_the_deposed(struct sim *sim, const struct machine *from,
                                                 const struct parcel *parcel)
{
    (void)sim;
    return parcel->channel != CHANNEL_BULK || (from->id != deposed && parcel->to != deposed);
}

/* The leader's heartbeats confirm the read, but its entries reach nobody, and those of its successor never reach it.
 * A session recalls a plain read by itself (redis/queue/local_reads.h), but not the query of a WATCH. */
Test(expiry, a_leader_that_cannot_commit_returns_the_read_to_its_node)
{
    struct sim *sim = served_cluster_patient(1, 3, 30 * SECOND);
    raft_id leader = sim_leader(sim);
    struct caller *reader = caller_open(sim, leader), *other = caller_open(sim, leader);
    make_due(sim, reader);
    deposed = leader;
    sim->lets_pass = passes_unless_entries_of_the_deposed;
    caller_say(reader, "GET due");
    caller_say(other, "WATCH due");
    sim_run_us(sim, 20 * MS);
    cr_assert_not(caller_has_answer(reader), "%s", caller_take(reader));
    sim_isolate(sim, leader);
    sim_run_us(sim, SECOND);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(reader), "nil", "the read stays with the old leader");
    cr_assert_str_eq(caller_wait(other), "OK", "the read stays with the old leader");
    caller_close(other);
    caller_close(reader);
    sim_free(sim);
}

/* The entries for the time alone would need 400 ms. The simulator compares the digests after each entry. */
Test(expiry, each_leader_sets_the_pace_for_many_keys_that_expire_together, IS_SLOW)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, hands_next(leader, 1, 3));
    int64_t due_us = sim_now_us(sim) + 5 * SECOND;
    for (int i = 0; i < 12000; i++) {
        caller_say(caller, "SET %d v PX %d", i, (int)((due_us - sim_now_us(sim)) / MS));
        while (i % 50 == 49 && caller_waits(caller) > 0)
            cr_assert_str_eq(caller_wait(caller), "OK");
    }
    sim_run_us(sim, due_us + 20 * MS - sim_now_us(sim));
    cr_assert_gt(strtol(caller_ask(caller, "DBSIZE"), NULL, 10), 10000);
    sim_kill(sim, leader);
    cr_assert(served_run_until_committed_further(sim, hands_next(leader, 1, 3)));
    sim_run_us(sim, 150 * MS);
    cr_assert_str_eq(caller_ask(caller, "DBSIZE"), "0");
    raft_index last = hands_last_index(sim, sim_leader(sim));
    sim_run_us(sim, SECOND);
    cr_assert_eq(hands_last_index(sim, sim_leader(sim)), last);
    caller_close(caller);
    sim_free(sim);
}
