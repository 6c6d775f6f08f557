#include "sim/faults/deposal.h"

#include "sim/checks/twin.h"

#define PROPOSALS_MAX 60
#define WRITES_MAX    8 /* together they may be larger than the cache of a log */

struct deposal {
    struct swarm *swarm;
    struct machine *leader;
    raft_term term;
    uint64_t life_number;
    struct ballast ballast;
    id_set side;      /* the leader, and the nodes that are cut off with it */
    raft_id follower; /* one of them, which must give up entries; 0: none */
};

static raft_term committed_term(const struct sim *sim)
{
    return sim->chosen_count > 0 ? check_chosen(sim, sim->chosen_count)->entry->term : 0;
}

static bool is_established(struct sim *sim, void *context)
{
    (void)context;
    raft_id leader = sim_leader(sim);

    return leader != NO_ONE && sim_machine(sim, leader)->ghost.term == committed_term(sim);
}

static bool is_replaced(struct sim *sim, void *deposal)
{
    return committed_term(sim) > ((const struct deposal *)deposal)->term;
}

/* Returns the server of the deposed leader, or NULL if its process has ended. */
static const struct server *server_of(const struct deposal *deposal)
{
    const struct life *life = deposal->leader->life;

    return life != NULL && life->number == deposal->life_number ? sim_server(the_sim, deposal->leader->id) : NULL;
}

static bool has_given_up(struct sim *sim, void *context)
{
    (void)sim;
    const struct deposal *deposal = context;
    const struct server *server = server_of(deposal);

    return server != NULL && raft_log_last_term(&server->raft_log) > deposal->term;
}

/* ---- What the leader gets ---- */

static void load(struct deposal *deposal)
{
    struct swarm *swarm = deposal->swarm;
    struct sim *sim = swarm->sim;
    raft_id id = deposal->leader->id;

    if (swarm->users == NULL) {
        swarm_propose(swarm, id, sim_draw(sim, 0, PROPOSALS_MAX));
        return;
    }
    for (int64_t count = sim_draw(sim, 0, WRITES_MAX); count > 0; count--) {
        int bytes = (int)sim_draw(sim, 100, BALLAST_BYTES_MAX);

        ballast_write(&deposal->ballast, id, bytes, sim_chance(sim, 0.25));
        users_call(swarm->users);
    }
    if (swarm->rovers != NULL)
        rovers_write_at(swarm->rovers, id);
}

static void order_change(const struct deposal *deposal)
{
    struct sim *sim = the_sim;
    raft_id id = sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;
    const struct admin removal = {ADMIN_CHANGE, ADMIN_NEW, 0, id, 0}, addition = {ADMIN_CHANGE, ADMIN_NEW, id, 0, 0};

    if (server_of(deposal) != NULL)
        sim_order(sim, deposal->leader->id, ids_have(sim->lineup.members, id) ? &removal : &addition);
}

/* ---- The cut ---- */

/* Returns the leader, and some nodes without which the others are still a majority. */
static id_set draw_side(struct sim *sim, raft_id leader)
{
    id_set side = ids_of(leader), voters = sim->lineup.voters;

    for (int i = 0; i < sim->machine_count; i++) {
        id_set larger = side | ids_of(sim->machines[i]->id);

        if (sim_flip_coin() && ids_are_majority(voters & ~larger, voters))
            side = larger;
    }
    return side;
}

/* A leader that still hears the others learns of its successor at once. If its connections are reset, too, the others
 * need no timeout. In both cases it may still lead when it has to give up its entries. */
static void cut(struct sim *sim, id_set side)
{
    bool still_hears = sim_chance(sim, 0.3), resets = sim_flip_coin();

    for (int i = 0; i < sim->machine_count; i++)
        for (int j = 0; j < sim->machine_count; j++) {
            raft_id inside = sim->machines[i]->id, outside = sim->machines[j]->id;

            if (!ids_have(side, inside) || ids_have(side, outside))
                continue;
            if (resets)
                sim_break_connection(sim, inside, outside);
            sim_cut(sim, inside, outside);
            if (!still_hears)
                sim_cut(sim, outside, inside);
        }
}

static void strand(struct deposal *deposal)
{
    struct swarm *swarm = deposal->swarm;
    struct sim *sim = swarm->sim;

    if (sim_flip_coin()) { /* so that the cut comes between the parts of a trial */
        load(deposal);
        sim_run_us(sim, sim_draw(sim, 0, 10 * swarm->delay_mended_us));
    }
    sim_trace(sim, "node %d is to be deposed", deposal->leader->id);
    deposal->side = draw_side(sim, deposal->leader->id);
    cut(sim, deposal->side);
    if (sim_chance(sim, 0.3))
        sim_disk_delay(sim, deposal->leader->id, swarm_draw_times(swarm, 0, 2));
    load(deposal);
    sim_run_us(sim, swarm_draw_times(swarm, 0, 0.1));
    if (sim->operators != NULL)
        order_change(deposal);
    load(deposal);
}

/* ---- The leader's side ---- */

static bool has_applied_successor(struct sim *sim, void *deposal)
{
    return twin_index(sim->twin) > 0 &&
           check_chosen(sim, twin_index(sim->twin))->entry->term > ((const struct deposal *)deposal)->term;
}

/* Returns a voter that is cut off with the leader, or NULL. */
static struct machine *find_follower(const struct deposal *deposal)
{
    for (int i = 0; i < the_sim->machine_count; i++)
        if (the_sim->machines[i] != deposal->leader &&
            ids_have(deposal->side & the_sim->lineup.voters, the_sim->machines[i]->id))
            return the_sim->machines[i];
    return NULL;
}

/* Any answer would be stale, because the successor has committed an entry. */
static void read_at(struct deposal *deposal, raft_id follower)
{
    struct swarm *swarm = deposal->swarm;
    struct sim *sim = swarm->sim;

    if (swarm->users == NULL)
        sim_ask_barrier(sim, follower);
    else if (swarm->rovers != NULL && sim_run_until(sim, swarm->timeout_us, has_applied_successor, deposal))
        rovers_read_at(swarm->rovers, follower);
    else
        return;
    sim->tally.situations[SITUATION_CUT_OFF_READ] |= deposal->leader->ghost.leads;
    sim_run_us(sim, 4 * swarm->delay_mended_us);
}

static bool has_lost_entries(const struct machine *follower)
{
    const struct known *last = durable_at(follower, durable_last_index(follower));

    return last != NULL && (last->index > the_sim->chosen_count || check_chosen(the_sim, last->index)->entry != last);
}

static bool has_follower_given_up(struct sim *sim, void *context)
{
    const struct deposal *deposal = context;
    const struct server *server = sim_server(sim, deposal->follower);

    return server != NULL && raft_log_last_term(&server->raft_log) > deposal->term;
}

static bool leads_again(struct sim *sim, void *context)
{
    const struct deposal *deposal = context;

    return server_of(deposal) != NULL && sim_leader(sim) == deposal->leader->id;
}

/* The leader must have forgotten what its follower had acknowledged in the earlier term. That follower is
 * kept behind, while the log grows past those indexes. */
static void reinstate(struct deposal *deposal)
{
    struct sim *sim = the_sim;
    const struct admin transfer = {ADMIN_TRANSFER, ADMIN_CHECKED, deposal->leader->id, 0, 0};

    if (!sim_run_until(sim, deposal->swarm->timeout_us, has_follower_given_up, deposal))
        return;
    sim_isolate(sim, deposal->follower);
    for (int i = 0; i < 3; i++) {
        load(deposal);
        sim_run_us(sim, deposal->swarm->timeout_us / 3);
    }
    if (sim_leader(sim) != NO_ONE && sim_may_propose(sim, sim_leader(sim)))
        sim_order(sim, sim_leader(sim), &transfer);
    sim->tally.situations[SITUATION_LEADS_TWICE] |=
        sim_run_until(sim, deposal->swarm->timeout_us, leads_again, deposal);
    sim_heal(sim);
}

void deposal_run(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (!sim_run_until(sim, 10 * swarm->timeout_us, is_established, NULL) || ids_count(sim->lineup.voters) < 3)
        return;
    struct machine *leader = sim_machine(sim, sim_leader(sim));
    struct deposal deposal = {swarm, leader, leader->ghost.term, .life_number = leader->life->number};

    strand(&deposal);
    const struct machine *follower =
        sim_run_until(sim, 5 * swarm->timeout_us, is_replaced, &deposal) ? find_follower(&deposal) : NULL;

    deposal.follower = follower != NULL && has_lost_entries(follower) ? follower->id : 0;
    if (follower != NULL)
        read_at(&deposal, follower->id);
    sim_heal(sim);
    if (sim_run_until(sim, 3 * swarm->timeout_us, has_given_up, &deposal))
        sim_trace(sim, "node %d has taken the log of its successor", leader->id);
    if (deposal.follower != 0)
        reinstate(&deposal);
    sim_run_us(sim, swarm_draw_times(swarm, 0, 1));
    ballast_hang_up(&deposal.ballast);
}
