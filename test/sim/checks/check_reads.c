/* check_reads.c - checks in every run how a leader confirms reads: queries, barriers, and trials without effects
 * (raft/requests/reads.h).
 *
 * - A read is confirmed only if a majority is known to have followed the leader after the read arrived, or if the
 *   leader has a lease. The voters are those of the leader's newest CONFIG entry, with the folders that it lists.
 * - A voter has followed the leader if it has answered, in this term, a round that first left after the read arrived.
 *   The voter that has forwarded the read in this term counts, too.
 * - A read stops waiting only if it is confirmed, or if the leader refuses all reads.
 * - If a follower is the first to commit an entry (raft/vouch.h), a read that then arrives at its leader waits for that
 *   entry, whatever the followers report later.
 *
 * A read that breaks these rules seldom returns a stale value, because that also needs a new leader at just this time.
 * An answer that passes none of the leader's stages is not seen here. Only its stale value would show it.
 *
 * One step of a server may take a read and confirm it. So the linker passes the calls of two functions through this
 * file (tests.mk). */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/world.h"

/* A read that waits for its confirmation. */
struct waiting_read {
    const struct letter *letter;
    uint64_t sent_round; /* the newest round that had left when the read arrived */
    raft_id sender;      /* has forwarded it in the leader's term; 0: no member has */
};

/* ---- Rounds ---- */

void check_round_sent(struct machine *machine, const struct message *message)
{
    struct read_record *record = &machine->life->reads;

    if (message->type_of_message == REQUEST_APPEND_ENTRIES && message->round > record->sent_round)
        record->sent_round = message->round;
}

void check_round_answered(struct life *life, const struct message *message)
{
    const struct machine *voter = sim_find_machine(the_sim, message->server_id);

    if (voter == NULL || message->type_of_message != RESPONSE_APPEND_ENTRIES ||
        message->curr_term != life->machine->ghost.term ||
        message->request_incarnation != mailbox_incarnation(life->mailbox))
        return;
    if (message->round > life->reads.answered_rounds[voter->position])
        life->reads.answered_rounds[voter->position] = message->round;
}

/* ---- Majorities ---- */

bool check_is_majority(const struct machine *leader, id_set ids)
{
    const struct server *server = sim_server(the_sim, leader->id);
    const struct lineup lineup = lineup_in_log(leader, 0);

    for (int i = 0; i < server->peer_count && lineup.index != 0; i++) {
        const struct peer *peer = &server->peers[i];

        if (!data_id_equal(&lineup.data_ids[peer->id], i == server->self ? &server->data_id : &peer->hello.data_id))
            ids &= ~ids_of(peer->id);
    }
    return ids_are_majority(ids, lineup.voters);
}

static id_set followers_since(const struct machine *leader, const struct waiting_read *read)
{
    id_set ids = ids_of(leader->id);

    for (int i = 0; i < the_sim->machine_count; i++)
        if (leader->life->reads.answered_rounds[i] > read->sent_round)
            ids |= ids_of(the_sim->machines[i]->id);
    return ids;
}

static void check_confirmed(const struct machine *leader, const struct server *server, const struct waiting_read *read)
{
    id_set followers = followers_since(leader, read), voters = lineup_in_log(leader, 0).voters;
    enum confirmation how;

    if (server->role != LEADER)
        sim_fail("node %d confirms a read, but does not lead", leader->id);
    if (check_is_majority(leader, followers))
        how = CONFIRMED_BY_ROUND;
    else if (check_is_majority(leader, followers | ids_of(read->sender)))
        how = read->letter->kind == LETTER_READ ? CONFIRMED_BY_QUERY : CONFIRMED_BY_BARRIER;
    else if (check_holds_lease(leader))
        how = CONFIRMED_BY_LEASE;
    else
        sim_fail("node %d confirms a read without a majority: only %d of %d voters have followed it since", leader->id,
                 ids_count((followers | ids_of(read->sender)) & voters), ids_count(voters));
    the_sim->confirmations[how]++;
}

/* ---- Entries that a follower commits first ---- */

static bool has_probe(const struct read_record *record, const struct server *leader)
{
    return leader->role == LEADER && leader->current_term == record->probe_term &&
           leader->commit_index < record->probe_index;
}

static void check_probe(const struct read_record *record, const struct server *leader)
{
    if (has_probe(record, leader) && reads_awaited_index(leader, &record->probe) < record->probe_index)
        sim_fail("a read on leader %d skips entry %" PRIu64 ", which a follower has committed", leader->settings.id,
                 record->probe_index);
}

void check_own_commit(const struct server *follower, raft_index index)
{
    struct server *leader = follower->leader_id != NO_ONE ? sim_server(the_sim, follower->leader_id) : NULL;

    if (leader == NULL || leader->role != LEADER || leader->current_term != follower->current_term)
        return;
    struct read_record *record = &sim_machine(the_sim, follower->leader_id)->life->reads;
    bool wants_reports = leader->reads.wants_reports;

    the_sim->tally.own_commits++;
    if (reads_index(leader) < index)
        sim_fail("node %d has committed entry %" PRIu64 ", but reads on its leader do not wait for it",
                 follower->settings.id, index);
    reads_set_index(leader, &record->probe, 0);
    leader->reads.wants_reports = wants_reports; /* the probe must not change the run */
    record->probe_index = index;
    record->probe_term = leader->current_term;
    check_probe(record, leader);
}

/* ---- The reads that wait ---- */

/* Returns the record for a read that arrives now. Its sender does not count if the FORWARD has another term. A query
 * that a trial has held back counts as arriving when it is released. */
static struct waiting_read arriving(const struct life *life, const struct server *server, const struct letter *letter)
{
    const struct message *message = server->message;
    bool is_stale = message != NULL && message->type_of_message == FORWARD &&
                    message->server_id == letter->proposer.link.peer && message->curr_term != server->current_term;

    return (struct waiting_read){letter, life->reads.sent_round, is_stale ? 0 : letter->proposer.link.peer};
}

static void add_waiting(struct read_record *record, struct waiting_read read)
{
    if (record->waiting_count == record->waiting_room) {
        record->waiting_room = record->waiting_room == 0 ? 16 : 2 * record->waiting_room;
        struct waiting_read *grown = realloc(record->waiting, record->waiting_room * sizeof *grown);
        assert(grown != NULL);
        record->waiting = grown;
    }
    record->waiting[record->waiting_count++] = read;
}

/* Finds the waiting read with the same letter, moves it into *read, and removes it from the list. There may be none. */
static void take_waiting(struct read_record *record, struct waiting_read *read)
{
    for (size_t i = 0; i < record->waiting_count; i++)
        if (record->waiting[i].letter == read->letter) {
            *read = record->waiting[i];
            memmove(&record->waiting[i], &record->waiting[i + 1], (--record->waiting_count - i) * sizeof *read);
            return;
        }
}

static size_t count_letters(const struct letter_list *list)
{
    size_t count = 0;

    for (const struct letter *letter = list->first; letter != NULL; letter = letter->next)
        count++;
    return count;
}

void check_reads_step(const struct machine *machine, const struct server *server)
{
    size_t count = count_letters(&server->reads.gathered) + count_letters(&server->reads.confirming);

    if (!the_sim->scripted && count != machine->life->reads.waiting_count)
        sim_fail("node %d has %zu reads that are neither confirmed nor refused, but %zu wait", machine->id,
                 machine->life->reads.waiting_count, count);
    check_probe(&machine->life->reads, server);
}

/* ---- The wrapped functions ---- */

void real_list_add(struct letter_list *list, struct letter *letter) __asm__("__real_letter_list_add");
void wrapped_list_add(struct letter_list *list, struct letter *letter) __asm__("__wrap_letter_list_add");
void real_abandon(struct server *server) __asm__("__real_reads_abandon");
void wrapped_abandon(struct server *server) __asm__("__wrap_reads_abandon");

/* Returns the running life's server, or NULL if it is not judged, as when the test plays the other nodes. */
static const struct server *judged_server(void)
{
    const struct life *life = the_sim != NULL && !the_sim->scripted ? the_sim->life : NULL;

    return life != NULL && life->node != NULL && check_judges(life->machine) ? node_server(life->node) : NULL;
}

void wrapped_list_add(struct letter_list *list, struct letter *letter)
{
    const struct server *server = judged_server();

    real_list_add(list, letter);
    if (server == NULL || (list != &server->reads.gathered && list != &server->reads.confirmed))
        return;
    struct life *life = the_sim->life;
    struct waiting_read read = arriving(life, server, letter);

    if (list == &server->reads.gathered) {
        add_waiting(&life->reads, read);
    } else {
        take_waiting(&life->reads, &read);
        check_confirmed(life->machine, server, &read);
    }
}

void wrapped_abandon(struct server *server)
{
    the_sim->life->reads.waiting_count = 0;
    real_abandon(server);
}
