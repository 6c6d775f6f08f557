#include "sim/faults/ambush.h"

#include <assert.h>
#include <stdlib.h>

#include "sim/clients/ballast.h"
#include "sim/faults/shortage.h"

#define BREAK_SHARE  0.25 /* of the calls are followed by an attempt to break a clients connection */
#define BREAK_US_MAX 1500 /* it comes within this time plus that of two messages, so that it also hits trials */

#define LAG_SHARE        0.3 /* of the calls are followed by an attempt to begin a lag */
#define LAGS_MAX         3   /* in a run, because the ballast slows the simulator down */
#define LAG_TIMEOUTS_MAX 6
#define LAG_TICKS        16 /* in a timeout; each may send ballast */
#define BALLAST_COUNT    6  /* requests at once, which leave room for those of other clients */

struct lag {
    struct event tick;
    raft_id node;              /* NO_ONE: there is no lag */
    raft_index restored_index; /* of the node's life, when the lag began */
    int64_t end_us;
    int count; /* of lags so far */
    struct ballast ballast;
};

struct ambush {
    struct event strike; /* fires to break a clients connection */
    struct lag lag;
    struct sim *sim;
    const struct faults *faults;
    struct workers *workers;
    int64_t timeout_us;
};

static const struct lag *the_lag; /* for lets_pass(), which has no context */

/* ---- Requests ---- */

static void break_way(struct ambush *ambush, raft_id from, raft_id to)
{
    struct sim *sim = ambush->sim;

    if (faults_include(ambush->faults, BREAK) && (!faults_include(ambush->faults, STRAGGLE) || sim_flip_coin()))
        sim_break_channel(sim, from, to, CHANNEL_CLIENTS);
    else
        sim_straggle(sim, from, to, CHANNEL_CLIENTS, sim_draw(sim, 0, ambush->timeout_us / 4));
}

static void strike_fire(struct event *event)
{
    struct ambush *ambush = (struct ambush *)event;
    struct sim *sim = ambush->sim;

    for (int i = 0; i < sim->machine_count; i++) {
        raft_id id = sim->machines[i]->id;
        const struct server *server = sim_server(sim, id);

        if (server == NULL || server->role != FOLLOWER || !server->routing.route.open || server->forwarding.bytes == 0)
            continue;
        int64_t ways = sim_draw(sim, 1, 4);

        sim_trace(sim, "an ambush hits the requests that node %d has forwarded", id);
        if ((ways & 1) != 0)
            break_way(ambush, id, server->routing.route.leader_id);
        if ((ways & 2) != 0)
            break_way(ambush, server->routing.route.leader_id, id);
    }
}

/* ---- Lag ---- */

static bool lets_pass(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    return parcel->to != the_lag->node || parcel->channel != CHANNEL_BULK;
}

/* The connections break, because entries are lost only together with their connection. */
static void end_lag(struct lag *lag)
{
    struct sim *sim = the_sim;

    sim_trace(sim, "entries reach node %d again", lag->node);
    for (int i = 0; i < sim->machine_count; i++)
        sim_break_channel(sim, sim->machines[i]->id, lag->node, CHANNEL_BULK);
    ballast_hang_up(&lag->ballast);
    event_cancel(sim, &lag->tick);
    sim->lets_pass = NULL;
    lag->node = NO_ONE;
}

static void tick_fire(struct event *event)
{
    struct ambush *ambush = (struct ambush *)((char *)event - offsetof(struct ambush, lag)); // NOLINT
    struct lag *lag = &ambush->lag;
    struct sim *sim = ambush->sim;
    const struct machine *machine = sim_machine(sim, lag->node);
    raft_id leader = sim_leader(sim);

    if (machine->life == NULL || machine->life->restored_index != lag->restored_index || leader == lag->node ||
        sim->now_us >= lag->end_us) {
        end_lag(lag);
        return;
    }
    if (leader != NO_ONE && raft_log_base_index(&sim_server(sim, leader)->raft_log) <= machine->ghost.log.last_index)
        while (lag->ballast.awaited < BALLAST_COUNT)
            ballast_write(&lag->ballast, leader, BALLAST_BYTES_MAX, false);
    event_schedule(sim, event, sim->now_us + ambush->timeout_us / LAG_TICKS);
}

void ambush_begin_lag(struct ambush *ambush)
{
    struct lag *lag = &ambush->lag;
    struct sim *sim = ambush->sim;
    raft_id leader = sim_leader(sim);
    raft_id node = ambush->workers != NULL ? workers_find_sleeper(ambush->workers)
                                           : sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;
    const struct server *server = node != NO_ONE ? sim_server(sim, node) : NULL;

    if (server == NULL || leader == NO_ONE || leader == node || server->leader_id != leader ||
        !ids_are_majority(sim->lineup.voters & ~ids_of(node), sim->lineup.voters))
        return;
    sim_trace(sim, "an ambush keeps entries from node %d", node);
    lag->node = node;
    lag->restored_index = sim_machine(sim, node)->life->restored_index;
    lag->end_us = sim->now_us + LAG_TIMEOUTS_MAX * ambush->timeout_us;
    lag->count++;
    the_lag = lag;
    sim->lets_pass = lets_pass;
    event_schedule(sim, &lag->tick, sim->now_us + ambush->timeout_us / LAG_TICKS);
}

bool ambush_lags(const struct ambush *ambush)
{
    return ambush != NULL && ambush->lag.node != NO_ONE;
}

/* ---- Both ---- */

void ambush_prepare(struct ambush *ambush)
{
    struct sim *sim = ambush->sim;
    bool breaks = faults_include(ambush->faults, BREAK);

    if (ambush_lags(ambush))
        return;
    if ((breaks || faults_include(ambush->faults, STRAGGLE)) && sim_chance(sim, BREAK_SHARE))
        event_schedule(sim, &ambush->strike,
                       sim->now_us + sim_draw(sim, 0, BREAK_US_MAX + 2 * sim->network.delay_max_us));
    if (breaks && sim->queues != NULL && ambush->lag.count < LAGS_MAX && sim_chance(sim, LAG_SHARE))
        ambush_begin_lag(ambush);
}

struct ambush *ambush_new(struct sim *sim, const struct faults *faults, struct workers *workers, int64_t timeout_us)
{
    struct ambush *ambush = calloc(1, sizeof *ambush);

    assert(ambush != NULL);
    *ambush = (struct ambush){.strike.fire = strike_fire,
                              .lag = {.tick.fire = tick_fire, .node = NO_ONE},
                              .sim = sim,
                              .faults = faults,
                              .workers = workers,
                              .timeout_us = timeout_us};
    if (faults_include(faults, FILL) && faults_include(faults, BREAK))
        shortage_allow();
    return ambush;
}

void ambush_end(struct ambush *ambush)
{
    if (ambush == NULL)
        return;
    if (ambush_lags(ambush))
        end_lag(&ambush->lag);
    event_cancel(ambush->sim, &ambush->strike);
    shortage_forbid();
}

void ambush_free(struct ambush *ambush)
{
    ambush_end(ambush);
    free(ambush);
}
