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
    assert(trials->held.first == NULL || trials->exclusive);
    if (trials->exclusive && route_may_lead_others(server)) /* otherwise nothing would release the held commands */
        assert(trials->term != 0 || trials->waiting.first != NULL);
}

void server_check(const struct server *server)
{
    assert(server->letter == NULL);
    assert(!server->waiting || server->saving.ballot.term >= server->current_term);
    check_role(server);
    check_log(server);
    check_trials(server);
}
