/* checker.c - checks leaders, terms and votes in every run (the paper's Figures 2 and 3). Each invariant is checked
 * when it could be broken. The checker uses what it has seen itself, never the memory of the servers.
 *
 * - Election safety: a term has at most one leader, ever.
 * - A leader has the durable votes of a majority for its term, as long as it leads. The voters are those of the
 *   newest CONFIG entry that it had as a candidate.
 * - The durable term of a node never goes back, and a node votes for only one candidate per term. This holds across
 *   restarts.
 * - When a node sends its term or vote, these are durable. After a restart, it loads them. It never uses others, except
 *   while it waits for a new ballot to become durable.
 * - A leader steps down soon if no majority answers it.
 * - A node does not change its role again and again without taking mail. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/world.h"
#include "storage/ballot.h"

#define CHECK_EVERY_US    10000
#define ROLES_AT_ONCE_MAX 4
#define HAND_OVER_US      500000 /* how much longer a leader may lead while it stops */

bool check_judges(const struct machine *machine)
{
    return machine->is_node && !the_sim->refounded;
}

/* ---- Lists by term ---- */

static raft_id *list_reserve(raft_id *list, size_t *room, raft_term term)
{
    size_t wanted = *room;

    if (term < *room)
        return list;
    if (term > 10000000)
        sim_fail("term %" PRIu64 " is impossibly large", term);
    while (wanted <= term)
        wanted = wanted == 0 ? 64 : 2 * wanted;
    list = realloc(list, wanted * sizeof *list);
    if (list == NULL)
        abort();
    memset(list + *room, 0, (wanted - *room) * sizeof *list);
    *room = wanted;
    return list;
}

static raft_id vote_in(const struct ghost *ghost, raft_term term)
{
    return term < ghost->votes_room ? ghost->votes[term] : 0;
}

static raft_id leader_in(const struct sim *sim, raft_term term)
{
    return term < sim->leaders_room ? sim->leaders[term] : 0;
}

/* ---- What is durable ---- */

/* Reads one slot of the ballot file. This is a second implementation of the format in storage/ballot.h, so that
 * mistakes in the first one are found. */
static bool ballot_read(struct machine *machine, bool durable, int slot, uint64_t *sequence, struct ballot *ballot)
{
    char path[DISK_PATH_MAX + 8];
    uint8_t bytes[40];

    snprintf(path, sizeof path, "%s/ballot", machine->settings.data_dir);
    if (disk_peek(&machine->disk, path, durable, (uint64_t)slot * BALLOT_SLOT_BYTES, bytes, sizeof bytes) <
            sizeof bytes ||
        memcmp(bytes, "BLLT", 4) != 0 || bytes_get_u64(bytes + 32) != bytes_checksum(bytes, 32))
        return false;
    *sequence = bytes_get_u64(bytes + 8);
    *ballot = (struct ballot){bytes_get_u64(bytes + 16), (raft_id)(int64_t)bytes_get_u64(bytes + 24)};
    return true;
}

static bool newest_ballot(struct machine *machine, bool durable, struct ballot *ballot)
{
    uint64_t sequences[2] = {0, 0};
    struct ballot ballots[2];
    bool valid[2];

    for (int slot = 0; slot < 2; slot++)
        valid[slot] = ballot_read(machine, durable, slot, &sequences[slot], &ballots[slot]);
    *ballot = ballots[valid[1] && (!valid[0] || sequences[1] > sequences[0]) ? 1 : 0];
    return valid[0] || valid[1];
}

static void check_next_ballot(const struct machine *machine, struct ballot old, struct ballot next)
{
    if (next.term < old.term)
        sim_fail("the durable term of node %d went back from %" PRIu64 " to %" PRIu64, machine->id, old.term,
                 next.term);
    if (next.term == old.term && old.voted_for != NO_ONE && next.voted_for != old.voted_for)
        sim_fail("node %d voted for %d and then for %d in term %" PRIu64, machine->id, old.voted_for, next.voted_for,
                 next.term);
}

void check_ballot_synced(struct machine *machine)
{
    struct ghost *ghost = &machine->ghost;
    struct ballot ballot;

    if (!check_judges(machine) || !newest_ballot(machine, true, &ballot))
        return;
    check_next_ballot(machine, ghost->durable, ballot);
    ghost->durable = ballot;
    if (ballot.voted_for == NO_ONE)
        return;
    ghost->votes = list_reserve(ghost->votes, &ghost->votes_room, ballot.term);
    if (ghost->votes[ballot.term] != 0 && ghost->votes[ballot.term] != ballot.voted_for && !ghost->emptied)
        sim_fail("node %d voted for %d and then for %d in term %" PRIu64, machine->id, ghost->votes[ballot.term],
                 ballot.voted_for, ballot.term);
    ghost->votes[ballot.term] = ballot.voted_for;
}

void check_ballot_step(const struct machine *machine, const struct server *server)
{
    const struct ballot *durable = &machine->ghost.durable;

    if (!server->waiting && (server->current_term != durable->term || server->voted_for != durable->voted_for))
        sim_fail("node %d acts on a vote for %d in term %" PRIu64 ", but its durable vote is for %d in term %" PRIu64,
                 machine->id, server->voted_for, server->current_term, durable->voted_for, durable->term);
}

raft_term check_written_term(struct machine *machine)
{
    struct ballot ballot;

    return newest_ballot(machine, false, &ballot) ? ballot.term : 0;
}

bool check_is_protected(struct machine *machine)
{
    uint64_t first, second;
    struct ballot ballot;

    return machine->ghost.log.frame_is_witness && ballot_read(machine, true, 0, &first, &ballot) &&
           ballot_read(machine, true, 1, &second, &ballot) && first == second;
}

void check_disk_changed(struct machine *machine)
{
    struct ballot ballot;

    if (!check_judges(machine))
        return;
    if (!newest_ballot(machine, true, &ballot))
        machine->ghost.durable = (struct ballot){.term = 0, .voted_for = NO_ONE};
    durable_read_again(machine);
}

/* The machine's promises are gone. Its earlier votes and entries still count, because others have relied on them. */
void check_disk_emptied(struct machine *machine)
{
    struct ghost *ghost = &machine->ghost;

    ghost->emptied = true;
    ghost->emptied_us = the_sim->now_us;
    ghost->durable = (struct ballot){.term = 0, .voted_for = NO_ONE};
    ghost->hurt.degree = HURT_NOT;
    free(ghost->log.frames);
    ghost->log = (struct durable_log){.list = ghost->log.list, .room = ghost->log.room};
}

/* ---- Roles ---- */

/* Returns whether a vote still counts. It does if the disk has the vote or a later term, because terms never go back.
 * It also counts if the data folder was lost or damaged, because others have relied on it. */
static bool keeps_vote(struct machine *voter, raft_id leader, raft_term term)
{
    struct ballot ballot;

    if (vote_in(&voter->ghost, term) != leader)
        return false;
    return voter->ghost.emptied || voter->disk.decayed ||
           (newest_ballot(voter, true, &ballot) &&
            (ballot.term > term || (ballot.term == term && ballot.voted_for == leader)));
}

static void check_votes_of_leader(const struct machine *leader, raft_term term)
{
    id_set votes = 0, electors = leader->ghost.electors;

    for (int i = 0; i < the_sim->machine_count; i++)
        if (keeps_vote(the_sim->machines[i], leader->id, term))
            votes |= ids_of(the_sim->machines[i]->id);
    if (!ids_are_majority(votes, electors))
        sim_fail("node %d leads term %" PRIu64 " with durable votes of only %d of %d voters", leader->id, term,
                 ids_count(votes & electors), ids_count(electors));
}

static void check_new_leader(struct machine *machine, raft_term term)
{
    struct sim *sim = the_sim;

    if (leader_in(sim, term) != 0)
        sim_fail("node %d leads term %" PRIu64 ", which node %d has led", machine->id, term, leader_in(sim, term));
    sim->leaders = list_reserve(sim->leaders, &sim->leaders_room, term);
    sim->leaders[term] = machine->id;
    sim->elections++;
    if (term > sim->led_term)
        sim->led_term = term;
    machine->ghost.leads_since_us = sim->now_us;
    if (sim->scripted)
        return; /* the test plays the voters */
    machine->ghost.electors = lineup_in_log(machine, 0).voters;
    check_votes_of_leader(machine, term);
}

void check_role(struct machine *machine, raft_term term, bool leads)
{
    struct ghost *ghost = &machine->ghost;

    if (!check_judges(machine))
        return;
    if (term != ghost->durable.term)
        sim_fail("node %d is in term %" PRIu64 ", but its durable term is %" PRIu64, machine->id, term,
                 ghost->durable.term);
    if (++machine->life->roles_since_mail > ROLES_AT_ONCE_MAX)
        sim_fail("node %d changes its role again and again without taking mail", machine->id);
    if (leads && (!ghost->leads || ghost->term != term))
        check_new_leader(machine, term);
    ghost->leads = leads;
    ghost->term = term;
}

/* ---- Sent messages ---- */

static void check_term_sent(const struct machine *machine, const struct message *message)
{
    raft_term durable = machine->ghost.durable.term;
    bool names_next = message->type_of_message == REQUEST_PRE_VOTE;

    if (message->type_of_message == RESPONSE_PRE_VOTE && message->vote_granted)
        return; /* the message has the term that it was asked about */
    if (message->curr_term != durable + (names_next ? 1 : 0))
        sim_fail("node %d sends curr_term=%" PRIu64 " in %s, but its durable term is %" PRIu64, machine->id,
                 message->curr_term, message_type_name(message->type_of_message), durable);
}

static void check_vote_sent(const struct machine *machine, raft_id chosen)
{
    if (machine->ghost.durable.voted_for != chosen)
        sim_fail("node %d reveals a vote for %d, but its durable vote is for %d", machine->id, chosen,
                 machine->ghost.durable.voted_for);
}

void check_sending(struct machine *machine, raft_id to, const struct message *message)
{
    if (!check_judges(machine))
        return;
    check_term_sent(machine, message);
    check_round_sent(machine, message);
    if (message->type_of_message == RESPONSE_VOTE && message->vote_granted)
        check_vote_sent(machine, to);
    if (message->type_of_message == REQUEST_VOTE)
        check_vote_sent(machine, machine->id);
    if (message->type_of_message == REQUEST_VOTE || message->type_of_message == REQUEST_PRE_VOTE) {
        check_standing(machine);
        check_debt_allows(machine, sim_server(the_sim, machine->id));
    }
    if (message->vote_granted)
        check_vote_granted(machine, to, message);
    if (message->vote_granted || message->type_of_message == REQUEST_VOTE ||
        message->type_of_message == REQUEST_PRE_VOTE)
        check_free_to_elect(machine, message);
    if (message->type_of_message == RESPONSE_APPEND_ENTRIES)
        check_acknowledgement(machine, to, message);
    if ((message->type_of_message == REQUEST_APPEND_ENTRIES || message->type_of_message == TIMEOUT_NOW) &&
        leader_in(the_sim, message->curr_term) != machine->id)
        sim_fail("node %d sends a message as leader of term %" PRIu64 ", but it never led that term", machine->id,
                 message->curr_term);
    if (message->type_of_message == REQUEST_INSTALL_SNAPSHOT && message->term_begin_index == 0)
        sim_fail("node %d sends a snapshot that a follower could not check for a rollback", machine->id);
}

/* ---- Running leaders ---- */

void check_answer_arrived(struct machine *machine, raft_id from)
{
    machine->ghost.answered_us[sim_machine(the_sim, from)->position] = the_sim->now_us;
}

/* How much longer a leader may lead if it was told to stop, or if its disk has failed. */
static int64_t ending_us(const struct machine *machine)
{
    if (machine->ghost.stop_asked)
        return HAND_OVER_US + NODE_LAST_WORDS_US;
    return machine->disk.failed ? NODE_LAST_WORDS_US : 0;
}

static void check_quorum_of(const struct sim *sim, const struct machine *machine)
{
    const struct ghost *ghost = &machine->ghost;
    int64_t since_us = sim->now_us - 2 * machine->settings.election_timeout_max_us - ending_us(machine);
    id_set heard = ids_of(machine->id);

    if (ghost->leads_since_us > since_us || machine->life->resumed_us > since_us)
        return;
    for (int i = 0; i < sim->machine_count; i++)
        if (ghost->answered_us[i] > since_us)
            heard |= ids_of(sim->machines[i]->id);
    if (!ids_are_majority(heard, ghost->lineup.voters))
        sim_fail("node %d still leads term %" PRIu64 ", though no majority has answered for a long time", machine->id,
                 ghost->term);
}

void check_leaders(struct sim *sim)
{
    sim->check_due_us = sim->now_us + CHECK_EVERY_US;
    for (int i = 0; i < sim->machine_count && !sim->scripted; i++) {
        const struct machine *machine = sim->machines[i];

        if (machine->life == NULL || !machine->ghost.leads)
            continue;
        check_votes_of_leader(machine, machine->ghost.term);
        if (!machine->life->paused)
            check_quorum_of(sim, machine);
    }
}

/* ---- Lives ---- */

static void forget_role(struct machine *machine)
{
    machine->ghost.leads = false;
    machine->ghost.stop_asked = false;
    machine->ghost.term = 0;
}

/* The disk must still have all promises that were durable when the last life ended. */
void check_life_began(struct machine *machine)
{
    struct ballot ballot;

    forget_role(machine);
    check_log_life_began(machine);
    if (!check_judges(machine))
        return;
    if (newest_ballot(machine, true, &ballot))
        check_next_ballot(machine, machine->ghost.durable, ballot);
    durable_read_again(machine);
}

void check_life_ended(struct machine *machine)
{
    forget_role(machine);
}

void check_fini(struct sim *sim)
{
    for (int i = 0; i < sim->machine_count; i++)
        free(sim->machines[i]->ghost.votes);
    free(sim->leaders);
    check_log_fini(sim);
    check_machine_fini(sim);
}
