/* check_debt.c - checks what a node may do after its disk has rotted (rot.h, raft/repair/healing.h). The checker keeps
 * its own record of what the disk had, and never looks at the debt that the server believes it has.
 *
 * - A node grants a vote or a pre-vote only to a log that is as up to date as the one that its disk had. The exception
 *   is one of two voters that has every committed entry. A node that has lost its end mark together with the end of its
 *   log answers only for entries that another node has or owes too (raft/repair/doubt.h).
 * - A node stands only with such a log.
 * - A node has no debt if its disk was never damaged. Otherwise a power cut of all nodes could stop a cluster. */
#include <inttypes.h>

#include "raft/repair/healing.h"
#include "sim/checks/check_mark.h"
#include "sim/platter.h"

static bool is_on_disk(const struct machine *machine, struct entry_id id)
{
    const struct known *known = durable_at(machine, id.index);

    return id.index == 0 || (known != NULL && known->term == id.term);
}

/* Notices that a running server has given up entries of its disk, although no leader has replaced them. It owes those
 * that it had taken for durable. A frame that was still being written does not count, because nobody has relied on
 * it. */
static void follow_log(struct machine *machine)
{
    const struct raft_log *log = &sim_server(the_sim, machine->id)->raft_log;
    struct durable_log *record = &machine->ghost.log;
    struct entry_id durable = {log->durable_index, raft_log_term_at(log, log->durable_index)};

    if (machine->disk.has_rotted && durable.index < record->relied.index && is_on_disk(machine, record->relied) &&
        is_on_disk(machine, raft_log_end(log)) && entry_id_is_behind(record->owed, record->relied)) {
        record->owed = record->relied;
        if (entry_id_is_behind(sim_server(the_sim, machine->id)->healing.standing.debt, record->owed))
            sim_fail("node %d gives up entry %" PRIu64 ", but its debt ends before it", machine->id,
                     record->owed.index);
    }
    record->relied = durable;
    if (record->owed.index > 0 && !entry_id_is_behind(durable, record->owed) && is_on_disk(machine, durable)) {
        record->owed = (struct entry_id){0};
        record->has_lost_mark = false;
    }
}

/* Returns the entry that a candidate's log must reach to get the machine's help. */
static struct entry_id required_by(const struct machine *machine)
{
    struct entry_id owed = machine->ghost.log.owed, best = {0};

    if (!machine->ghost.log.has_lost_mark)
        return owed;
    for (int i = 0; i < the_sim->machine_count; i++) {
        const struct machine *other = the_sim->machines[i];
        struct entry_id end = durable_end(other);

        if (other != machine && entry_id_is_behind(end, other->ghost.log.owed))
            end = other->ghost.log.owed;
        if (entry_id_is_behind(best, end))
            best = end;
    }
    return entry_id_is_behind(best, owed) ? best : owed;
}

static bool has_all_of_two(const struct server *candidate)
{
    const struct chosen *last = check_chosen(the_sim, the_sim->chosen_count);

    return ids_count(lineup_in_log(sim_machine(the_sim, candidate->settings.id), 0).voters) == 2 &&
           (last == NULL ||
            terms_have(&candidate->raft_log.terms, (struct entry_id){last->entry->index, last->entry->term}));
}

void check_debt_allows(struct machine *machine, const struct server *candidate)
{
    if (!machine->disk.has_rotted)
        return;
    follow_log(machine);
    struct entry_id had = required_by(machine), end = raft_log_end(&candidate->raft_log);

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

    if (healing_has_debt(server) && !machine->disk.has_rotted && !machine->disk.damaged && !machine->disk.decayed)
        sim_fail("node %d has a debt, though its disk was never damaged", machine->id);
    follow_log(machine);
    if (ghost->hurt.degree == HURT_NOT || ghost->log.owed.index > 0 || ghost->log.shows_debt || healing_is_due(server))
        return;
    if (check_mark_is_expected(machine) && check_mark_frame(machine) == 0) /* the next start would have a doubt */
        return;
    if (ghost->log.written_in == machine->life->number &&
        (machine->life->number > ghost->hurt.life_number || !disk_is_rotten(&machine->disk))) {
        ghost->hurt.degree = HURT_NOT;
        ghost->log.has_lost_mark = false;
        sim_trace(the_sim, "node %d is sound again", machine->id);
    }
}
