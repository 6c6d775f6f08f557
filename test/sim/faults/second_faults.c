#include "sim/faults/second_faults.h"

#define REPLAY_TIMEOUTS 12
#define OUTAGE_TIMEOUTS 20
#define OUTAGE_US_MIN   1000000

static bool has_three_voters(struct sim *sim)
{
    return ids_count(sim->lineup.voters) >= 3 && sim_leader(sim) != NO_ONE;
}

/* The kill tells the clients. Later checks expect that none has a dead connection. */
static void cut_power(struct sim *sim, raft_id id)
{
    sim_kill(sim, id);
    sim_power_cut(sim, id);
}

/* Takes a node out of the cluster, in one of four ways. */
static void hit(struct sim *sim, raft_id id)
{
    static void (*const WAYS[])(struct sim *, raft_id) = {sim_kill, cut_power, sim_isolate, sim_pause};

    WAYS[sim_draw(sim, 0, LENGTH(WAYS))](sim, id);
}

static void mend_all(struct swarm *swarm)
{
    sim_heal(swarm->sim);
    for (int i = 0; i < swarm->count; i++)
        faults_mend(swarm->faults, swarm->sim->machines[i]);
}

struct election {
    raft_term old_term;
    struct machine *winner;
};

static bool has_winner(struct sim *sim, void *context)
{
    struct election *election = context;

    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i]->ghost.leads && sim->machines[i]->ghost.term > election->old_term)
            election->winner = sim->machines[i];
    return election->winner != NULL;
}

/* Runs until the moment when a node wins a later term. Returns NULL if none does. */
static struct machine *await_winner(struct swarm *swarm, raft_term old_term)
{
    struct election election = {old_term, NULL};

    sim_run_until(swarm->sim, 20 * swarm->timeout_us, has_winner, &election);
    return election.winner;
}

static struct machine *replace_leader(struct swarm *swarm)
{
    const struct machine *leader = sim_machine(swarm->sim, sim_leader(swarm->sim));
    raft_term term = leader->ghost.term;

    hit(swarm->sim, leader->id);
    return await_winner(swarm, term);
}

static raft_term committed_term(const struct sim *sim)
{
    return check_chosen(sim, sim->chosen_count)->entry->term;
}

/* ---- Before the first commit ---- */

void second_faults_hit_successor(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (!has_three_voters(sim))
        return;
    const struct machine *successor = replace_leader(swarm);

    sim_run_us(sim, sim_draw(sim, 0, 2 * swarm->delay_mended_us));
    mend_all(swarm);
    if (successor == NULL)
        return;
    sim_trace(sim, "a second fault hits the new leader %d", successor->id);
    sim->tally.situations[SITUATION_FIRST_COMMIT] = committed_term(sim) < successor->ghost.term;
    hit(sim, successor->id);
    sim_run_us(sim, swarm_draw_times(swarm, 0, 5));
    mend_all(swarm);
}

/* ---- During a replay ---- */

static bool is_replaying(struct sim *sim, void *machine)
{
    const struct server *server = sim_server(sim, ((const struct machine *)machine)->id);

    return server != NULL && !server_loads(server) && server->applied_index < server->commit_index;
}

/* Elections take longer than a node stands back if messages are very slow, or if the timeouts hardly differ. */
static bool are_elections_fast(const struct swarm *swarm)
{
    return 20 * swarm->delay_mended_us < swarm->timeout_us - swarm->sim->machines[0]->settings.election_timeout_min_us;
}

/* A node that has just started knows of no rival until the others have connected to it. */
static bool hears_other_voters(struct sim *sim, raft_id id)
{
    const struct server *server = sim_server(sim, id);

    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && ids_have(sim->lineup.voters, server->peers[i].id) &&
            !server->peers[i].connected[CHANNEL_URGENT])
            return false;
    return true;
}

void second_faults_hit_replay(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    struct machine *late = sim->machines[sim_draw(sim, 0, swarm->count)];

    if (!has_three_voters(sim) || late->id == sim_leader(sim) || !ids_have(sim->lineup.voters, late->id))
        return;
    bool can_pass_entries = sim_server(sim, late->id)->format >= FORMAT_HEALING;

    sim_kill(sim, late->id);
    sim_restart(sim, late->id);
    late->life->replay_end_us = sim->now_us + REPLAY_TIMEOUTS * swarm->timeout_us;
    sim_run_until(sim, 4 * swarm->timeout_us, is_replaying, late);
    sim_run_us(sim, swarm_draw_times(swarm, 0, 1));
    if (is_replaying(sim, late) && sim_leader(sim) != NO_ONE) {
        bool must_stand_back = can_pass_entries && are_elections_fast(swarm) && hears_other_voters(sim, late->id);

        sim_trace(sim, "a second fault hits the leader while node %d applies its log", late->id);
        sim->tally.situations[SITUATION_REPLAY] = true;
        if (replace_leader(swarm) == late && is_replaying(sim, late) && must_stand_back)
            sim_fail("node %d has won while it still applies its log, beside a node that is ready", late->id);
    }
    mend_all(swarm);
    if (late->life->replay_end_us > sim->now_us)
        sim_run_us(sim, late->life->replay_end_us - sim->now_us);
}

/* ---- After an outage was counted ---- */

static bool has_no_entries(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    return parcel->channel != CHANNEL_BULK;
}

static void cut_all_power(struct sim *sim)
{
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i]->life != NULL)
            cut_power(sim, sim->machines[i]->id);
}

static void count_downtime(struct sim *sim, bool counts)
{
    for (int i = 0; i < sim->machine_count; i++) {
        struct server *server = sim_server(sim, sim->machines[i]->id);

        sim->machines[i]->settings.counts_downtime = counts;
        if (server != NULL)
            server->settings.counts_downtime = counts;
    }
}

/* Returns the leader whose log alone has the outage, or NULL. All nodes are down afterwards. */
static struct machine *count_in_vain(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    cut_all_power(sim);
    sim_run_us(sim, OUTAGE_US_MIN + OUTAGE_TIMEOUTS * swarm->timeout_us);
    sim->lets_pass = has_no_entries;
    mend_all(swarm);
    struct machine *winner = await_winner(swarm, committed_term(sim));

    sim_run_us(sim, swarm_draw_times(swarm, 0, 0.5));
    cut_all_power(sim);
    sim->lets_pass = NULL;
    return winner;
}

void second_faults_repeat_outage(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (!has_three_voters(sim) || !sim->machines[0]->settings.counts_downtime)
        return;
    const struct machine *first = count_in_vain(swarm);

    if (first == NULL) {
        mend_all(swarm);
        return;
    }
    sim_trace(sim, "the others go on without the outage that node %d has counted", first->id);
    sim->tally.situations[SITUATION_COUNTED_OUTAGE] =
        durable_at(first, durable_last_index(first))->time_us >
        check_chosen(sim, sim->chosen_count)->entry->time_us + OUTAGE_US_MIN;
    count_downtime(sim, false);
    mend_all(swarm);
    sim_kill(sim, first->id);
    sim_run_until_leader(sim, 20 * swarm->timeout_us);
    count_downtime(sim, true);
    sim_restart(sim, first->id);
    sim_run_us(sim, swarm_draw_times(swarm, 0, 4));
    if (sim_flip_coin() && sim_leader(sim) != NO_ONE && !swarm->has.library && !swarm->has.serves)
        sim_order(sim, sim_leader(sim), &(struct admin){ADMIN_TRANSFER, ADMIN_CHECKED, first->id, 0, 0});
    else if (sim_leader(sim) != NO_ONE)
        replace_leader(swarm);
    mend_all(swarm);
}
