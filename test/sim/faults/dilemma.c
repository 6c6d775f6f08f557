#include "sim/faults/dilemma.h"

#include "sim/faults/rot.h"

#define END_US 5000000 /* how long a node may take to stop */

struct dilemma {
    struct sim *sim;
    int64_t timeout_us;
    id_set behind, holders; /* the voters that miss the new entries, and the others */
    struct machine *victim; /* one of the holders */
};

static struct machine *draw_one_of(struct sim *sim, id_set ids)
{
    struct machine *machine;

    do
        machine = sim->machines[sim_draw(sim, 0, sim->machine_count)];
    while (!ids_have(ids, machine->id));
    return machine;
}

static void draw_parts(struct dilemma *dilemma)
{
    struct sim *sim = dilemma->sim;
    id_set voters = sim->lineup.voters;

    while (ids_count(dilemma->behind) < (ids_count(voters) - 1) / 2)
        dilemma->behind |= ids_of(draw_one_of(sim, voters & ~ids_of(sim_leader(sim)))->id);
    dilemma->holders = voters & ~dilemma->behind;
    dilemma->victim = draw_one_of(sim, dilemma->holders);
}

static void do_to_each(struct sim *sim, id_set ids, void (*deed)(struct sim *sim, raft_id id))
{
    for (int i = 0; i < sim->machine_count; i++)
        if (ids_have(ids, sim->machines[i]->id))
            deed(sim, sim->machines[i]->id);
}

static bool have_ended(struct sim *sim, void *ids)
{
    for (int i = 0; i < sim->machine_count; i++)
        if (ids_have(*(id_set *)ids, sim->machines[i]->id) && sim->machines[i]->life != NULL)
            return false;
    return true;
}

/* Ends nodes in one of three ways. Returns whether they have stopped cleanly. */
static bool end_nodes(struct dilemma *dilemma, id_set ids)
{
    struct sim *sim = dilemma->sim;

    if (sim_flip_coin()) {
        do_to_each(sim, ids, sim_flip_coin() ? sim_kill : sim_power_cut);
        return false;
    }
    do_to_each(sim, ids, sim_stop);
    if (!sim_run_until(sim, END_US + 20 * dilemma->timeout_us, have_ended, &ids))
        sim_fail("without a fault, nodes that were told to stop still run");
    return true;
}

static bool has_committed(struct sim *sim, void *index)
{
    return sim->chosen_count >= *(raft_index *)index;
}

/* A node that knew the format when it stopped cleanly must have a mark, so its disk is not asked for that. */
static void end_and_damage(struct dilemma *dilemma, raft_index shared_index)
{
    struct sim *sim = dilemma->sim;
    const struct server *server = sim_server(sim, dilemma->victim->id);
    bool knows_marks = server != NULL && server->format >= FORMAT_MARKS;
    bool must_have_mark = end_nodes(dilemma, dilemma->holders) && knows_marks;

    if (!rot_may_hit(sim, dilemma->victim))
        return;
    sim->tally.dilemmas++;
    if (sim_flip_coin()) /* the others can fill this hole, and the frames that do so hide the later damage */
        rot_entries(sim, dilemma->victim, shared_index > 3 ? shared_index - 3 : 1, shared_index);
    if (sim_flip_coin() && (must_have_mark || rot_finds_end_marked(dilemma->victim)))
        rot_end(sim, dilemma->victim);
    else
        rot_entries(sim, dilemma->victim, shared_index + 1, durable_last_index(dilemma->victim));
}

static void let_them_elect(struct dilemma *dilemma)
{
    struct sim *sim = dilemma->sim;
    id_set victim = ids_of(dilemma->victim->id);

    do_to_each(sim, dilemma->behind | victim, sim_restart);
    sim_run_us(sim, sim_draw(sim, 1000, 4 * dilemma->timeout_us));
    if (sim_flip_coin() && sim_server(sim, dilemma->victim->id) != NULL) {
        end_nodes(dilemma, victim);
        sim_restart(sim, dilemma->victim->id);
    }
    sim_run_us(sim, 3 * dilemma->timeout_us);
    do_to_each(sim, dilemma->holders & ~victim, sim_restart);
}

void dilemma_pose(struct sim *sim, int64_t timeout_us)
{
    struct dilemma dilemma = {.sim = sim, .timeout_us = timeout_us};

    if (sim_chance(sim, 0.2) || ids_count(sim->lineup.voters) < 3 || !sim_run_until_leader(sim, 20 * timeout_us))
        return;
    draw_parts(&dilemma);
    if (!rot_may_hit(sim, dilemma.victim))
        return;
    sim_trace(sim, "an election will depend on node %d", dilemma.victim->id);
    raft_index shared_index = sim->chosen_count, wanted_index = shared_index + (raft_index)sim_draw(sim, 2, 6);

    do_to_each(sim, dilemma.behind, sim_kill);
    sim_run_until(sim, 10 * timeout_us, has_committed, &wanted_index);
    end_and_damage(&dilemma, shared_index);
    let_them_elect(&dilemma);
    rot_check_healing(sim, SCRIBE_RETRY_US + 60 * timeout_us);
}
