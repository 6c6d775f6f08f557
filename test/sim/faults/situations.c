#include "sim/faults/situations.h"

#include <stdlib.h>
#include <string.h>

#include "raft/members/joining.h"
#include "sim/faults/rot.h"

#define READ_ROUNDS 60
#define FRAMES      6

static raft_id draw_voter(struct sim *sim, id_set except)
{
    for (;;) {
        raft_id id = sim->machines[sim_draw(sim, 0, sim->machine_count)]->id;

        if (ids_have(sim->lineup.voters & ~except, id))
            return id;
    }
}

static bool has_three_voters(const struct swarm *swarm)
{
    return ids_count(swarm->sim->lineup.voters) >= 3 && sim_leader(swarm->sim) != NO_ONE;
}

/* ---- A removal ---- */

static bool has_settled_leader(struct sim *sim, void *context)
{
    (void)context;
    return sim_leader(sim) != NO_ONE && joining_may_change(sim_server(sim, sim_leader(sim)));
}

void situations_remove_living_voter(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;

    if (sim->operators == NULL || !has_three_voters(swarm))
        return;
    raft_id leader = sim_leader(sim), down = draw_voter(sim, ids_of(leader)), leaving = draw_voter(sim, ids_of(down));

    sim_trace(sim, "node %d is to be removed while node %d is down", leaving, down);
    if (sim_flip_coin()) /* then the leader does not notice the death at once */
        sim_isolate(sim, down);
    sim_kill(sim, down);
    sim_run_us(sim, sim_flip_coin() ? 0 : swarm_draw_times(swarm, 0, 2));
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, leaving, 0});
    sim->tally.situations[SITUATION_REMOVAL] = sim_leader(sim) == leader;
    sim_run_us(sim, 4 * swarm->timeout_us);
    if (!sim_run_until(sim, 40 * swarm->timeout_us, has_settled_leader, NULL))
        sim_fail("the removal of node %d has left the cluster without a majority", leaving);
    sim_heal(sim);
    sim_restart(sim, down);
}

/* ---- Damage ---- */

static void hang_other_disks(struct sim *sim, const struct machine *victim, bool hangs)
{
    for (int i = 0; i < sim->machine_count; i++)
        if (sim->machines[i] != victim)
            sim_disk_hang(sim, sim->machines[i]->id, hangs);
}

static bool has_debt(struct sim *sim, void *victim)
{
    const struct server *server = sim_server(sim, ((const struct machine *)victim)->id);

    return server != NULL && healing_has_debt(server);
}

static void write_frames(struct swarm *swarm, struct ballast *ballast)
{
    raft_id leader = sim_leader(swarm->sim);

    for (int i = 0; i < FRAMES; i++) {
        if (swarm->users == NULL)
            swarm_propose(swarm, leader, 8);
        else
            ballast_write(ballast, leader, BALLAST_BYTES_MAX / 2, false);
        sim_run_us(swarm->sim, swarm->timeout_us / 10);
    }
}

void situations_damage_uncommitted(struct swarm *swarm)
{
    struct sim *sim = swarm->sim;
    struct ballast ballast = {.cable = NULL};

    if (!swarm->has.small_cache || !has_three_voters(swarm))
        return;
    struct machine *victim = sim_machine(sim, sim_flip_coin() ? sim_leader(sim) : draw_voter(sim, 0));

    hang_other_disks(sim, victim, true);
    write_frames(swarm, &ballast);
    if (rot_may_hit(sim, victim) && durable_last_index(victim) > sim->chosen_count)
        rot_entries(sim, victim, sim->chosen_count + 1, sim->chosen_count + 1);
    hang_other_disks(sim, victim, false);
    if (sim_run_until(sim, 2 * swarm->timeout_us, has_debt, victim)) {
        const struct healing *healing = &sim_server(sim, victim->id)->healing;

        sim->tally.situations[SITUATION_DAMAGE] |= healing->remnant.committed.index < healing->standing.debt.index;
    }
    ballast_hang_up(&ballast);
    rot_check_healing(sim, SCRIBE_RETRY_US + 60 * swarm->timeout_us);
}

/* ---- Two reads ---- */

struct two_reads {
    struct cable *cable; /* NULL: the node has closed it */
    char replies[600];
};

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct two_reads *reads = client;
    size_t length = strlen(reads->replies);

    snprintf(reads->replies + length, sizeof reads->replies - length, "%.*s", (int)size, (const char *)bytes);
}

static void lose(void *client)
{
    ((struct two_reads *)client)->cable = NULL;
}

static bool has_both_replies(struct sim *sim, void *reads)
{
    (void)sim;
    return cable_replies_size(((const struct two_reads *)reads)->replies, 2) > 0;
}

static void send_read(const struct two_reads *reads, const char *request)
{
    if (reads->cable != NULL)
        cable_send(reads->cable, request, strlen(request));
}

/* Returns false if the reads got no values. */
static bool read_twice(struct swarm *swarm, struct two_reads *reads)
{
    struct sim *sim = swarm->sim;

    reads->replies[0] = '\0';
    send_read(reads, "GETRANGE rising 0 -1\r\n");
    sim_run_us(sim, sim_chance(sim, 0.7) ? 0 : sim_draw(sim, 0, 2 * swarm->delay_mended_us));
    bool is_pipeline = reads->replies[0] == '\0';

    send_read(reads, "GET rising\r\n");
    if (!sim_run_until(sim, 5 * swarm->timeout_us, has_both_replies, reads))
        return false;
    const char *first = reads->replies, *second = first + cable_replies_size(first, 1);

    if (first[0] != '$' || second[0] != '$')
        return false;
    long slow = strtol(strchr(first, '\n'), NULL, 10), fast = strtol(strchr(second, '\n'), NULL, 10);

    if (fast < slow)
        sim_fail("a pipeline reads %ld, and then the older value %ld", slow, fast);
    sim->tally.situations[SITUATION_TWO_READS] |= is_pipeline && fast > slow;
    return true;
}

void situations_read_around_writes(struct swarm *swarm)
{
    static const struct cable_calls CALLS = {hear, lose};
    struct sim *sim = swarm->sim;
    struct ballast writer = {.cable = NULL};
    struct two_reads reads = {.cable = NULL};

    if (!swarm->has.serves || swarm->has.evictions || sim->flushes || swarm->delay_mended_us > 1000)
        return;
    raft_id writer_node = draw_voter(sim, 0);

    reads.cable = cable_open(sim, draw_voter(sim, 0), &CALLS, &reads);
    for (int round = 0; round < READ_ROUNDS && read_twice(swarm, &reads); round++)
        ballast_send(&writer, writer_node, "INCR rising\r\n");
    if (reads.cable != NULL)
        cable_close(reads.cable);
    ballast_hang_up(&writer);
}
