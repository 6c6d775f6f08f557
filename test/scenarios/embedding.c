/* Scenarios in which all nodes run inside programs, through the public library. sim/clients/embedder.c checks every
 * call. */
#include "check.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SEEDS  9
#define NODES  3
#define FAULTS 25

static void restart_after(struct sim *sim, raft_id id, int64_t us)
{
    sim_run_us(sim, us);
    sim_restart(sim, id);
}

static bool has_ended(struct sim *sim, void *id)
{
    return !sim_lives(sim, *(raft_id *)id);
}

static void stop(struct sim *sim, raft_id id)
{
    sim_stop(sim, id);
    cr_assert(sim_run_until(sim, 10 * SECOND, has_ended, &id));
    cr_assert(sim_ended_well(sim, id, NULL));
}

/* Does a fault to a node, which is the leader more often than not, and repairs it. */
static void do_fault(struct sim *sim)
{
    raft_id leader = sim_leader(sim);
    raft_id id = leader != NO_ONE && sim_chance(sim, 0.5) ? leader : (raft_id)sim_draw(sim, 1, NODES + 1);
    raft_id other = (id + (raft_id)sim_draw(sim, 0, NODES - 1)) % NODES + 1;
    int64_t us = sim_draw(sim, 1, SECOND);
    switch (sim_draw(sim, 0, 7)) {
    case 0:
        sim_kill(sim, id);
        restart_after(sim, id, us);
        break;
    case 1:
        sim_power_cut(sim, id);
        restart_after(sim, id, us);
        break;
    case 2:
        stop(sim, id);
        restart_after(sim, id, us);
        break;
    case 3:
        sim_pause(sim, id);
        sim_run_us(sim, us);
        sim_resume(sim, id);
        break;
    case 4:
        sim_isolate(sim, id);
        sim_run_us(sim, us);
        sim_heal(sim);
        break;
    case 5:
        sim_break_channel(sim, id, other, CHANNEL_CLIENTS);
        break;
    default:
        sim_straggle(sim, other, id, CHANNEL_CLIENTS, us / 4);
    }
}

static struct sim *open_programs(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    sim_embed(sim);
    sim->makes_backups = seed % 3 == 1;
    *sim_network(sim) = (struct sim_network){.delay_min_us = 500, .delay_max_us = 5000};
    for (raft_id id = 1; id <= NODES; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, NODES);
        settings.segment_bytes = 256 * 1024;
        settings.snapshot_log_bytes = seed % 3 == 0 ? 64 * 1024 : 2 * 1024 * 1024; /* with the first, nodes load some */
        sim_add_node(sim, &settings);
    }
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    sim_run_us(sim, SECOND);
    return sim;
}

Test(embedding, proposals_are_executed_once_and_reads_are_current_through_faults, IS_SLOW)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim *sim = open_programs(seed);
        for (int i = 0; i < FAULTS; i++) {
            do_fault(sim);
            sim_run_us(sim, sim_draw(sim, 50 * MS, 500 * MS));
        }
        cr_assert(sim_run_until_leader(sim, 5 * SECOND));
        uint64_t applied = sim_outcomes(sim, OUTCOME_APPLIED), reads = sim->embedded_reads;
        uint64_t barriers = sim->embedded_barriers, receipts = sim->embedded_receipts;
        sim_run_us(sim, SECOND);
        cr_assert_gt(sim->embedded_receipts, receipts + 50, "seed %d", (int)seed);
        cr_assert_gt(sim->embedded_barriers, barriers + 20, "seed %d", (int)seed);
        cr_assert_gt(sim_outcomes(sim, OUTCOME_APPLIED), applied + 50, "seed %d", (int)seed);
        cr_assert_gt(sim->embedded_reads, reads + 20, "seed %d", (int)seed);
        raft_id survivor = sim_leader(sim) % NODES + 1; /* it stops first, so all its entries will be committed */
        for (int i = 0; i < NODES; i++) {
            stop(sim, (survivor + i - 1) % NODES + 1);
            sim_run_us(sim, SECOND);
        }
        if (sim->makes_backups) {
            sim_refound_embedded(sim, survivor, false);
            sim_refound_embedded(sim, survivor % NODES + 1, true);
        }
        sim_free(sim);
    }
}
