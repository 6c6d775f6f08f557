/* Scenarios about damage that only the scrub finds, because nobody else reads those bytes. */
#include "raft/standby.h"
#include "scenarios/hands.h"

#include "sim/faults/rot.h"

static void scrub_often(struct node_settings *settings)
{
    settings->scrub_interval_us = SECOND;
}

static struct sim *open_with_entries(void)
{
    struct sim *sim = hands_open_with(1, 3, scrub_often);
    for (int i = 0; i < 40; i++)
        hands_write(sim, sim_leader(sim), "add 1");
    sim_run_us(sim, 2 * (int64_t)STANDBY_PATIENCE_US); /* until all disks have the entries */
    return sim;
}

static void rot_run(struct sim *sim, raft_id id, raft_index index)
{
    char path[DISK_PATH_MAX];
    const struct run *run = catalog_find(&sim_server(sim, id)->raft_log.catalog, index);
    rot_at(sim_machine(sim, id), segment_path(SIM_DATA_DIR, run->file, path), run->offset, ROT_ZEROS);
}

static bool have_all_healed(struct sim *sim, void *context)
{
    (void)context;
    for (raft_id id = 1; id <= 3; id++)
        if (!sim_log_has(sim, id, "Healed the damage"))
            return false;
    return true;
}

/* Without the scrub, the next start would find that no log has this entry any more. */
Test(scrub, saves_an_entry_that_goes_bad_on_all_disks_while_the_nodes_run)
{
    struct sim *sim = open_with_entries();
    raft_id leader = sim_leader(sim);
    raft_term term = hands_term(sim, leader);
    for (raft_id id = 1; id <= 3; id++)
        rot_run(sim, id, 20);
    cr_assert(sim_run_until(sim, 3 * SECOND, have_all_healed, NULL));
    cr_assert_eq(hands_term(sim, leader), term, "no election was needed");
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    cr_assert(hands_run_until_all_follow(sim, 3 * SECOND));
    hands_write(sim, sim_leader(sim), "add 1");
    cr_assert_eq(sim_counter(sim, sim_leader(sim))->value, 41);
    hands_close(sim);
}

static bool has_given_up(struct sim *sim, void *context)
{
    return sim_log_has(sim, *(raft_id *)context, "Gave up a snapshot");
}

static bool has_healed(struct sim *sim, void *context)
{
    return sim_log_has(sim, *(raft_id *)context, "Healed the damage");
}

Test(scrub, heals_soon_after_a_full_disk_has_room_again)
{
    struct sim *sim = open_with_entries();
    raft_id id = hands_next(sim_leader(sim), 1, 3);
    sim_disk_fill(sim, id, true);
    rot_run(sim, id, 20);
    cr_assert(sim_run_until(sim, 3 * SECOND, has_given_up, &id));
    sim_disk_fill(sim, id, false);
    cr_assert(sim_run_until(sim, 2 * SECOND, has_healed, &id));
    hands_close(sim);
}
