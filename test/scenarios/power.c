/* Scenarios about power cuts of whole clusters whose frames are aligned. A cut garbles the blocks that are being
 * written. */
#include "check.h"
#include "scenarios/served.h"
#include "sim/platter.h"
#include "storage/segment.h"

static bool has_unsynced_frame(struct sim *sim, raft_id id)
{
    struct machine *machine = sim_machine(sim, id);
    char path[DISK_PATH_MAX];
    const struct inode *inode = name_lookup(&machine->disk, segment_path(SIM_DATA_DIR, machine->ghost.log.file, path));
    return inode != NULL && inode->dirty_end > 0;
}

static bool most_write(struct sim *sim, void *context)
{
    (void)context;
    return has_unsynced_frame(sim, 1) + has_unsynced_frame(sim, 2) + has_unsynced_frame(sim, 3) >= 2;
}

/* Proposes commands until a majority has written frames that are not synced yet. */
static void run_until_most_write(struct sim *sim)
{
    for (int i = 0; i < 100; i++) {
        for (int64_t count = sim_draw(sim, 1, 100); count > 0 && sim_leader(sim) != NO_ONE; count /= 2)
            sim_propose(sim, sim_leader(sim), "add 1");
        if (sim_run_until(sim, 2 * MS, most_write, NULL))
            return;
    }
    cr_assert_fail("the nodes never write at the same time");
}

/* The checker makes sure that no node refuses to start, and that nothing committed is lost. */
static void cut_power_again_and_again(uint64_t seed, int times)
{
    struct sim *sim = sim_new(seed);
    sim_count(sim);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.segment_bytes = 64 * 1024;
        settings.snapshot_log_bytes = settings.log_keep_bytes = 100000;
        sim_add_node(sim, &settings);
        sim_disk_sync_us(sim, id, 100, 1000);
    }
    for (int i = 0; i < times; i++) {
        served_settle(sim);
        run_until_most_write(sim);
        for (raft_id id = 1; id <= 3; id++)
            sim_power_cut(sim, id);
        for (raft_id id = 1; id <= 3; id++)
            sim_restart(sim, id);
    }
    served_settle(sim);
    for (raft_id id = 1; id <= 3; id++)
        cr_assert(sim_lives(sim, id));
    cr_assert_gt(sim->tally.garbled_blocks, (uint64_t)times / 2);
    sim_free(sim);
}

Test(power, a_cluster_starts_by_itself_after_each_of_1000_power_cuts_in_the_middle_of_writes, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        cut_power_again_and_again(seed, 100);
}

/* A start must not write to a block that holds a durable frame. The checker notices if one is lost. */
static void cut_power_at_each_call_of_a_start(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    sim_run_us(sim, SECOND);
    sim_kill(sim, 1);
    uint64_t before = sim_disk_calls(sim, 1);
    sim_restart(sim, 1);
    sim_run_us(sim, 5 * MS);
    sim_kill(sim, 1);
    uint64_t calls = sim_disk_calls(sim, 1) - before;
    for (uint64_t i = 0; i < 12 * calls; i++) {
        sim_restart(sim, 1);
        sim_end_at_call(sim, 1, (uint64_t)sim_draw(sim, 1, (int64_t)calls + 1), SIM_POWER_CUT);
        sim_run_us(sim, 5 * MS);
        sim_power_cut(sim, 1);
    }
    sim_disk_mend(sim, 1);
    sim_restart(sim, 1);
    cr_assert_eq(served_count(sim, "a"), 0);
    sim_free(sim);
}

/* Chance decides whether a cut garbles a block, so one seed is not enough. */
Test(power, a_power_cut_at_any_call_of_a_start_garbles_no_durable_frame, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 8; seed++)
        cut_power_at_each_call_of_a_start(seed);
}
