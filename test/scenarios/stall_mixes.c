/* Scenarios in which the leader's disk is stalled or very slow, while other nodes lag, are dead or have bad disks, and
 * one link may be broken (raft/disk_stall.h). If the voters with working disks could elect a leader, fast writes must
 * resume. Otherwise the leader must stay, and go on serving as far as it can. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define VOTERS_MAX 7
#define RESUME_US  (INT64_C(4) * SECOND)  /* disk_stall_us, an election, and the time to catch up */
#define STAY_US    (INT64_C(13) * SECOND) /* longer than a leader stays next to voters that run 1.3 */
#define FAST_US    (INT64_C(100) * MS)

/* The first three are the conditions of the leader. */
enum condition { STALLED, VERY_SLOW, SLOW, HEALTHY, NEEDS_ENTRIES, NEEDS_SNAPSHOT, DEAD, CONDITION_COUNT };

/* Nodes are named by their place. The leader has place 0, and the others follow in the order of their ids. */
struct mix {
    int count;
    enum condition conditions[VOTERS_MAX];
    int cut_from, cut_to; /* equal: no link is broken */
    bool is_cut_both_ways;
};

static struct {
    struct mix mix;
    struct sim *sim;
    raft_id leader;
    char name[80];
} scene;

TestSuite(stall_mixes, .timeout = 600);

/* ---- What should happen ---- */

static bool lags(int place)
{
    return scene.mix.conditions[place] == NEEDS_ENTRIES || scene.mix.conditions[place] == NEEDS_SNAPSHOT;
}

static bool has_good_disk(int place)
{
    return scene.mix.conditions[place] == HEALTHY || lags(place);
}

static bool are_linked(int one, int other)
{
    const struct mix *mix = &scene.mix;
    bool is_cut = (one == mix->cut_from && other == mix->cut_to) || (one == mix->cut_to && other == mix->cut_from);
    return mix->conditions[one] != DEAD && mix->conditions[other] != DEAD && (one == other || !is_cut);
}

/* Orders the logs by their length. A leader with a slow disk can still read old entries for a follower. */
static int log_rank(int place)
{
    if (lags(place) && (scene.mix.conditions[0] == STALLED || !are_linked(0, place)))
        return 0;
    return are_linked(0, place) ? 2 : 1;
}

static bool others_can_elect(void)
{
    for (int candidate = 1; candidate < scene.mix.count; candidate++) {
        int votes = 0;
        for (int voter = 1; voter < scene.mix.count; voter++)
            votes += has_good_disk(voter) && are_linked(candidate, voter) && log_rank(voter) <= log_rank(candidate);
        if (has_good_disk(candidate) && 2 * votes > scene.mix.count)
            return true;
    }
    return false;
}

static bool leader_is_followed(void)
{
    int followers = 0;
    for (int place = 0; place < scene.mix.count; place++)
        followers += are_linked(0, place);
    return 2 * followers > scene.mix.count;
}

static bool followers_can_commit(void)
{
    int writers = 0;
    for (int place = 1; place < scene.mix.count; place++)
        writers += scene.mix.conditions[place] == HEALTHY && are_linked(0, place);
    return 2 * writers > scene.mix.count;
}

/* ---- Causing the faults ---- */

static raft_id node_at(int place)
{
    return (scene.leader - 1 + place) % scene.mix.count + 1;
}

static const char *ask(raft_id id, const char *command)
{
    static char answer[200];
    struct caller *caller = caller_open(scene.sim, id);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", command));
    caller_close(caller);
    return answer;
}

static void start_cluster(uint64_t seed)
{
    scene.sim = sim_new(seed);
    sim_serve(scene.sim, INT64_C(30) * SECOND);
    for (raft_id id = 1; id <= scene.mix.count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, scene.mix.count);
        settings.segment_bytes = UINT64_C(64) * 1024;
        sim_add_node(scene.sim, &settings);
    }
    served_settle(scene.sim);
    scene.leader = sim_leader(scene.sim);
    for (raft_id id = 1; id <= scene.mix.count; id++)
        cr_assert_str_eq(ask(id, "SET color blue"), "OK");
    served_settle(scene.sim);
}

/* Stops the nodes that are to lag, and writes more than the leader keeps in memory. */
static void write_backlog(void)
{
    bool needs_snapshot = false, needs_backlog = false;
    for (int place = 1; place < scene.mix.count; place++) {
        needs_snapshot |= scene.mix.conditions[place] == NEEDS_SNAPSHOT;
        needs_backlog |= lags(place);
        if (lags(place))
            sim_kill(scene.sim, node_at(place));
    }
    const struct raft_log *log = &sim_server(scene.sim, scene.leader)->raft_log;
    raft_index next_index = raft_log_last_index(log) + 1;
    struct caller *writer = caller_open(scene.sim, scene.leader);
    for (int i = 0; needs_backlog && (needs_snapshot ? raft_log_base_index(log) < next_index : i < 12); i++) {
        cr_assert_lt(i, 1000, "the leader keeps its whole log");
        cr_assert_str_eq(caller_ask(writer, "SET filler %01000d", i), "OK");
        if (needs_snapshot && i % 20 == 19)
            cr_assert_str_eq(caller_ask(writer, "SAVE"), "OK");
    }
    cr_assert(!needs_backlog || !raft_log_has(log, next_index));
    caller_close(writer);
    served_settle(scene.sim);
}

static void cause_faults(void)
{
    const struct mix *mix = &scene.mix;
    if (mix->cut_from != mix->cut_to)
        sim_cut(scene.sim, node_at(mix->cut_from), node_at(mix->cut_to));
    if (mix->cut_from != mix->cut_to && mix->is_cut_both_ways)
        sim_cut(scene.sim, node_at(mix->cut_to), node_at(mix->cut_from));
    for (int place = 0; place < mix->count; place++) {
        int64_t sync_us = mix->conditions[place] == SLOW ? INT64_C(1100) * MS : INT64_C(4) * SECOND;
        if (mix->conditions[place] == STALLED)
            sim_disk_hang(scene.sim, node_at(place), true);
        else if (mix->conditions[place] == SLOW || mix->conditions[place] == VERY_SLOW)
            sim_disk_sync_us(scene.sim, node_at(place), sync_us, sync_us);
        else if (mix->conditions[place] == DEAD)
            sim_kill(scene.sim, node_at(place));
        else if (lags(place))
            sim_restart(scene.sim, node_at(place));
    }
}

/* ---- Checking ---- */

/* Lets time pass, and sends a write at short intervals without waiting for the replies. */
static void keep_writing(struct caller *writer, int64_t us)
{
    for (int64_t end_us = sim_now_us(scene.sim) + us; sim_now_us(scene.sim) < end_us;) {
        caller_say(writer, "INCR background");
        sim_run_us(scene.sim, INT64_C(500) * MS);
    }
}

static void assert_fast_write(raft_id id)
{
    int64_t began_us = sim_now_us(scene.sim);
    const char *answer = ask(id, "INCR count");
    cr_assert(isdigit(answer[0]), "%s: %s", scene.name, answer);
    cr_assert_leq(sim_now_us(scene.sim) - began_us, FAST_US, "%s: writes wait although they could be fast", scene.name);
}

static void check_new_leader(struct caller *writer)
{
    keep_writing(writer, RESUME_US);
    raft_id leader = sim_leader(scene.sim);
    cr_assert_neq(leader, NO_ONE, "%s: a leader is replaced by none", scene.name);
    cr_assert(has_good_disk((leader - scene.leader + scene.mix.count) % scene.mix.count),
              "%s: a leader with a bad disk stays although others can do better", scene.name);
    assert_fast_write(leader);
}

static void check_old_leader(struct caller *writer)
{
    raft_term term = scene.sim->led_term;
    keep_writing(writer, STAY_US);
    cr_assert(sim_server(scene.sim, scene.leader)->role == LEADER && scene.sim->led_term == term,
              "%s: a leader gives up although nobody can do better", scene.name);
    for (int place = 0; place < scene.mix.count; place++)
        if (are_linked(0, place) && scene.mix.conditions[place] != NEEDS_SNAPSHOT)
            cr_assert_str_eq(ask(node_at(place), "GET color"), "\"blue\"", "%s: reads stop at place %d", scene.name,
                             place);
    if (followers_can_commit())
        assert_fast_write(scene.leader);
}

static void name_scene(uint64_t seed)
{
    const struct mix *mix = &scene.mix;
    char conditions[VOTERS_MAX + 1] = "";
    for (int place = 0; place < mix->count; place++)
        conditions[place] = (char)('0' + mix->conditions[place]);
    snprintf(scene.name, sizeof scene.name, "seed %" PRIu64 ", conditions %s, cut %d%s%d", seed, conditions,
             mix->cut_from, mix->is_cut_both_ways ? "-" : ">", mix->cut_to);
}

/* Returns false for a mix that cannot be set up, or in which the leader loses its majority regardless of its disk. */
static bool try_mix(const struct mix *mix, uint64_t seed)
{
    scene.mix = *mix;
    int lagging = 0;
    for (int place = 1; place < mix->count; place++)
        lagging += lags(place);
    if (2 * lagging >= mix->count || !leader_is_followed())
        return false;
    name_scene(seed);
    start_cluster(seed);
    write_backlog();
    struct caller *writer = caller_open(scene.sim, scene.leader);
    cause_faults();
    if (others_can_elect())
        check_new_leader(writer);
    else
        check_old_leader(writer);
    caller_close(writer);
    sim_free(scene.sim);
    return true;
}

static void try_drawn_mixes(int count_min, int count_max, int runs)
{
    unsigned state = 1;
    for (int run = 0; run < runs;) {
        struct mix mix = {.count = count_min + rand_r(&state) % (count_max - count_min + 1)};
        mix.conditions[0] = (enum condition)(rand_r(&state) % HEALTHY);
        for (int place = 1; place < mix.count; place++)
            mix.conditions[place] = rand_r(&state) % 2 ? HEALTHY : (enum condition)(rand_r(&state) % CONDITION_COUNT);
        mix.cut_from = rand_r(&state) % mix.count;
        mix.cut_to = rand_r(&state) % mix.count;
        mix.is_cut_both_ways = rand_r(&state) % 2;
        run += try_mix(&mix, (uint64_t)run);
    }
}

Test(stall_mixes, a_leader_gives_way_although_a_follower_needs_old_entries_or_a_snapshot)
{
    cr_assert(try_mix(&(struct mix){.count = 3, .conditions = {STALLED, HEALTHY, NEEDS_ENTRIES}}, 1));
    cr_assert(try_mix(&(struct mix){.count = 3, .conditions = {STALLED, HEALTHY, NEEDS_SNAPSHOT}}, 1));
}

Test(stall_mixes, a_very_slow_leader_gives_way_although_it_does_not_reach_one_follower)
{
    cr_assert(try_mix(&(struct mix){3, {VERY_SLOW, HEALTHY, HEALTHY}, 0, 2, true}, 1));
    cr_assert(try_mix(&(struct mix){3, {SLOW, HEALTHY, HEALTHY}, 0, 2, true}, 1));
}

Test(stall_mixes, a_leader_gives_way_to_an_unreachable_voter_with_a_longer_log)
{
    cr_assert(try_mix(&(struct mix){3, {STALLED, NEEDS_ENTRIES, HEALTHY}, 0, 2, true}, 1));
}

Test(stall_mixes, a_leader_stays_if_its_followers_do_not_reach_each_other)
{
    cr_assert(try_mix(&(struct mix){3, {STALLED, HEALTHY, HEALTHY}, 1, 2, true}, 1));
    cr_assert(try_mix(&(struct mix){3, {STALLED, HEALTHY, HEALTHY}, 1, 2, false}, 1));
}

Test(stall_mixes, a_leader_stays_if_the_only_voter_that_reaches_a_majority_lags)
{
    cr_assert(try_mix(&(struct mix){5, {STALLED, HEALTHY, HEALTHY, NEEDS_ENTRIES, DEAD}, 1, 2, true}, 1));
}

Test(stall_mixes, a_leader_stays_if_a_voter_is_dead_or_all_disks_are_equally_slow)
{
    cr_assert(try_mix(&(struct mix){.count = 3, .conditions = {STALLED, HEALTHY, DEAD}}, 1));
    cr_assert(try_mix(&(struct mix){.count = 3, .conditions = {SLOW, SLOW, SLOW}}, 1));
}

Test(stall_mixes, of_every_kind_among_three_voters_end_with_the_best_possible_service, IS_SLOW)
{
    for (int number = 0; number < HEALTHY * CONDITION_COUNT * CONDITION_COUNT * 9; number++) {
        int disks = number / 9;
        struct mix mix = {3,
                          {(enum condition)(disks % HEALTHY), (enum condition)(disks / HEALTHY % CONDITION_COUNT),
                           (enum condition)(disks / HEALTHY / CONDITION_COUNT)},
                          number % 3,
                          number / 3 % 3,
                          false};
        /* Each mix has a mirror image. One of the two is tried with its link broken in both directions. */
        mix.is_cut_both_ways = mix.conditions[1] != mix.conditions[2]
                                   ? mix.conditions[1] > mix.conditions[2]
                                   : mix.cut_from == 2 || (mix.cut_from == 0 && mix.cut_to == 2);
        if (mix.cut_from != mix.cut_to || mix.cut_from == 0)
            try_mix(&mix, (uint64_t)number);
    }
}

Test(stall_mixes, drawn_for_two_to_seven_voters_end_with_the_best_possible_service, IS_SLOW)
{
    try_drawn_mixes(2, VOTERS_MAX, 200);
}
