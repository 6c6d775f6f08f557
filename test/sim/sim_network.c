/* sim_network.c - makes the paths between machines (paths.h), and lets tests cut, narrow and heal them. */
#include <assert.h>
#include <stdlib.h>

#include "sim/paths.h"

void network_init(struct sim *sim)
{
    sim->paths = calloc(1, sizeof *sim->paths);
    assert(sim->paths != NULL);
}

/* All lives have ended, so every message on its way is freed when it arrives. */
void network_fini(struct sim *sim)
{
    while (sim->heap_count > 0) {
        struct event *event = sim->heap[1];

        event_cancel(sim, event);
        if (event->fire == delivery_fire)
            delivery_free((struct delivery *)event);
    }
    for (int i = 0; i < sim->machine_count; i++)
        for (int j = 0; j < sim->machine_count; j++)
            for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
                parcels_empty(&sim->paths->paths[i][j][channel].held);
                parcels_empty(&sim->paths->paths[i][j][channel].paced);
                hop_reset(&sim->paths->paths[i][j][channel].hop);
            }
    free(sim->paths);
}

static void path_init(struct sim *sim, struct machine *from, struct machine *to, enum channel channel)
{
    struct path *path = path_between(sim, from, to, channel);

    path->from = from;
    path->to = to;
    path->link = (struct link){.peer = from->id, .channel = channel};
    path->retry.fire = path_retry_fire;
    path->notice.fire = path_notice_fire;
    path->pump.fire = path_pump_fire;
}

static void add_way(struct sim *sim, struct machine *from, struct machine *to)
{
    struct keepalive *keepalive = &sim->paths->keepalives[from->position][to->position];

    keepalive->from = from;
    keepalive->to = to;
    keepalive->event.fire = path_keepalive_fire;
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_init(sim, from, to, (enum channel)channel);
}

void network_add_machine(struct sim *sim, struct machine *machine)
{
    for (int i = 0; i < sim->machine_count; i++) {
        add_way(sim, machine, sim->machines[i]);
        add_way(sim, sim->machines[i], machine);
    }
}

struct sim_network *sim_network(struct sim *sim)
{
    return &sim->network;
}

/* Cuts one direction for all channels, because the machines themselves do not reach each other. */
static void way_cut(struct sim *sim, const struct machine *from, const struct machine *to)
{
    int64_t dead_us = sim->now_us + KEEPALIVE_US + sim_draw(sim, 0, 1000000);

    if (from == to || path_between(sim, from, to, CHANNEL_URGENT)->cut)
        return;
    sim_trace(sim, "cut %d -> %d", from->id, to->id);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_between(sim, from, to, (enum channel)channel)->cut = true;
    event_schedule(sim, &sim->paths->keepalives[from->position][to->position].event, dead_us);
    event_schedule(sim, &sim->paths->keepalives[to->position][from->position].event, dead_us);
}

void sim_cut(struct sim *sim, raft_id from, raft_id to)
{
    way_cut(sim, sim_machine(sim, from), sim_machine(sim, to));
}

void sim_isolate(struct sim *sim, raft_id id)
{
    const struct machine *machine = sim_machine(sim, id);

    for (int i = 0; i < sim->machine_count; i++) {
        way_cut(sim, machine, sim->machines[i]);
        way_cut(sim, sim->machines[i], machine);
    }
}

void sim_narrow(struct sim *sim, raft_id from, raft_id to, enum channel channel, size_t bytes)
{
    struct path *path = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel);

    sim_trace(sim, "%d -> %d %s passes only messages below %zu bytes", from, to, CHANNEL_NAMES[channel], bytes);
    path->is_narrow = true;
    path->narrow_bytes = bytes;
}

void sim_throttle(struct sim *sim, raft_id from, raft_id to, enum channel channel, int64_t bytes_per_second)
{
    path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel)->bytes_per_second = bytes_per_second;
}

void sim_add_hop(struct sim *sim, raft_id from, raft_id to, int64_t bytes_per_second, int lost_percent)
{
    struct path *urgent = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), CHANNEL_URGENT);

    sim_trace(sim, "%d -> %d carries %" PRId64 " bytes a second, and loses %d %%", from, to, bytes_per_second,
              lost_percent);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        struct path *path = path_between(sim, urgent->from, urgent->to, (enum channel)channel);

        hop_reset(&path->hop);
        path->hop.bytes_per_second = lost_percent == 0 || path != urgent ? bytes_per_second : 0;
        path->hop.lost_percent = lost_percent;
        path->hop.free_us = lost_percent == 0 ? &urgent->hop_free_us : &path->hop_free_us;
    }
}

static void path_heal(struct sim *sim, struct path *path)
{
    bool held_up = path->cut || path->is_blocked;

    if (path->is_blocked && is_process(path->to, path->to_life))
        event_cancel(sim, &path->notice);
    path->cut = path->is_narrow = path->is_blocked = false;
    path_reset(sim, path); /* also if only the way back was cut */
    if (!held_up)
        return;
    if (path->open)
        path_release_held(sim, path);
    path_hasten_closing(sim, path);
}

void sim_heal_way(struct sim *sim, raft_id from, raft_id to)
{
    sim_trace(sim, "healed %d -> %d", from, to);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        path_heal(sim, path_between(sim, sim_machine(sim, from), sim_machine(sim, to), (enum channel)channel));
}

void sim_heal(struct sim *sim)
{
    sim_trace(sim, "healed");
    for (int i = 0; i < sim->machine_count; i++)
        for (int j = 0; j < sim->machine_count; j++)
            for (int channel = 0; channel < CHANNEL_COUNT; channel++)
                path_heal(sim, path_between(sim, sim->machines[i], sim->machines[j], (enum channel)channel));
}

void sim_break_channel(struct sim *sim, raft_id from, raft_id to, enum channel channel)
{
    path_break(sim, path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel));
}

void sim_straggle(struct sim *sim, raft_id from, raft_id to, enum channel channel, int64_t late_us)
{
    struct path *path = path_between(sim, sim_machine(sim, from), sim_machine(sim, to), channel);

    if (!path->open)
        return;
    sim_trace(sim, "connection %d -> %d breaks, and what is on its way comes %lld us late", from, to,
              (long long)late_us);
    path_delay_late(sim, path, late_us);
    path_close(sim, path, path_notice_us(sim, path, false));
    path_retry(sim, path, 0, RETRY_US_MIN);
}

void sim_break_connection(struct sim *sim, raft_id from, raft_id to)
{
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        sim_break_channel(sim, from, to, (enum channel)channel);
}
