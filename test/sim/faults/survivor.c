#include "sim/faults/survivor.h"

#include <inttypes.h>

#include "raft/members/namesakes.h"
#include "raft/members/refound.h"
#include "store/feature.h"

#define REFOUND_CALLS 80      /* roughly the number of disk calls of a recovery */
#define START_US      2000000 /* how long a node may take to start, and to load a snapshot */

static bool can_survive(const struct machine *machine)
{
    return durable_last_index(machine) > 0 && machine->ghost.hurt.degree == HURT_NOT;
}

bool survivor_exists(const struct sim *sim)
{
    for (int i = 0; i < sim->machine_count; i++)
        if (can_survive(sim->machines[i]))
            return true;
    return false;
}

static struct machine *draw_survivor(struct sim *sim)
{
    struct machine *machine;

    do
        machine = sim->machines[sim_draw(sim, 0, sim->machine_count)];
    while (!can_survive(machine));
    return machine;
}

static void refound_main(void *context)
{
    struct machine *survivor = context;
    struct count count = check_count_on_disk(survivor);
    struct refound_report report;
    struct mailraft_error err;

    counting_begin(survivor->life);
    if (!refound_from_folder(&survivor->settings, false, &report, &err))
        sim_fail("node %d cannot found a new cluster: %s", survivor->id, err.message);
    if (count.deadline_us <= durable_at(survivor, durable_last_index(survivor))->time_us)
        count.value = 0; /* the new CONFIG entry lets it expire */
    if (survivor->life->counter.value != count.value)
        sim_fail("the counter of survivor %d is %" PRId64 ", not %" PRId64, survivor->id, survivor->life->counter.value,
                 count.value);
}

static void refound(struct sim *sim, struct machine *survivor)
{
    do {
        enum sim_end how = sim_flip_coin() ? SIM_POWER_CUT : SIM_PROCESS_DEATH;

        sim_end_at_call(sim, survivor->id, (uint64_t)sim_draw(sim, 1, REFOUND_CALLS), how);
        if (sim_chance(sim, 0.3))
            sim_disk_mend(sim, survivor->id);
    } while (!sim_run_on(sim, survivor->id, refound_main, survivor));
    sim_disk_mend(sim, survivor->id);
}

/* A log with only one entry per term may be left from a failed birth. So its node must speak to any cluster. */
static bool proves_birth(const struct machine *machine)
{
    for (raft_index index = 1; index < durable_last_index(machine); index++)
        if (durable_at(machine, index)->term == durable_at(machine, index + 1)->term)
            return true;
    return false;
}

static void check_stays_apart(struct sim *sim, raft_id survivor, raft_id id)
{
    const struct server *server = sim_server(sim, id);

    if (server == NULL ||
        (id == survivor ? (server->role != LEADER && !server->namesakes.holds_back) || server->membership.excluded
                        : server->current_term >= REFOUND_TERM_GAP))
        sim_fail("node %d does not keep the old cluster and the new one of node %d apart", id, survivor);
}

static void add(struct sim *sim, struct machine *survivor, struct machine *machine, int64_t timeout_us)
{
    int64_t end_us = sim->now_us + START_US + NAMESAKES_LISTEN_US + 40 * timeout_us;

    sim_disk_empty(sim, machine->id);
    machine->settings.members = sim->machines[sim->machine_count - 1]->settings.members;
    machine->settings.birth = BIRTH_ALL;
    machine->settings.rejoin_empty = false;
    sim_restart(sim, machine->id);
    while (!ids_have(lineup_in_log(survivor, 0).voters, machine->id) ||
           machine->life->counter.hash != survivor->life->counter.hash ||
           machine->life->counter.value != survivor->life->counter.value) {
        if (sim->now_us > end_us)
            sim_fail("node %d gets no vote in the new cluster of node %d, or has another state", machine->id,
                     survivor->id);
        sim_order(sim, survivor->id, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, machine->id, 0, 0});
        sim_run_us(sim, timeout_us);
    }
}

void survivor_recover(struct sim *sim, int64_t timeout_us)
{
    struct machine *survivor = draw_survivor(sim);

    sim_trace(sim, "node %d founds a new cluster", survivor->id);
    for (int i = 0; i < sim->machine_count; i++) {
        sim_power_cut(sim, sim->machines[i]->id);
        sim->machines[i]->settings.feature_highest = FEATURE_HIGHEST;
    }
    durable_read_again(survivor);
    sim->refounded = true;
    refound(sim, survivor);
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i] == survivor || proves_birth(sim->machines[i]))
            sim_restart(sim, sim->machines[i]->id);
    sim_run_us(sim, START_US + NAMESAKES_LISTEN_US + 10 * timeout_us);
    for (int i = 0; i < sim->machine_count; i++) {
        if (sim->machines[i] != survivor && !proves_birth(sim->machines[i]))
            continue;
        check_stays_apart(sim, survivor->id, sim->machines[i]->id);
        if (sim->machines[i] != survivor)
            sim_kill(sim, sim->machines[i]->id);
    }
    if (sim_server(sim, survivor->id)->namesakes.holds_back) {
        sim_kill(sim, survivor->id);
        sim_restart(sim, survivor->id);
        sim_run_us(sim, START_US);
    }
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i] != survivor)
            add(sim, survivor, sim->machines[i], timeout_us);
}
