/* Scenarios with stalled disks, for all sizes of clusters (raft/disk_stall.h). */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "raft/entries.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define VOTERS_MAX 7
#define STALL_US   ((int64_t)SECOND) /* disk_stall_us */
#define LIMIT_US   (11 * STALL_US)   /* how long the scenarios watch a stall */
#define RESUME_US  (3 * STALL_US)    /* two transfers and an election, but far less than the limit */

enum trait { PLAIN, LEASES, PRIORITIES, REMOVAL, TRAIT_COUNT };

/* A set of nodes has one bit for each. Bit 0 is the first leader, and the others follow in the order of their ids. */
static struct {
    struct sim *sim;
    int count;
    raft_id leader;
    raft_term term;
} scene;

TestSuite(stalls, .timeout = 300);

static raft_id node_at(int place)
{
    return (scene.leader - 1 + place) % scene.count + 1;
}

static bool leads(struct sim *sim, void *id)
{
    return sim_leader(sim) == *(const raft_id *)id;
}

static const char *ask(raft_id id, const char *command)
{
    static char answer[200];
    struct caller *caller = caller_open(scene.sim, id);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", command));
    caller_close(caller);
    return answer;
}

static void note_leader(void)
{
    served_settle(scene.sim);
    scene.leader = sim_leader(scene.sim);
    scene.term = scene.sim->led_term;
}

static struct sim *open_scene(uint64_t seed, int count, enum trait trait)
{
    struct sim *sim = scene.sim = sim_new(seed);
    scene.count = count;
    sim_log_keep(sim);
    sim_serve(sim, 3 * LIMIT_US);
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.segment_bytes = UINT64_C(392) * 1024;
        settings.lease_us = trait == LEASES ? (uint32_t)(2 * settings.heartbeat_us) : 0;
        if (trait == PRIORITIES)
            placement_set_priority(&settings.members.list[id - 1].placement, 100 - 10 * id);
        sim_add_node(sim, &settings);
    }
    cr_assert(trait != PRIORITIES || sim_run_until(sim, 2 * PREFERENCE_WAIT_US, leads, &(raft_id){1}));
    note_leader();
    for (raft_id id = 1; id <= count; id++)
        cr_assert_str_eq(ask(id, "SET color blue"), "OK");
    served_settle(sim);
    return sim;
}

static void hang(unsigned nodes, bool hangs)
{
    for (int place = 0; place < scene.count; place++)
        if ((nodes >> place & 1) != 0)
            sim_disk_hang(scene.sim, node_at(place), hangs);
}

static bool has_majority(unsigned nodes, int voters)
{
    return 2 * __builtin_popcount(nodes & ((1u << voters) - 1)) > voters;
}

/* With the trait REMOVAL, the last node is removed during the stall. Returns how many voters stay. */
static int lasting_voters(int count, enum trait trait)
{
    return trait == REMOVAL && count > 1 ? count - 1 : count;
}

static void begin_removal(enum trait trait)
{
    if (lasting_voters(scene.count, trait) < scene.count)
        sim_order(scene.sim, scene.leader,
                  &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, node_at(scene.count - 1), 0});
}

/* Tries each set of stalled disks. From five voters on, each set gets only one trait, because there are so many. */
static void for_all_stalls(int count_min, int count_max, void (*try)(int count, unsigned stalled, enum trait trait))
{
    for (int count = count_min; count <= count_max; count++)
        for (unsigned stalled = 1; stalled < 1u << count; stalled++)
            for (enum trait trait = PLAIN; trait < TRAIT_COUNT; trait++)
                if (count < 5 || trait == (stalled / 2 + stalled / 8) % TRAIT_COUNT)
                    try(count, stalled, trait);
}

/* ---- A majority has working disks ---- */

/* Sends one write after the other. None may fail, or take longer than RESUME_US. */
static void write_for(struct caller *writer, int64_t us)
{
    for (int64_t end_us = sim_now_us(scene.sim) + us; sim_now_us(scene.sim) < end_us;) {
        int64_t began_us = sim_now_us(scene.sim);
        const char *answer = caller_ask(writer, "INCR count");
        cr_assert(isdigit(answer[0]), "%s", answer);
        cr_assert_leq(sim_now_us(scene.sim) - began_us, RESUME_US, "writes wait although a majority is healthy");
        sim_run_us(scene.sim, INT64_C(100) * MS);
    }
}

static void stall_a_minority(int count, unsigned stalled, enum trait trait)
{
    if (!has_majority(~stalled, count) || !has_majority(~stalled, lasting_voters(count, trait)))
        return;
    struct sim *sim = open_scene(stalled, count, trait);
    struct caller *writer = caller_open(sim, node_at(__builtin_ctz(~stalled)));
    begin_removal(trait);
    for (int place = 0; place < count; place++) {
        hang(stalled & 1u << place, true);
        if ((stalled >> place & 1) != 0 && sim_random(sim) % 2 == 0)
            write_for(writer, sim_draw_us(sim, 2 * STALL_US));
    }
    write_for(writer, RESUME_US);
    for (int place = 0; place < count; place++)
        cr_assert((stalled >> place & 1) == 0 || sim_leader(sim) != node_at(place),
                  "a leader with a stalled disk stays although a majority is healthy");
    caller_close(writer);
    sim_free(sim);
}

Test(stalls, of_any_minority_of_up_to_five_voters_let_writes_resume)
{
    for_all_stalls(1, 5, stall_a_minority);
}

Test(stalls, of_any_minority_of_six_or_seven_voters_let_writes_resume, IS_SLOW)
{
    for_all_stalls(6, VOTERS_MAX, stall_a_minority);
}

Test(stalls, of_the_leader_cost_no_election_timeout_and_skip_a_preferred_voter_that_has_stalled_too)
{
    struct sim *sim = open_scene(1, 5, PRIORITIES);
    struct caller *writer = caller_open(sim, 5);
    sim_disk_hang(sim, 1, true);
    cr_assert_str_eq(caller_ask(writer, "INCR count"), "1");
    sim_run_us(sim, STALL_US - INT64_C(10) * MS);
    sim_disk_hang(sim, 2, true);
    sim_run_us(sim, INT64_C(20) * MS);
    cr_assert_eq(sim_leader(sim), 3);
    cr_assert_eq(sim->led_term, scene.term + 1);
    cr_assert(sim_log_has(sim, 1, "STATE: LEADER -> FOLLOWER cause=\"the disk has not answered for 1000 ms\""));
    caller_close(writer);
    sim_free(sim);
}

Test(stalls, of_the_leader_end_its_term_although_votes_take_longer_than_an_election_timeout)
{
    for (unsigned slow = 2; slow <= 6; slow += 2) {
        struct sim *sim = open_scene(slow, 3, PLAIN);
        struct caller *writer = caller_open(sim, node_at(1));
        for (int place = 1; place < 3; place++)
            if ((slow >> place & 1) != 0)
                sim_disk_sync_us(sim, node_at(place), INT64_C(400) * MS, INT64_C(400) * MS);
        hang(1, true);
        cr_assert_str_eq(caller_ask(writer, "INCR count"), "1");
        sim_run_us(sim, 8 * STALL_US);
        cr_assert(sim_leader(sim) != NO_ONE && sim_leader(sim) != scene.leader, "slow voters elect nobody");
        cr_assert_str_eq(caller_ask(writer, "INCR count"), "2");
        caller_close(writer);
        sim_free(sim);
    }
}

Test(stalls, of_the_leader_end_its_term_although_its_write_queue_is_full)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    struct caller *writer = caller_open(sim, scene.leader);
    static char value[500];
    memset(value, 'v', sizeof value - 1);
    sim_server(sim, scene.leader)->settings.queue_bytes_max = 4 * sizeof value;
    hang(1, true);
    for (int i = 0; caller_waits(writer) == 0; i++) {
        cr_assert_lt(i, 180, "the queue never fills");
        caller_say(writer, "SET key %s", value);
        sim_run_us(sim, INT64_C(5) * MS);
        if (caller_has_answer(writer))
            cr_assert_str_eq(caller_take(writer), "OK");
    }
    cr_assert_eq(sim_leader(sim), scene.leader);
    sim_run_us(sim, STALL_US);
    cr_assert_eq(sim->led_term, scene.term + 1);
    cr_assert_str_eq(ask(node_at(1), "INCR count"), "1");
    caller_close(writer);
    sim_free(sim);
}

Test(stalls, that_end_only_for_the_followers_lead_to_a_transfer)
{
    for (int count = 3; count <= VOTERS_MAX; count++) {
        struct sim *sim = open_scene(1, count, PLAIN);
        struct caller *writer = caller_open(sim, node_at(1));
        hang(~0u, true);
        caller_say(writer, "INCR count");
        sim_run_us(sim, 4 * STALL_US);
        hang(~1u, false);
        cr_assert_str_eq(caller_wait(writer), "1");
        sim_run_us(sim, STALL_US);
        cr_assert(sim_log_has(sim, scene.leader, "Handing over to"));
        cr_assert_eq(sim->led_term, scene.term + 1);
        caller_close(writer);
        sim_free(sim);
    }
}

Test(stalls, that_end_only_for_the_followers_lead_to_a_transfer_beside_slow_scripts)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    struct caller *scripts[] = {caller_open(sim, scene.leader), caller_open(sim, node_at(1))};
    sim->script_us = INT64_C(100) * MS;
    hang(~0u, true);
    caller_say(scripts[0], "INCR count");
    for (int i = 0; i < 500; i++) {
        if (i == 400)
            hang(~1u, false);
        caller_take(scripts[i % 2]);
        if (caller_waits(scripts[i % 2]) == 0)
            caller_say(scripts[i % 2], "EVAL return(1) 0");
        sim_run_us(sim, INT64_C(10) * MS);
    }
    cr_assert_eq(sim->led_term, scene.term + 1);
    caller_close(scripts[0]);
    caller_close(scripts[1]);
    sim_free(sim);
}

/* ---- No majority can do without the leader ---- */

/* Lets time pass. Meanwhile, the first `readers` nodes must reply to reads, and the leader must stay. */
static void read_for(int readers, int64_t us)
{
    for (int64_t end_us = sim_now_us(scene.sim) + us; sim_now_us(scene.sim) < end_us;) {
        sim_run_us(scene.sim, clock_earlier(STALL_US, end_us - sim_now_us(scene.sim)));
        cr_assert_eq(sim_server(scene.sim, scene.leader)->role, LEADER,
                     "a leader gives up although nobody can do better");
        for (int place = 0; place < readers; place++)
            cr_assert_str_eq(ask(node_at(place), "GET color"), "\"blue\"", "reads stop during a short stall");
    }
}

static void end_without_election(struct caller *writer, const char *answer)
{
    hang(~0u, false);
    cr_assert_str_eq(caller_wait(writer), answer);
    read_for(1, STALL_US);
    cr_assert_eq(scene.sim->led_term, scene.term);
    caller_close(writer);
    sim_free(scene.sim);
}

static void stall_too_many(int count, unsigned stalled, enum trait trait)
{
    int voters = lasting_voters(count, trait);
    if (has_majority(~stalled & ~1u, count) || has_majority(~stalled & ~1u, voters))
        return;
    struct sim *sim = open_scene(stalled, count, trait);
    struct caller *writer = caller_open(sim, node_at(voters - 1));
    hang(stalled, true);
    begin_removal(trait);
    caller_say(writer, "INCR count");
    read_for(voters, LIMIT_US + STALL_US);
    end_without_election(writer, "1");
}

Test(stalls, of_too_many_of_up_to_three_voters_cause_no_election_and_stop_no_read)
{
    for_all_stalls(1, 3, stall_too_many);
}

Test(stalls, of_too_many_of_four_to_seven_voters_cause_no_election_and_stop_no_read, IS_SLOW)
{
    for_all_stalls(4, VOTERS_MAX, stall_too_many);
}

Test(stalls, that_reach_the_followers_later_and_leave_them_earlier_cause_no_election)
{
    for (int count = 3; count <= VOTERS_MAX; count++) {
        struct sim *sim = open_scene(1, count, PLAIN);
        struct caller *writer = caller_open(sim, node_at(1));
        hang(1, true);
        cr_assert_str_eq(caller_ask(writer, "INCR count"), "1", "the followers commit without the leader's disk");
        sim_run_us(sim, STALL_US / 2);
        hang(~0u, true);
        caller_say(writer, "INCR count");
        read_for(count, 4 * STALL_US);
        hang(~1u, false);
        read_for(count, STALL_US / 4);
        end_without_election(writer, "2");
    }
}

Test(stalls, of_followers_that_have_nothing_to_save_cause_no_election)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    hang(1, true);
    cr_assert_str_eq(ask(node_at(1), "INCR count"), "1");
    sim_run_us(sim, STALL_US / 2);
    hang(~0u, true);
    read_for(3, 4 * STALL_US);
    sim_free(sim);
}

Test(stalls, are_no_reason_for_an_election_while_a_large_entry_is_slow_for_everybody)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    struct server *leader = sim_server(sim, scene.leader);
    static char payload[300 * 1024];
    for (int place = 0; place < 3; place++)
        sim_server(sim, node_at(place))->settings.entry_bytes_max = 2 * sizeof payload;
    for (int place = 1; place < 3; place++)
        sim_throttle(sim, scene.leader, node_at(place), CHANNEL_BULK, sizeof payload / 3);
    hang(1, true);
    sim->life = sim_machine(sim, scene.leader)->life; /* so that the entry's memory is the leader's */
    entries_append(leader, ENTRY_NO_OP, payload, sizeof payload);
    sim->life = NULL;
    read_for(3, 2 * STALL_US);
    sim_free(sim);
}

Test(stalls, put_off_a_transfer_to_a_higher_priority)
{
    struct sim *sim = open_scene(1, 3, PRIORITIES);
    sim_run_us(sim, INT64_C(7) * PREFERENCE_WAIT_US); /* so node 1 has not failed as a leader */
    sim_kill(sim, 1);
    note_leader();
    sim_restart(sim, 1);
    sim_run_us(sim, PREFERENCE_WAIT_US / 2);
    struct caller *writer = caller_open(sim, 1);
    sim_disk_hang(sim, 2, true);
    sim_disk_hang(sim, 3, true);
    caller_say(writer, "INCR count");
    read_for(3, LIMIT_US - STALL_US);
    hang(~0u, false);
    cr_assert_str_eq(caller_wait(writer), "1");
    cr_assert(sim_run_until(sim, 2 * STALL_US, leads, &(raft_id){1}), "the transfer was due during the stall");
    caller_close(writer);
    sim_free(sim);
}

Test(stalls, hold_up_only_the_reads_of_a_key_that_is_due_to_expire)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    struct caller *reader = caller_open(sim, node_at(1));
    cr_assert_str_eq(caller_ask(reader, "SET lock mine PX 2000"), "OK");
    hang(~0u, true);
    read_for(3, 3 * STALL_US);
    caller_say(reader, "GET lock");
    read_for(3, STALL_US);
    cr_assert_not(caller_has_answer(reader), "a key expires only with an entry");
    end_without_election(reader, "nil");
}

/* ---- The bound on unsaved entries ---- */

enum { VALUE_BYTES = 1500, FLOOD_WRITES = 40 };

/* Opens a connection that pipelines large pushes to its own list, and a read behind them. */
static struct caller *flood(raft_id id, int number)
{
    struct caller *writer = caller_open(scene.sim, id);
    for (int i = 0; i < FLOOD_WRITES; i++)
        caller_say(writer, "RPUSH list%d %0*d", number, VALUE_BYTES, i);
    caller_say(writer, "LLEN list%d", number);
    return writer;
}

/* Floods all nodes during a stall. Returns the largest size of the leader's entries in memory. */
static size_t flood_during_stall(void)
{
    struct caller *writers[9];
    size_t bytes_max = 0;
    sim_server(scene.sim, scene.leader)->settings.queue_bytes_max = 8 * 1024;
    for (int i = 0; i < 9; i++)
        writers[i] = flood(node_at(i % 3), i);
    for (int i = 0; i < 15; i++) {
        sim_run_us(scene.sim, STALL_US / 2);
        read_for(i > 1 ? 3 : 0, STALL_US / 2);
        size_t bytes = sim_server(scene.sim, scene.leader)->raft_log.window_bytes;
        bytes_max = bytes > bytes_max ? bytes : bytes_max;
    }
    hang(~0u, false);
    for (int i = 0; i < 9; i++) {
        for (int length = 1; length <= FLOOD_WRITES; length++)
            cr_assert_eq(strtol(caller_wait(writers[i]), NULL, 10), length);
        cr_assert_eq(strtol(caller_wait(writers[i]), NULL, 10), FLOOD_WRITES);
        caller_close(writers[i]);
    }
    cr_assert_eq(scene.sim->led_term, scene.term);
    sim_free(scene.sim);
    return bytes_max;
}

Test(stalls, of_a_leader_that_commits_through_its_followers_make_writes_wait_at_a_bound_and_stop_no_read)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    sim_cut(sim, node_at(1), node_at(2));
    hang(1, true);
    cr_assert_lt(flood_during_stall(), 100 * 1024, "the leader's unsaved entries have no bound");
}

Test(stalls, of_all_disks_stop_no_read_although_writes_fill_every_queue)
{
    open_scene(1, 3, PLAIN);
    hang(~0u, true);
    cr_assert_lt(flood_during_stall(), 100 * 1024);
}

Test(stalls, reject_a_held_write_as_not_executed_when_its_time_is_over)
{
    struct sim *sim = open_scene(1, 3, PLAIN);
    sim_cut(sim, node_at(1), node_at(2));
    sim_server(sim, scene.leader)->settings.queue_bytes_max = 8 * 1024;
    hang(1, true);
    struct caller *writer = flood(node_at(1), 0);
    read_for(3, 2 * STALL_US);
    cr_assert_str_eq(ask(node_at(2), "INCR count"), "lost");
    cr_assert(sim_log_has(sim, node_at(2), "CLUSTERDOWN earlier writes were not saved within 33000 ms; not executed"));
    hang(1, false);
    cr_assert_str_eq(ask(node_at(2), "INCR count"), "1");
    caller_close(writer);
    sim_free(sim);
}
