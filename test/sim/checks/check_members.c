/* check_members.c - checks changes of the members in every run (dissertation, chapter 4).
 *
 * - A node goes by the newest CONFIG entry of its log, also after a restart, a snapshot or a truncation.
 * - A leader appends a CONFIG entry only when the one before it and an entry of its own term are committed.
 * - One entry adds or removes at most one voter. A new voter was a learner, and has caught up.
 * - Only a voter stands for election, or one that does not know yet that its removal is committed.
 * - A node that takes itself for excluded is missing in a committed CONFIG entry, and no later one in its log adds it.
 *
 * This is a second implementation of the format in raft/members/configuration.h and of the majorities in raft/quorum.h,
 * so that mistakes in the first ones are found. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/world.h"

/* ---- Sets of ids ---- */

id_set ids_of(raft_id id)
{
    assert(id >= 0 && id <= MEMBERS_MAX);
    return id == 0 ? 0 : 1U << id;
}

bool ids_have(id_set ids, raft_id id)
{
    return (ids & ids_of(id)) != 0;
}

int ids_count(id_set ids)
{
    return __builtin_popcount(ids);
}

bool ids_are_majority(id_set ids, id_set voters)
{
    return 2 * ids_count(ids & voters) > ids_count(voters);
}

id_set ids_in_config(const struct machine *machine)
{
    id_set ids = 0;

    for (int i = 0; i < machine->settings.members.count; i++)
        ids |= ids_of(machine->settings.members.list[i].id);
    return ids;
}

/* ---- CONFIG entries ---- */

static const uint8_t *skip_text(const uint8_t *at)
{
    return at + 2 + (at[0] | at[1] << 8);
}

static struct lineup decode(raft_index index, raft_term term, const uint8_t *payload, size_t size)
{
    struct lineup lineup = {.index = index, .term = term, .feature_level = bytes_get_u32(payload + 16)};
    const uint8_t *at = skip_text(payload + 20);
    uint32_t count = bytes_get_u32(at);

    for (at += 4; count > 0; count--) {
        raft_id id = (raft_id)bytes_get_u32(at);

        lineup.members |= ids_of(id);
        memcpy(&lineup.data_ids[id], at + 4, DATA_ID_SIZE);
        at = skip_text(skip_text(skip_text(at + 28)));
    }
    for (raft_id id = 1; id <= MEMBERS_MAX; id++)
        if (ids_have(lineup.members, id) && *at++ == 0)
            lineup.voters |= ids_of(id);
    lineup.joining_id = (raft_id)bytes_get_u32(at);
    lineup.leaving_id = (raft_id)bytes_get_u32(at + 4);
    lineup.format = at + 16 <= payload + size ? bytes_get_u32(at + 12) : 0;
    return lineup;
}

struct lineup lineup_at(const struct known *entry)
{
    if (entry == NULL || entry->config == NULL)
        return (struct lineup){.index = 0};
    return decode(entry->config->index, entry->config->term, (const uint8_t *)entry->config->payload,
                  entry->config->payload_size);
}

struct lineup lineup_in_log(const struct machine *machine, size_t age)
{
    const struct server *server = sim_server(the_sim, machine->id);

    if (server == NULL || age >= server->raft_log.config_count)
        return (struct lineup){.members = ids_in_config(machine), .voters = ids_in_config(machine)};
    const struct entry *entry = server->raft_log.configs[server->raft_log.config_count - 1 - age];

    return decode(entry->index, entry->term, entry_payload(entry), entry_payload_size(entry));
}

/* ---- Invariants ---- */

static void check_change(const struct machine *leader, const struct server *server)
{
    const struct lineup former = lineup_in_log(leader, 1), *next = &leader->ghost.lineup;
    id_set promoted = next->voters & ~former.voters;

    the_sim->changes++;
    if (server->commit_index < former.index)
        sim_fail("leader %d appends CONFIG %" PRIu64 " before the last one is committed", leader->id, next->index);
    if (check_chosen(the_sim, server->commit_index)->entry->term != next->term)
        sim_fail("leader %d appends CONFIG %" PRIu64 " before an entry of its term is committed", leader->id,
                 next->index);
    if (ids_count(former.voters ^ next->voters) > 1)
        sim_fail("CONFIG %" PRIu64 " of leader %d changes more than one voter", next->index, leader->id);
    for (raft_id id = 1; id <= MEMBERS_MAX; id++)
        if (ids_have(former.voters, id) && !data_id_is_none(&former.data_ids[id]) &&
            !data_id_is_none(&next->data_ids[id]) && !data_id_equal(&former.data_ids[id], &next->data_ids[id]))
            sim_fail("CONFIG %" PRIu64 " replaces the folder of voter %d in one step", next->index, id);
    if (promoted == 0)
        return;
    const struct machine *voter = sim_machine(the_sim, __builtin_ctz(promoted));

    if (former.joining_id != voter->id ||
        (check_chosen(the_sim, former.index)->entry->held >> voter->position & 1) == 0)
        sim_fail("leader %d gives node %d a vote, which has not caught up as a learner", leader->id, voter->id);
}

/* The log's list of CONFIG entries must fit its terms, and the entries on the disks. The server must go by the last. */
static void check_newest(const struct machine *machine, const struct server *server)
{
    const struct raft_log *log = &server->raft_log;
    const struct lineup *lineup = &machine->ghost.lineup;
    const struct known *last = known_find(the_sim, raft_log_last_index(log), raft_log_last_term(log));

    if (last != NULL && last->config != NULL &&
        (last->config->index != lineup->index || last->config->term != lineup->term))
        sim_fail("node %d goes by CONFIG %" PRIu64 ", but the newest one of its log is %" PRIu64, machine->id,
                 lineup->index, last->config->index);
    if (lineup->index != 0 &&
        (server->configuration.index != lineup->index || server->configuration.term != lineup->term))
        sim_fail("node %d still goes by CONFIG %" PRIu64 ", although its log has another one", machine->id,
                 server->configuration.index);
}

static void check_excluded(struct machine *machine, const struct server *server)
{
    const struct chosen *chosen = check_chosen(the_sim, server->membership.excluded_index);
    const struct lineup *own = &machine->ghost.lineup;

    if (chosen == NULL || ids_have(lineup_at(chosen->entry).members, machine->id) ||
        (ids_have(own->members, machine->id) && own->index > chosen->entry->index && own->term >= chosen->entry->term))
        sim_fail("node %d takes itself for excluded by entry %" PRIu64 ", but is a member", machine->id,
                 server->membership.excluded_index);
}

void check_members_step(struct machine *machine, const struct server *server)
{
    const struct entry *newest = raft_log_config(&server->raft_log);
    struct lineup *lineup = &machine->ghost.lineup;

    if (the_sim->scripted)
        return;
    if (newest == NULL || newest->index != lineup->index || newest->term != lineup->term) {
        *lineup = lineup_in_log(machine, 0);
        if (server->role == LEADER && lineup->term == server->current_term && lineup->index > 1)
            check_change(machine, server);
    }
    check_newest(machine, server);
    if (server->membership.excluded)
        check_excluded(machine, server);
}

void check_standing(const struct machine *machine)
{
    if (the_sim->scripted)
        return;
    const struct lineup lineup = lineup_in_log(machine, 0);
    bool being_removed =
        ids_have(lineup_in_log(machine, 1).voters, machine->id) && machine->ghost.commit_index < lineup.index;

    if (!ids_have(lineup.voters, machine->id) && !being_removed)
        sim_fail("node %d stands for election, but is no voter", machine->id);
}
