#include "sim/faults/lost_folder.h"

#include <stdlib.h>

#include "sim/faults/damage.h"
#include "sim/platter.h"
#include "sim/world.h"

/* A data folder that is not mounted, and the checker's record of it. */
struct unmounted {
    struct disk disk;
    struct ballot ballot;
    struct durable_log log;
};

static void swap_folders(struct sim *sim, struct machine *machine, struct unmounted *other)
{
    if (machine->life != NULL)
        sim_kill(sim, machine->id);
    const struct unmounted former = {machine->disk, machine->ghost.durable, machine->ghost.log};

    machine->disk.inodes = other->disk.inodes;
    machine->disk.names = other->disk.names;
    machine->disk.has_rotted |= other->disk.has_rotted;
    machine->ghost.durable = other->ballot;
    machine->ghost.log = other->log;
    machine->ghost.emptied_us = sim->now_us;
    *other = former;
}

static bool all_count(struct sim *sim, void *context)
{
    (void)context;
    return damage_count_strangers(sim) == 0;
}

static bool has_ended(struct sim *sim, void *context)
{
    const struct machine *machine = context;

    (void)sim;
    return machine->life == NULL;
}

/* Entries and snapshots reach the node, but its refusal does not. */
static void run_without_urgent_mail(struct sim *sim, struct machine *machine, int64_t us)
{
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i] != machine)
            sim_narrow(sim, sim->machines[i]->id, machine->id, CHANNEL_URGENT, 0);
    sim_restart(sim, machine->id);
    if (!sim_run_until(sim, us, has_ended, machine))
        sim_kill(sim, machine->id);
    sim_heal(sim);
}

void lost_folder_check(struct sim *sim, raft_id id, int64_t within_us)
{
    struct machine *machine = sim_machine(sim, id);
    struct unmounted other = {.disk.names = NULL};

    swap_folders(sim, machine, &other);
    sim_disk_empty(sim, id);
    sim_restart(sim, id);
    if (!sim_run_until(sim, within_us, all_count, NULL))
        sim_fail("without a fault, node %d does not come back by itself with an empty folder", id);
    struct data_id present = sim->lineup.data_ids[id];

    sim_trace(sim, "the retired folder of %d is back", id);
    swap_folders(sim, machine, &other);
    machine->has_retired_folder = true;
    run_without_urgent_mail(sim, machine, within_us / 10);
    sim_restart(sim, id);
    bool is_refused = sim_run_until(sim, within_us, has_ended, machine);

    sim_run_us(sim, within_us / 10);
    if (!data_id_equal(&present, &sim->lineup.data_ids[id]))
        sim_fail("the retired folder of node %d has displaced the present one", id);
    if (!is_refused)
        sim_fail("node %d goes on running with its retired folder", id);
    swap_folders(sim, machine, &other);
    machine->has_retired_folder = false;
    sim_restart(sim, id);
    disk_fini(&other.disk);
    free(other.log.list);
    free(other.log.frames);
}
