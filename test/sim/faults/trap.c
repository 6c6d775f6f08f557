#include "sim/faults/trap.h"

#include <string.h>

#include "sim/platter.h"
#include "storage/segment.h"

#define MAKING_SYNCS 4 /* a file of the log is made within the time of this many syncs */

static bool is_segment(const char *path, uint64_t *number)
{
    return segment_number(strrchr(path, '/') + 1, number);
}

void trap_before_write(struct machine *machine, const char *path, uint64_t offset)
{
    struct disk *disk = &machine->disk;
    uint64_t number;

    if (disk->trap != TRAP_FIRST_FRAME || offset != SEGMENT_DATA_OFFSET || !is_segment(path, &number))
        return;
    thread_work(MAKING_SYNCS * disk->sync_max_us + 1000);
    if (disk->trap != TRAP_FIRST_FRAME)
        return; /* the faults have ended meanwhile */
    disk->trap = TRAP_REMOVAL;
    sim_end_at_call(the_sim, machine->id, 1, SIM_POWER_CUT);
}

void trap_before_unlink(struct machine *machine, const char *path)
{
    uint64_t number;

    if (!is_segment(path, &number))
        return;
    machine->life->has_removed = true;
    if (machine->disk.trap != TRAP_REMOVAL)
        return;
    if (sim_flip_coin())
        machine->disk.trap = TRAP_NONE;
    sim_end_at_call(the_sim, machine->id, (uint64_t)sim_draw(the_sim, 1, 5), SIM_POWER_CUT);
}

/* A start removes the files behind the newest frame, and those before a gap. */
void trap_count_start(struct machine *machine)
{
    uint64_t number, first = durable_first_file(machine);
    int count = 0;

    for (const struct name *name = machine->disk.names; name != NULL; name = name->next)
        count += name->written != NULL && is_segment(name->path, &number) &&
                 (number < first || (number > machine->ghost.log.file && number > 1));
    machine->life->has_several_to_remove = count > 1;
    the_sim->tally.starts++;
    the_sim->tally.starts_with_removals += count > 1;
}

void trap_count_power_cut(const struct machine *machine)
{
    const struct life *life = machine->life;

    the_sim->tally.cuts_in_removals += life->has_several_to_remove && life->has_removed && !machine->ghost.loaded;
}
