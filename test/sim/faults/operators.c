#include "sim/faults/operators.h"

#include <assert.h>
#include <stdlib.h>

#define OPERATOR_COUNT 2
#define PATIENCE       3 /* timeouts after which an operator gives up an order that has not begun */

struct desk { /* the state of one operator */
    struct event event;
    struct admin order;      /* verb 0: none */
    struct machine *machine; /* that got the order ... */
    uint64_t life;           /* ... in this life */
    raft_index commit_index; /* of that node at that time */
    int64_t give_up_us;
    uint64_t awaited; /* number of the request that has no answer yet; 0: none */
};

struct operators {
    struct desk desks[OPERATOR_COUNT];
    int64_t timeout_us;
    int64_t pause_us; /* longest time between two orders */
    bool ended;
};

/* ---- Orders ---- */

static raft_id draw_id(struct sim *sim, id_set likely)
{
    raft_id id;

    do
        id = (raft_id)sim_draw(sim, 1, sim->machine_count + 2);
    while (!ids_have(likely, id) && !sim_chance(sim, 0.03));
    return id;
}

/* In half of the cases, chooses a leader. */
static raft_id draw_member(struct sim *sim)
{
    id_set leaders = 0;

    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i]->ghost.leads)
            leaders |= ids_of(sim->machines[i]->id);
    return draw_id(sim, leaders != 0 && sim_flip_coin() ? leaders : sim->lineup.members);
}

static struct admin draw_order(struct sim *sim)
{
    raft_id id = draw_id(sim, ~sim->lineup.voters), member = draw_member(sim);
    const struct admin orders[] = {
        {ADMIN_CHANGE, ADMIN_NEW, id, 0, 0},      {ADMIN_CHANGE, ADMIN_NEW, id, 0, 0},
        {ADMIN_CHANGE, ADMIN_NEW, id, 0, 0},      {ADMIN_CHANGE, ADMIN_NEW, 0, member, 0},
        {ADMIN_CHANGE, ADMIN_NEW, 0, member, 0},  {ADMIN_CHANGE, ADMIN_NEW, id, member, 0},
        {ADMIN_CHANGE, ADMIN_NEW, id, member, 0}, {ADMIN_ADD_LEARNER, ADMIN_NEW, id, 0, 0},
        {ADMIN_CANCEL, ADMIN_NEW, 0, 0, 0},       {ADMIN_TRANSFER, ADMIN_NEW, sim_flip_coin() ? member : 0, 0, 0},
        {ADMIN_MEMBERS, ADMIN_NEW, 0, 0, 0},
    };

    return orders[sim_draw(sim, 0, sizeof orders / sizeof *orders)];
}

static void begin_order(struct sim *sim, struct desk *desk)
{
    desk->machine = sim_find_machine(sim, draw_member(sim));
    if (desk->machine == NULL || desk->machine->life == NULL)
        return;
    desk->order = draw_order(sim);
    desk->life = desk->machine->life->number;
    desk->commit_index = desk->machine->ghost.commit_index;
    desk->give_up_us = sim->now_us + PATIENCE * sim->operators->timeout_us;
}

static void end_order(struct sim *sim, struct desk *desk)
{
    desk->order.verb = 0;
    desk->awaited = 0;
    event_schedule(sim, &desk->event, sim->now_us + sim_draw(sim, 1, sim->operators->pause_us));
}

static void desk_fire(struct event *event)
{
    struct desk *desk = (struct desk *)event;
    struct sim *sim = the_sim;

    if (desk->order.verb == 0 && sim->operators->ended)
        return;
    if (desk->order.verb == 0)
        begin_order(sim, desk);
    if (desk->order.verb == 0 || sim_server(sim, desk->machine->id) == NULL ||
        desk->machine->life->number != desk->life || sim->now_us > desk->give_up_us) {
        end_order(sim, desk);
        return;
    }
    if (desk->awaited == 0)
        desk->awaited = sim_order(sim, desk->machine->id, &desk->order);
    event_schedule(sim, event, sim->now_us + sim_draw(sim, 1, sim->operators->timeout_us / 5));
}

/* ---- Answers ---- */

static bool is_done(const struct admin *order, const struct lineup *lineup)
{
    switch (order->verb) {
    case ADMIN_CHANGE:
        return (order->id == 0 || ids_have(lineup->voters, order->id)) && !ids_have(lineup->members, order->leaving_id);
    case ADMIN_ADD_LEARNER:
        return ids_have(lineup->members, order->id);
    case ADMIN_CANCEL:
        return !ids_have(lineup->voters, order->id) &&
               (lineup->joining_id != order->id || lineup->leaving_id != order->leaving_id);
    default:
        return true;
    }
}

/* The other operator may have undone the change already. So each CONFIG entry since the order counts. */
static void check_done(const struct sim *sim, const struct desk *desk)
{
    struct lineup lineup = sim->lineup;

    while (!is_done(&desk->order, &lineup)) {
        if (lineup.index <= desk->commit_index || lineup.index == 1)
            sim_fail("node %d says that a change of the members is done, but it is not committed", desk->machine->id);
        lineup = lineup_at(check_chosen(sim, lineup.index - 1)->entry);
    }
}

static void take_answer(struct sim *sim, struct desk *desk, const struct mailraft_buffer *answer)
{
    if (!admin_read(answer->bytes, answer->size, &desk->order))
        sim_fail("the answer of node %d to an operator is not valid", desk->machine->id);
    sim_trace(sim, "order at %d has stage %d %.*s", desk->machine->id, desk->order.stage,
              (int)(answer->size - ADMIN_BYTES), (const char *)answer->bytes + ADMIN_BYTES);
    if (desk->order.stage == ADMIN_BEGUN)
        desk->give_up_us = sim->now_us + PATIENCE * sim->operators->timeout_us;
    if (desk->order.stage == ADMIN_DONE)
        check_done(sim, desk);
    if (desk->order.stage >= ADMIN_DONE)
        end_order(sim, desk);
}

void operators_answered(struct sim *sim, const struct letter *reply)
{
    for (int i = 0; i < OPERATOR_COUNT; i++) {
        struct desk *desk = &sim->operators->desks[i];

        if (desk->awaited != reply->number)
            continue;
        desk->awaited = 0;
        if (reply->reply.outcome == OUTCOME_ADMIN)
            take_answer(sim, desk, &reply->reply.bytes);
    }
}

/* ---- Begin and end ---- */

void operators_begin(struct sim *sim, int64_t timeout_us)
{
    sim->operators = calloc(1, sizeof *sim->operators);
    assert(sim->operators != NULL);
    sim->operators->timeout_us = timeout_us;
    sim->operators->pause_us = sim_draw(sim, timeout_us / 10, 3 * timeout_us);
    for (int i = 0; i < OPERATOR_COUNT; i++) {
        sim->operators->desks[i].event.fire = desk_fire;
        end_order(sim, &sim->operators->desks[i]);
    }
}

void operators_end(struct sim *sim)
{
    sim->operators->ended = true;
}

bool operators_are_idle(const struct sim *sim)
{
    for (int i = 0; i < OPERATOR_COUNT; i++)
        if (sim->operators->desks[i].order.verb != 0)
            return false;
    return true;
}
