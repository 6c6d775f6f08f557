/* The node is a cluster of one, unless a test says otherwise. Its state machine only pretends to have a state. */
#include "raft/repair/scrub.h"

#include "unit/lib/played_peers.h"
#include "raft/machine/compaction.h"
#include "sim/world.h"
#include "storage/snapshot.h"

#define SECOND      1000000
#define INTERVAL_US SECOND
#define PORTIONS    20

static struct {
    bool is_damaged;
    size_t kept_bytes; /* what apply reports while there is a snapshot */
    bool has_snapshot;
    int begun, portions; /* snapshots; portions of the present one */
} state;

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)entries, (void)count, (void)err;
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE,
                                           .snapshot_bytes = state.has_snapshot ? state.kept_bytes : 0};
    return true;
}

static void *snapshot_begin(void *context)
{
    cr_assert_not(state.has_snapshot, "there is one snapshot at a time");
    state.has_snapshot = true;
    state.begun++;
    state.portions = 0;
    return context;
}

static bool snapshot_write(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes, bool *more,
                           struct mailraft_error *err)
{
    static const uint8_t PORTION[32 * 1024];
    (void)context, (void)snapshot, (void)size;
    mailraft_buffer_put(bytes, PORTION, sizeof PORTION);
    *more = ++state.portions < PORTIONS;
    return *more || !state.is_damaged || error_raise(err, &DAMAGED_ERROR, "a bit has flipped");
}

static void snapshot_end(void *context, void *snapshot)
{
    (void)context, (void)snapshot;
    state.has_snapshot = false;
}

static struct sim *open_node(int count, int64_t interval_us, uint32_t format)
{
    static struct node_settings settings;
    static struct mailraft_machine machine = {.size = sizeof machine,
                                              .apply = apply,
                                              .snapshot_begin = snapshot_begin,
                                              .snapshot_write = snapshot_write,
                                              .snapshot_end = snapshot_end};
    machine.prepare = stage_plain_machine.prepare;
    sim_configure(&settings, 1, count);
    settings.machine = &machine;
    settings.scrub_interval_us = interval_us;
    settings.format_served = settings.format_allowed = format;
    settings.log_keep_bytes = UINT64_MAX;
    return stage_open_with(&settings);
}

static struct sim *open_leader(int64_t interval_us, uint32_t format)
{
    struct sim *sim = open_node(1, interval_us, format);
    cr_assert(sim_run_until_leader(sim, SECOND));
    sim_settle(sim);
    for (uint64_t number = 1; number <= 20; number++) {
        stage_propose_line(sim, number, "anything");
        cr_assert_not_null(strstr(stage_reply(sim), "APPLIED"));
    }
    return sim;
}

static bool is_in_stage(struct sim *sim, void *stage)
{
    const struct scrub *scrub = &stage_server(sim)->scrub;
    return scrub->stage == *(enum scrub_stage *)stage && (scrub->has_stepped || scrub->stage == SCRUB_RESTING);
}

static void await_stage(struct sim *sim, enum scrub_stage stage)
{
    cr_assert(sim_run_until(sim, 70 * SECOND, is_in_stage, &stage), "%s", sim_log_text(sim, 1));
    sim_settle(sim);
}

static void await_pass(struct sim *sim)
{
    await_stage(sim, SCRUB_MEMORY);
    await_stage(sim, SCRUB_RESTING);
}

static void save(struct sim *sim)
{
    uint64_t ended = stage_server(sim)->compaction.status.ended;
    pile_put(stage_server(sim)->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_WANTED));
    for (int i = 0; stage_server(sim)->compaction.status.ended == ended; i++) {
        cr_assert_lt(i, 1000);
        sim_run_us(sim, 100);
    }
    cr_assert_not(stage_server(sim)->compaction.status.failed);
}

static void flip_in_log(struct sim *sim, raft_index index)
{
    char path[DISK_PATH_MAX];
    const struct run *run = catalog_find(&stage_server(sim)->raft_log.catalog, index);
    sim_disk_flip(sim, 1, segment_path(SIM_DATA_DIR, run->file, path), run->offset + 20);
}

static const char *newest_snapshot(struct sim *sim)
{
    static char path[DISK_PATH_MAX];
    return snapshot_path(SIM_DATA_DIR, stage_server(sim)->compaction.status.index, 1, path);
}

/* ---- Passes ---- */

Test(scrub, can_be_switched_off)
{
    struct sim *sim = open_leader(0, FORMAT_HIGHEST);
    sim_run_us(sim, 70 * SECOND);
    cr_assert_eq(state.begun, 0);
    stage_close(sim);
}

Test(scrub, begins_within_a_minute_and_then_leaves_the_disk_alone_for_the_interval)
{
    struct sim *sim = open_leader(100 * SECOND, FORMAT_HIGHEST);
    await_pass(sim);
    cr_assert_lt(sim_now_us(sim), 61 * SECOND);
    cr_assert_gt(stage_server(sim)->scrub.ended_wall_us, 0);
    cr_assert_geq(stage_server(sim)->scrub.took_us, PORTIONS * 20 * US, "it pauses after each step");
    uint64_t calls = sim_disk_calls(sim, 1);
    sim_run_us(sim, 99 * SECOND);
    cr_assert_eq(sim_disk_calls(sim, 1), calls);
    cr_assert_eq(state.begun, 1);
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(state.begun, 2);
    cr_assert_eq(stage_server(sim)->healing.found, 0);
    stage_close(sim);
}

Test(scrub, has_one_step_at_a_disk_that_hangs)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    await_stage(sim, SCRUB_LOG);
    sim_disk_hang(sim, 1, true);
    sim_run_us(sim, SECOND);
    size_t blocks = memory_count(sim_machine(sim, 1)->life);
    sim_run_us(sim, 20 * SECOND);
    cr_assert_eq(memory_count(sim_machine(sim, 1)->life), blocks);
    sim_disk_hang(sim, 1, false);
    await_pass(sim);
    stage_close(sim);
}

Test(scrub, lets_the_node_stop_in_every_stage)
{
    for (enum scrub_stage stage = SCRUB_MEMORY; stage <= SCRUB_LOG; stage++) {
        struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
        save(sim);
        await_stage(sim, stage);
        sim_stop(sim, 1);
        sim_run_us(sim, SECOND);
        cr_assert(sim_ended_well(sim, 1, NULL));
        cr_assert_not(state.has_snapshot);
        stage_close(sim);
    }
}

/* ---- Memory ---- */

Test(scrub, stops_the_only_voter_if_its_data_is_wrong)
{
    struct mailraft_error err;
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    state.is_damaged = sim_machine(sim, 1)->ghost.spoiled = true;
    sim_run_us(sim, 2 * INTERVAL_US);
    cr_assert_not(sim_lives(sim, 1));
    cr_assert_not(sim_ended_well(sim, 1, &err));
    cr_assert(error_is(&err, &SERVER_ERROR), "a supervisor starts it again");
    cr_assert_not_null(strstr(err.message, "a bit has flipped; start the node again"));
    stage_close(sim);
}

Test(scrub, lets_a_follower_with_wrong_data_ask_for_a_snapshot)
{
    struct sim *sim = open_node(3, 10 * US, FORMAT_HIGHEST);
    stage_follower(sim);
    leader_lists(sim, 1, 3);
    state.is_damaged = true;
    for (int i = 0; !stage_server(sim)->digests.parted; i++) {
        cr_assert_lt(i, 100);
        leader_commits(sim, 1);
        sim_run_us(sim, 20 * US);
    }
    sim_forget_sent(sim, 1);
    leader_commits(sim, 1);
    cr_assert(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).wants_snapshot);
    cr_assert_eq(stage_server(sim)->digests.mismatches, 1);
    stage_close(sim);
}

Test(scrub, gives_way_to_a_real_snapshot_which_checks_the_memory_in_its_place)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    await_stage(sim, SCRUB_MEMORY);
    save(sim);
    await_stage(sim, SCRUB_RESTING);
    cr_assert_eq(state.begun, 2);
    stage_close(sim);
}

Test(scrub, gives_up_if_the_machine_keeps_much_and_tries_again_faster)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    await_stage(sim, SCRUB_MEMORY);
    state.kept_bytes = 1024 * 1024 - 1;
    stage_propose_line(sim, 21, "anything");
    cr_assert(state.has_snapshot);
    state.kept_bytes = 100 * 1024 * 1024;
    stage_propose_line(sim, 22, "anything");
    cr_assert_not(state.has_snapshot);
    stage_propose_line(sim, 23, "anything");
    cr_assert_eq(stage_server(sim)->applied_index, raft_log_last_index(&stage_server(sim)->raft_log));
    sim_run_us(sim, INTERVAL_US / 2);
    cr_assert_eq(state.begun, 1);
    await_stage(sim, SCRUB_MEMORY);
    sim_run_us(sim, PORTIONS * 11 * US);
    cr_assert_eq(state.portions, PORTIONS);
    stage_close(sim);
}

/* ---- Files ---- */

Test(scrub, finds_damage_in_every_run_of_the_log)
{
    for (size_t run = 0, count = 1; run < count; run++) {
        struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
        await_pass(sim); /* a cache would now have the run */
        const struct catalog *catalog = &stage_server(sim)->raft_log.catalog;
        count = catalog->count;
        cr_assert_geq(count, 3);
        flip_in_log(sim, catalog->list[run].first);
        await_pass(sim);
        await_pass(sim);
        cr_assert_eq(stage_server(sim)->healing.found, 1, "%s", sim_log_text(sim, 1));
        cr_assert(sim_log_has(sim, 1, "Healed the damage"));
        stage_close(sim);
    }
}

Test(scrub, finds_damage_in_every_part_of_the_snapshot_and_a_missing_file)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    save(sim);
    uint64_t size = stage_server(sim)->compaction.status.file_bytes, offsets[] = {0, 30, size / 2, size - 1, size};
    for (uint64_t i = 0; i < sizeof offsets / sizeof *offsets; i++) {
        if (offsets[i] < size)
            sim_disk_flip(sim, 1, newest_snapshot(sim), offsets[i]);
        else
            sim_disk_remove(sim, 1, newest_snapshot(sim));
        await_pass(sim);
        await_pass(sim);
        cr_assert_eq(stage_server(sim)->healing.found, i + 1, "%s", sim_log_text(sim, 1));
        cr_assert_eq(sim_log_count(sim, 1, "Healed the damage"), (int)i + 1);
    }
    stage_close(sim);
}

Test(scrub, does_not_blame_a_new_snapshot_for_damage_in_the_one_before)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HIGHEST);
    save(sim);
    await_stage(sim, SCRUB_SNAPSHOT);
    sim_disk_flip(sim, 1, newest_snapshot(sim), stage_server(sim)->compaction.status.file_bytes - 1);
    stage_propose_line(sim, 21, "anything");
    save(sim);
    cr_assert_eq(stage_server(sim)->scrub.stage, SCRUB_SNAPSHOT);
    await_pass(sim);
    cr_assert_eq(stage_server(sim)->healing.found, 0);
    stage_close(sim);
}

Test(scrub, leaves_the_files_alone_until_the_cluster_can_heal)
{
    struct sim *sim = open_leader(INTERVAL_US, FORMAT_HEALING - 1);
    flip_in_log(sim, 5);
    await_pass(sim);
    cr_assert_eq(state.portions, PORTIONS);
    cr_assert_eq(stage_server(sim)->healing.found, 0);
    stage_close(sim);
}
