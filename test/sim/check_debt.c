/* check_debt.c - checks what a node may do after its disk has rotted (rot.h, raft/healing.h). The checker keeps its own
 * record of what the disk had (durable.c), and never looks at the debt that the server believes it has.
 *
 * - A node grants a vote or a pre-vote only to a log that is as up to date as the one that its disk had. The exception
 *   is one of two voters that has every committed entry.
 * - A node stands only with such a log. */
#include <inttypes.h>

#include "raft/healing.h"
#include "sim/platter.h"

/* Returns the entry that the node answers for. Its disk may still have entries that the server has given up as damaged.
 * Those count. They do not if a leader has replaced them. */
static struct entry_id answers_for(const struct machine *machine)
{
    const struct server *server = sim_server(the_sim, machine->id);
    struct entry_id end = raft_log_end(&server->raft_log), on_disk = durable_end(machine);
    const struct known *same = durable_at(machine, end.index);
    bool is_cut = (end.index == 0 || (same != NULL && same->term == end.term)) &&
                  machine->ghost.log.snapshot_index <= server->compaction.status.index;

    return is_cut && entry_id_is_behind(machine->ghost.log.owed, on_disk) ? on_disk : machine->ghost.log.owed;
}

static bool has_all_of_two(const struct server *candidate)
{
    const struct chosen *last = check_chosen(the_sim, the_sim->chosen_count);

    return ids_count(lineup_in_log(sim_machine(the_sim, candidate->settings.id), 0).voters) == 2 &&
           (last == NULL ||
            terms_have(&candidate->raft_log.terms, (struct entry_id){last->entry->index, last->entry->term}));
}

void check_debt_allows(const struct machine *machine, const struct server *candidate)
{
    if (!machine->disk.has_rotted)
        return;
    struct entry_id had = answers_for(machine), end = raft_log_end(&candidate->raft_log);

    if (entry_id_is_behind(end, had) && (candidate->settings.id == machine->id || !has_all_of_two(candidate)))
        sim_fail("node %d helps to elect node %d with a log up to %" PRIu64 "@%" PRIu64 ", but its disk had %" PRIu64
                 "@%" PRIu64,
                 machine->id, candidate->settings.id, end.index, end.term, had.index, had.term);
}

/* A node is sound again when its next start would find nothing missing. So it must have come across all of its damage,
 * and its newest frame must show no debt. */
void check_debt_step(struct machine *machine, const struct server *server)
{
    struct ghost *ghost = &machine->ghost;

    if (ghost->hurt.degree == HURT_NOT || ghost->log.owed.index > 0 || ghost->log.shows_debt || healing_is_due(server))
        return;
    if (ghost->log.written_in == machine->life->number &&
        (machine->life->number > ghost->hurt.life_number || !disk_is_rotten(&machine->disk))) {
        ghost->hurt.degree = HURT_NOT;
        sim_trace(the_sim, "node %d is sound again", machine->id);
    }
}
