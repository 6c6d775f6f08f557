#include "raft/invariants.h"

#include <assert.h>

static void check_role(const struct server *server)
{
    assert(server->leader_id == NO_ONE || server_find(server, server->leader_id) >= 0);
    if (server->role != LEADER) {
        assert(server->leader_id != server->settings.id);
        assert(server->role != CANDIDATE || server->campaign.phase != VOTING ||
               server->voted_for == server->settings.id);
        return;
    }
    assert(!server->waiting);
    assert(server->voted_for == server->settings.id);
    assert(server->leader_id == server->settings.id);
    assert(server->configuration.index > server->term_begin_index || quorum_has(server, server->campaign.granted));
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self)
            progress_check(&server->peers[i].progress, raft_log_last_index(&server->raft_log));
}

static void check_log(const struct server *server)
{
    raft_log_check(&server->raft_log);
    assert(raft_log_last_term(&server->raft_log) <= server->current_term);
    assert(server->commit_index <= raft_log_last_index(&server->raft_log));
    assert(server->handed_index <= server->commit_index);
    assert(server->applied_index <= server->handed_index);
    assert(server->configuration.index <= raft_log_last_index(&server->raft_log));
    assert(server->proposals.pending_count <= server->proposals.pending_room);
    if (server->proposals.pending_count > 0) /* once an entry is handed over, the applier answers its proposer */
        assert(server->proposals.pending[server->proposals.pending_first].index > server->handed_index);
}

static void check_trials(const struct server *server)
{
    const struct trials *trials = &server->trials;
    assert(trials->term <= server->current_term);
    assert(trials->tried.first == NULL || trials->term != 0);
    assert(trials->held.first == NULL || trials_hold_commands(server));
    if (trials->exclusive && route_may_lead_others(server)) /* otherwise nothing would release the held commands */
        assert(trials->term != 0 || trials->waiting.first != NULL);
}

/* Lists can be long, and this runs after every letter. So only their ends are checked. */
static void check_reads(const struct server *server)
{
    const struct reads *reads = &server->reads;
    if (server->role != LEADER) { /* a query that outlived its term could be confirmed by a round of a later one */
        assert(reads->gathered.first == NULL);
        assert(reads->confirming.first == NULL);
        assert(reads->confirmed.first == NULL);
    }
    if (reads->gathered.first != NULL) /* before that entry, a new leader does not know what is committed */
        assert(reads->gathered.last->index >= server->term_begin_index);
    if (reads->confirming.first != NULL) {
        assert(reads->confirming.first->number > server->heartbeats.earlier_rounds);
        assert(reads->confirming.first->number <= reads->confirming.last->number);
        assert(reads->confirming.last->number <= server->heartbeats.round);
    }
    if (reads->confirmed.first != NULL) {
        assert(reads->confirmed.first->index > server->handed_index); /* otherwise nothing would hand it over */
        assert(reads->confirmed.first->index <= raft_log_last_index(&server->raft_log));
    }
}

/* A follower's barrier has its index from the leader, so nothing is asserted of that. */
static void check_barriers(const struct server *server)
{
    const struct barriers *barriers = &server->barriers;
    if (barriers->waiting.first != NULL) {
        assert(barriers->waiting.last->proposer.link.peer == 0); /* only our own barriers wait here */
        assert(!barriers->waiting.last->proposer.is_patient || barriers->waiting.last->due_us == CLOCK_NEVER);
    }
    assert(barriers->queries.first ==
           NULL); /* a snapshot could otherwise replace the state that they have waited for */
}

static void check_lease(const struct server *server)
{
    if (server->role != LEADER || server->configuration.lease_us == 0)
        return;
    int64_t sent_us = server->lease.round_boot_us[server->heartbeats.round % ROUNDS_KEPT];
    for (int i = 0; i < server->peer_count; i++) /* a promise counts from when its heartbeat left */
        assert(server->peers[i].bound_us <= sent_us + server->configuration.lease_us);
    if (server->handover.told_term == server->current_term) /* promises do not hold against our successor */
        assert(lease_until_us(server) == 0);
}

static void check_transfer(const struct server *server)
{
    const struct handover *handover = &server->handover;
    if (handover->successor_id != 0) {
        assert(server->role == LEADER);
        assert(handover->successor_id != server->settings.id);
        assert(server_find(server, handover->successor_id) >= 0);
        assert(!route_may_lead_others(server)); /* otherwise the successor might never catch up */
    }
    if (server->role == LEADER && handover->told_term == server->current_term)
        assert(server->stop_phase != RUNNING);
}

void server_check(const struct server *server)
{
    assert(server->letter == NULL);
    assert(!server->waiting || server->saving.ballot.term >= server->current_term);
    check_role(server);
    check_log(server);
    check_trials(server);
    check_reads(server);
    check_barriers(server);
    check_lease(server);
    check_transfer(server);
}
