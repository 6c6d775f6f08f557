/* Tests rotten disks (sim/faults/rot.h), and the checks of what their nodes may do (sim/checks/check_debt.c). */
#include "unit/lib/counting.h"

#include <signal.h>

#include "sim/platter.h"
#include "sim/faults/rot.h"
#include "storage/segment.h"

/* Kills a follower, and damages its newest frame with entries. A witness follows that frame. */
static struct machine *hurt_follower(struct sim *sim, enum rot_kind kind)
{
    struct machine *machine = counting_follower(sim);
    struct frame_place frame = machine->ghost.log.frames[machine->ghost.log.frame_count - 2];
    char path[DISK_PATH_MAX];

    cr_assert(frame.count > 0 && frame.is_aligned);
    sim_kill(sim, machine->id);
    rot_at(machine, segment_path(SIM_DATA_DIR, frame.file, path), frame.begin + ALIGNED_HEAD_BYTES + FRAME_MARK_BYTES,
           kind);
    return machine;
}

static void start_apart(struct sim *sim, const struct machine *machine)
{
    sim_isolate(sim, machine->id);
    sim_restart(sim, machine->id);
    sim_run_us(sim, SECOND);
}

Test(rot, a_node_owes_what_each_kind_of_damage_has_taken_until_it_has_healed)
{
    for (int kind = 0; kind <= ROT_CUT; kind++) {
        struct sim *sim = counting_cluster();
        struct machine *machine = hurt_follower(sim, (enum rot_kind)kind);

        start_apart(sim, machine);
        cr_assert_eq(machine->ghost.log.owed.index, sim->chosen_count, "%s", ROT_NAMES[kind]);
        sim_heal(sim);
        rot_check_healing(sim, 10 * SECOND);
        cr_assert_eq(machine->ghost.log.owed.index, 0);
        sim_free(sim);
    }
}

Test(rot, a_node_that_forgets_its_debt_and_stands_is_found, .signal = SIGABRT)
{
    struct sim *sim = counting_cluster();
    struct machine *machine = hurt_follower(sim, ROT_ZEROS);

    start_apart(sim, machine);
    counting_server(sim, machine)->healing.standing.debt = (struct entry_id){0};
    sim_run_us(sim, SECOND);
}

Test(rot, a_node_that_does_not_heal_is_found, .signal = SIGABRT)
{
    struct sim *sim = counting_cluster();

    start_apart(sim, hurt_follower(sim, ROT_NOISE));
    rot_check_healing(sim, 10 * SECOND);
}

Test(rot, beyond_a_minority_no_two_nodes_lose_the_same_entry)
{
    struct sim *sim = counting_cluster();
    raft_index taken = 0;

    for (int i = 0; i < 5; i++) {
        counting_propose(sim, sim_leader(sim));
        sim_run_us(sim, 5000);
    }
    for (int i = 0; i < 3; i++) {
        const struct hurt *hurt = &sim->machines[i]->ghost.hurt;

        while (!rot_one_frame(sim, sim->machines[i]))
            ;
        cr_assert_not(rot_one_frame(sim, sim->machines[i]), "once is enough");
        for (raft_index index = hurt->first; index <= hurt->last; index++) {
            cr_assert_eq(taken >> index & 1, 0);
            taken |= (raft_index)1 << index;
        }
    }
    rot_check_healing(sim, 10 * SECOND);
    sim_free(sim);
}

Test(rot, a_packed_log_is_left_alone)
{
    struct sim *sim = counting_packed_cluster();

    for (int i = 0; i < 20; i++)
        cr_assert_not(rot_somewhere(sim, counting_follower(sim)));
    sim_free(sim);
}

Test(rot, an_unreadable_block_can_be_read_when_it_is_written_again)
{
    static const uint8_t BYTES[3 * DISK_PAGE];
    struct sim *sim = sim_new(1);

    sim_add_machine(sim, 1);
    sim_disk_put(sim, 1, "/file", 0, BYTES, sizeof BYTES);
    struct inode *inode = name_lookup(&sim_machine(sim, 1)->disk, "/file");

    inode_rot(inode, DISK_PAGE + 7, ROT_UNREADABLE);
    sim_power_cut(sim, 1);
    cr_assert(inode_can_read(inode, 0, DISK_PAGE) && inode_can_read(inode, 2 * DISK_PAGE, DISK_PAGE));
    cr_assert_not(inode_can_read(inode, DISK_PAGE - 1, 2));
    inode_write(inode, DISK_PAGE, BYTES, DISK_PAGE);
    cr_assert(inode_can_read(inode, 0, sizeof BYTES));
    sim_free(sim);
}
