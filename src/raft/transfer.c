#include "raft/transfer.h"

#include <assert.h>

#include "raft/server.h"

void transfer_tell_to_stand(struct server *server, raft_id id)
{
    assert(server->role == LEADER);
    assert(server->handover.told_term < server->current_term); /* two successors would split the votes */
    server->handover.told_term = server->current_term;
    log_info(server->log, "Handing over to %d", id);
    struct message request = {.type_of_message = TIMEOUT_NOW, .curr_term = server->current_term};
    request.is_chosen = id == server->handover.successor_id && server->handover.reason == RESIGNATION_TRANSFER;
    evidence_resign(server, true);
    evidence_announce(server, id);
    evidence_tell(server, &request);
    server_send(server, id, &request);
}

void transfer_plan(struct server *server, raft_id successor_id, enum resignation reason)
{
    server->handover.successor_id = successor_id;
    server->handover.reason = reason;
    server->handover.due_us = server->now_us + server->settings.election_timeout_max_us;
    server->heartbeats.due_us = server->now_us; /* even in an idle cluster, an answer then lets us go on */
}

void transfer_go_on(struct server *server)
{
    raft_index last = raft_log_last_index(&server->raft_log);
    const struct peer *next = &server->peers[server_find(server, server->handover.successor_id)];
    bool awaits_commit = server->commit_index < last &&
                         (server->handover.reason != RESIGNATION_DISK || disk_stall_allows_commits(server));
    if (next->progress.match_index < last || awaits_commit || !next->connected[CHANNEL_URGENT])
        return;
    transfer_tell_to_stand(server, next->id);
    if (server->handover.reason == RESIGNATION_DISK)
        disk_stall_step_down(server, server->disk_stall.waited_us);
    else
        server_transition(server, FOLLOWER, "planned hand-over to %d", next->id);
}
