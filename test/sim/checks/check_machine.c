/* check_machine.c - checks the state machines and the answers to proposals in every run.
 *
 * - In each life, the state machine gets every committed entry once and in order. After the same entry, all machines
 *   have the same state.
 * - So no node finds that its data is wrong (raft/repair/digest.h).
 * - A counter always has the value that the committed commands add up to.
 * - If a proposal is answered as applied, it is a committed entry, and no other proposal is the same entry. The answer
 *   has the counter's value at that entry.
 * - If a proposal is answered as never executed, it is never committed. No proposal is executed twice.
 *
 * The checker can tell proposals apart, because the nth proposal of a run is "add n" (proposer.c). */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/world.h"

/* ---- The count ---- */

/* Returns the command of an entry. The effect of a trial has none, unless the counter has the value that it names. */
static const char *command_of(struct count before, const struct known *entry)
{
    int64_t value;
    int length = 0;

    if (sscanf(entry->payload, "if %" SCNd64 " %n", &value, &length) != 1)
        return entry->payload;
    return value == before.value ? entry->payload + length : "";
}

static struct count count_before(const struct sim *sim, const struct known *entry)
{
    const struct chosen *before = check_chosen(sim, entry->index - 1);

    return before != NULL ? before->count : (struct count){0, MAILRAFT_NO_DEADLINE};
}

static void count_command(struct count *count, const char *command)
{
    int64_t number;

    if (sscanf(command, "add %" SCNd64, &number) == 1)
        count->value += number;
    else if (sscanf(command, "deadline %" SCNd64, &number) == 1)
        count->deadline_us = number;
}

/* Returns the counter after an entry, given its value before. */
static struct count count_on(struct count count, const struct known *entry)
{
    if (entry->time_us >= count.deadline_us)
        count = (struct count){0, MAILRAFT_NO_DEADLINE};
    if (entry->kind == ENTRY_COMMAND)
        count_command(&count, command_of(count, entry));
    return count;
}

struct count check_count_on_disk(const struct machine *machine)
{
    struct count count = {0, MAILRAFT_NO_DEADLINE};

    for (raft_index index = 1; index <= durable_last_index(machine); index++)
        count = count_on(count, durable_at(machine, index));
    return count;
}

/* ---- Proposals ---- */

uint64_t check_proposed(struct sim *sim)
{
    if (sim->proposal_count == sim->proposal_room) {
        sim->proposal_room = sim->proposal_room == 0 ? 256 : 2 * sim->proposal_room;
        sim->proposals = realloc(sim->proposals, sim->proposal_room * sizeof *sim->proposals);
        assert(sim->proposals != NULL);
    }
    sim->proposals[sim->proposal_count] = (struct proposal){.made_us = sim->now_us, .outcome = OUTCOME_UNCERTAIN};
    return ++sim->proposal_count;
}

static struct proposal *proposal_at(const struct sim *sim, uint64_t number)
{
    return number >= 1 && number <= sim->proposal_count ? &sim->proposals[number - 1] : NULL;
}

static bool is_never_executed(enum outcome outcome)
{
    return outcome == OUTCOME_NOT_EXECUTED || outcome == OUTCOME_REFUSED || outcome == OUTCOME_TOO_LARGE;
}

/* Finds the proposal for a command. Returns NULL if commands do not have numbers in this run. */
static struct proposal *proposal_of(const struct sim *sim, const struct known *entry)
{
    uint64_t number;

    if (!sim->telling || entry->kind != ENTRY_COMMAND ||
        sscanf(command_of(count_before(sim, entry), entry), "add %" SCNu64, &number) != 1)
        return NULL;
    if (proposal_at(sim, number) == NULL)
        sim_fail("entry %" PRIu64 " is committed, but nobody proposed \"%s\"", entry->index, entry->payload);
    return proposal_at(sim, number);
}

static void check_proposal_chosen(const struct sim *sim, const struct known *entry)
{
    struct proposal *proposal = proposal_of(sim, entry);

    if (proposal == NULL)
        return;
    if (proposal->index != 0)
        sim_fail("\"%s\" is committed twice, as entries %" PRIu64 " and %" PRIu64, entry->payload, proposal->index,
                 entry->index);
    proposal->index = entry->index;
    if (is_never_executed(proposal->outcome))
        sim_fail("\"%s\" is committed as entry %" PRIu64 ", but was answered as never executed", entry->payload,
                 entry->index);
}

void check_command_chosen(struct sim *sim, struct chosen *chosen)
{
    chosen->count = count_on(count_before(sim, chosen->entry), chosen->entry);
    if (chosen->entry->kind == ENTRY_COMMAND)
        sim->commands++;
    check_proposal_chosen(sim, chosen->entry);
}

static void check_applied_answer(struct sim *sim, const struct machine *machine, const struct letter *letter)
{
    raft_index index = letter->reply.index;
    struct proposal *proposal = proposal_at(sim, letter->number);
    struct chosen *chosen = index >= 1 && index <= sim->chosen_count ? &sim->chosen[index - 1] : NULL;
    char value[30];

    if (chosen == NULL || chosen->entry->kind != ENTRY_COMMAND)
        sim_fail("node %d says that a proposal was applied as entry %" PRIu64 ", which is no committed command",
                 machine->id, index);
    if (chosen->answered)
        sim_fail("node %d says that a second proposal was applied as entry %" PRIu64, machine->id, index);
    chosen->answered = true;
    if (proposal_of(sim, chosen->entry) != NULL && proposal_of(sim, chosen->entry) != proposal)
        sim_fail("node %d says that proposal %" PRIu64 " was applied as entry %" PRIu64 ", which is another proposal",
                 machine->id, letter->number, index);
    snprintf(value, sizeof value, "%" PRId64, chosen->count.value);
    if (letter->reply.bytes.size != strlen(value) || memcmp(letter->reply.bytes.bytes, value, strlen(value)) != 0)
        sim_fail("node %d answers entry %" PRIu64 " with \"%.*s\", but the counter was %s", machine->id, index,
                 (int)letter->reply.bytes.size, (const char *)letter->reply.bytes.bytes, value);
}

void check_answer(struct machine *machine, const struct letter *letter)
{
    struct sim *sim = the_sim;
    struct proposal *proposal = proposal_at(sim, letter->number);

    if (proposal == NULL || proposal->answered)
        sim_fail("node %d answers proposal %" PRIu64 ", which was %s", machine->id, letter->number,
                 proposal == NULL ? "never made" : "answered before");
    proposal->answered = true;
    proposal->outcome = letter->reply.outcome;
    sim->outcomes[letter->reply.outcome]++;
    if (letter->reply.outcome == OUTCOME_APPLIED)
        check_applied_answer(sim, machine, letter);
    else if (letter->reply.outcome == OUTCOME_UNCERTAIN && proposal->names_route)
        check_no_answer(machine->id, proposal->made_us, "UNCERTAIN");
    else if (is_never_executed(letter->reply.outcome) && proposal->index != 0)
        sim_fail("node %d says that a proposal was never executed, but it is committed as entry %" PRIu64, machine->id,
                 proposal->index);
}

/* ---- Applying ---- */

static void check_same_entry(const struct machine *machine, const struct known *known,
                             const struct mailraft_entry *entry)
{
    bool command = known->kind == ENTRY_COMMAND;

    if (entry->time_us != known->time_us || (entry->command != NULL) != command ||
        (command &&
         (entry->size != known->payload_size || memcmp(entry->command, known->payload, known->payload_size) != 0)))
        sim_fail("the state machine of node %d gets \"%.*s\" of time %" PRId64 " as entry %" PRIu64
                 ", but \"%s\" of time %" PRId64 " was committed, in term %" PRIu64,
                 machine->id, (int)entry->size, entry->command != NULL ? (const char *)entry->command : "",
                 entry->time_us, entry->index, command ? known->payload : "", known->time_us, known->term);
}

void check_state(struct machine *machine, raft_index index, uint64_t hash)
{
    struct chosen *chosen = &the_sim->chosen[index - 1];

    if (chosen->state_hash == 0)
        chosen->state_hash = hash;
    if (chosen->state_hash != hash)
        sim_fail("the state of node %d after entry %" PRIu64 " differs from that of other nodes", machine->id, index);
}

void check_machine_step(struct machine *machine, const struct server *server)
{
    machine->ghost.wants_snapshot |= server->overflow.phase == OVERFLOW_RETURNING;
}

void check_digests(const struct machine *machine, const struct server *server)
{
    if (the_sim->scripted)
        return; /* the test plays the other nodes, and may report any digest */
    if ((server->digests.parted && !machine->ghost.spoiled) || server->digests.disagreed_index != 0)
        sim_fail("node %d finds that the nodes hold different data, but they do not", machine->id);
    if (server->is_contradicted)
        sim_fail("node %d finds that members were rolled back, but none was", machine->id);
}

static bool is_part(const struct chosen *chosen)
{
    return chosen != NULL && (chosen->entry->kind == ENTRY_ANSWERS || chosen->entry->kind == ENTRY_EFFECTS);
}

raft_index check_skip_parts(raft_index index)
{
    while (is_part(check_chosen(the_sim, index + 1)))
        index++;
    return index;
}

void check_applying(struct machine *machine, const struct mailraft_entry *entry)
{
    const struct chosen *chosen = check_chosen(the_sim, entry->index);

    if (entry->index != check_skip_parts(machine->ghost.applied_index) + 1)
        sim_fail("the state machine of node %d gets entry %" PRIu64 " after entry %" PRIu64, machine->id, entry->index,
                 machine->ghost.applied_index);
    machine->ghost.applied_index = entry->index;
    if (the_sim->scripted)
        return;
    if (chosen == NULL)
        sim_fail("the state machine of node %d gets entry %" PRIu64 ", which is not committed", machine->id,
                 entry->index);
    check_same_entry(machine, chosen->entry, entry);
}

void check_applied(struct machine *machine, const struct counter *counter)
{
    const struct chosen *chosen;

    if (the_sim->scripted)
        return;
    chosen = &the_sim->chosen[counter->index - 1];
    if (counter->value != chosen->count.value)
        sim_fail("the counter of node %d is %" PRId64 " after entry %" PRIu64 ", not %" PRId64, machine->id,
                 counter->value, counter->index, chosen->count.value);
    check_state(machine, counter->index, counter->hash);
}

void check_restored(struct machine *machine, raft_index index)
{
    bool is_asked_for = machine->ghost.wants_snapshot;

    machine->ghost.wants_snapshot = false;
    if (check_skip_parts(index) <= machine->ghost.applied_index && !is_asked_for)
        sim_fail("node %d loads a snapshot up to entry %" PRIu64 ", but has applied entries up to %" PRIu64,
                 machine->id, index, machine->ghost.applied_index);
    machine->ghost.applied_index = index;
}

void check_machine_fini(struct sim *sim)
{
    free(sim->proposals);
}
