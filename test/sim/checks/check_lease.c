/* check_lease.c - checks leases in every run that has them (raft/requests/lease.h).
 *
 * - While a leader's lease holds, no node has been elected in a later term. So no other node commits anything new.
 * - A lease rests on the promises of a majority of the voters.
 * - While the leader counts on a promise, its giver is bound by it, whatever their clocks' speeds and across restarts.
 * - That node neither asks for nor grants a vote or a pre-vote for a later term.
 * - A lease ends by the boot clock.
 * - A node never takes a promise back, and takes part in no pre-vote before it ends, even if nobody counts on it.
 *
 * Only the first one matters to clients. The others fail long before a run has the bad luck to break it. */
#include <inttypes.h>

#include "raft/repair/healing.h"
#include "raft/requests/lease.h"
#include "raft/quorum.h"
#include "sim/world.h"

/* Returns a machine's server if it would answer a query without a round now, and otherwise NULL. */
static const struct server *holder_on(const struct machine *machine)
{
    const struct server *server = machine->ghost.leads ? sim_server(the_sim, machine->id) : NULL;
    struct life *running = the_sim->life;

    if (server == NULL || server->configuration.lease_us == 0)
        return NULL;
    the_sim->life = machine->life; /* for its clocks */
    bool holds = lease_holds(server);
    the_sim->life = running;
    if (holds && lease_until_us(server) <= life_clock_us(machine->life, the_sim->now_us))
        sim_fail("node %d holds a lease that has ended by its boot clock", machine->id);
    return holds ? server : NULL;
}

bool check_holds_lease(const struct machine *leader)
{
    return holder_on(leader) != NULL;
}

static void check_majority(const struct machine *leader, const struct server *holder)
{
    id_set ids = ids_of(leader->id);

    for (int i = 0; i < holder->peer_count; i++)
        if (holder->peers[i].bound_us > life_clock_us(leader->life, the_sim->now_us))
            ids |= ids_of(holder->peers[i].id);
    if (!check_is_majority(leader, ids))
        sim_fail("node %d holds a lease without the promises of a majority", leader->id);
}

/* Returns for how much more simulated time a leader counts on a voter's promise. Not positive: it does not. */
static int64_t counted_us(const struct machine *leader, const struct server *holder, const struct server *voter)
{
    int position = server_find(holder, voter->settings.id);

    if (position < 0)
        return 0;
    struct data_id listed = quorum_data_id(holder, position);
    if (!data_id_equal(&listed, &voter->data_id))
        return 0;
    return life_moment_us(leader->life, holder->peers[position].bound_us) - the_sim->now_us;
}

/* Returns how long a voter would promise if it started now. A node with a debt may have lost its CONFIG entry, so it
 * does not go by that (lease_promise_longest). */
static int64_t promised_at_start_us(const struct server *voter)
{
    int64_t longest_us = healing_has_debt(voter) ? voter->settings.election_timeout_min_us : 0;

    return longest_us > voter->configuration.lease_us ? longest_us : voter->configuration.lease_us;
}

static void check_promises(const struct machine *leader, const struct server *holder)
{
    for (int i = 0; i < the_sim->machine_count; i++) {
        const struct machine *machine = the_sim->machines[i];
        const struct server *voter = sim_server(the_sim, machine->id);

        if (voter == NULL)
            continue;
        int64_t free_us = life_moment_us(machine->life, voter->lease.promised_us + machine->life->slept_us);
        if (the_sim->now_us + counted_us(leader, holder, voter) > free_us)
            sim_fail("node %d counts on node %d for longer than that one has promised", leader->id, machine->id);
        int64_t anew_us = life_clock_us(machine->life, the_sim->now_us) + promised_at_start_us(voter);
        if (the_sim->now_us + counted_us(leader, holder, voter) > life_moment_us(machine->life, anew_us))
            sim_fail("node %d counts on node %d for longer than a restart would bind it", leader->id, machine->id);
    }
}

void check_lease_step(struct machine *machine, const struct server *server)
{
    const struct sim *sim = the_sim;

    if (server->lease.promised_us < machine->life->promised_us)
        sim_fail("node %d takes a promise back", machine->id);
    machine->life->promised_us = server->lease.promised_us;
    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *holder = holder_on(sim->machines[i]);

        if (holder == NULL)
            continue;
        if (holder->current_term < sim->led_term)
            sim_fail("node %d holds a lease in term %" PRIu64 ", but term %" PRIu64 " has had a leader",
                     holder->settings.id, holder->current_term, sim->led_term);
        check_majority(sim->machines[i], holder);
        check_promises(sim->machines[i], holder);
    }
}

void check_free_to_elect(const struct machine *machine, const struct message *message)
{
    /* A later round may follow a hand-over, which has released the candidate. */
    bool stands =
        message->type_of_message == REQUEST_PRE_VOTE && sim_server(the_sim, machine->id)->campaign.rounds_failed == 0;

    if ((stands || message->type_of_message == RESPONSE_PRE_VOTE) && clock_now_us() < machine->life->promised_us)
        sim_fail("node %d sends %s in spite of its promise", machine->id, message_type_name(message->type_of_message));
    for (int i = 0; i < the_sim->machine_count; i++) {
        const struct server *holder = holder_on(the_sim->machines[i]);

        if (holder != NULL && holder->current_term < message->curr_term &&
            counted_us(the_sim->machines[i], holder, sim_server(the_sim, machine->id)) > 0)
            sim_fail("node %d sends %s while the lease of node %d counts on its promise", machine->id,
                     message_type_name(message->type_of_message), holder->settings.id);
    }
}
