#include "raft/vouch.h"

#include <sys/param.h>

#include "raft/replication.h"
#include "raft/server.h"

#define STRAGGLER_US 100000

/* ---- Vouching ---- */

/* If the holder of a vouch died, reads would have to wait until such a voter has caught up. */
static bool has_straggler(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (quorum_is_voter(server, i) && server_is_answered(server, i) &&
            (server->peers[i].install.sending || lag_us(server, i) > 2 * server->peers[i].min_rtt.us + STRAGGLER_US))
            return true;
    return false;
}

/* Vouches do not pay between near nodes. If a disk is short of room, the entry may never be committed. */
static bool is_worthwhile(const struct server *server, int position)
{
    return min_rtt_interval_us(server->heartbeats.majority_rtt_us, server->settings.far_us) != 0 &&
           server->peers[position].vouch.is_wanted && server->configuration.lease_us == 0 &&
           server->room.least == MAILRAFT_ROOM_ENOUGH && server->now_us >= server->vouch_pause_us &&
           !has_straggler(server);
}

/* The leader must be the first to commit a CONFIG entry, because it changes the majority. The same holds for the first
 * entry of its term, because counting replicas does not commit entries of earlier terms (the paper's Figure 8). */
static bool is_safe(const struct server *server, int position)
{
    return quorum_counts(server, position) && quorum_has_with(server, position) && server_is_settled(server) &&
           server->commit_index >= server->term_begin_index;
}

static bool may_vouch(const struct server *server, int position)
{
    return is_worthwhile(server, position) && is_safe(server, position);
}

bool vouch_await(struct server *server, raft_id id, raft_index index)
{
    int position = server_find(server, id);
    if (position < 0 || !may_vouch(server, position))
        return false;
    struct peer *peer = &server->peers[position];
    peer->vouch.awaited_index = MAX(peer->vouch.awaited_index, index);
    progress_end_rest(&peer->progress);
    return true;
}

/* Returns 0 if no vouch is due. An entry that has not been sent gets none, because reads would then wait for more than
 * a round trip. */
static raft_index due_index(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    raft_index sent_index = MIN(peer->vouch.awaited_index, peer->progress.next_index - 1);
    raft_index index = MIN(sent_index, server->raft_log.durable_index);
    return index > MAX(peer->vouch.index, server->commit_index) && may_vouch(server, position) ? index : 0;
}

void vouch_put(struct server *server, int position, struct message *request)
{
    request->vouched_index = due_index(server, position);
    if (request->vouched_index == 0)
        return;
    server->peers[position].vouch.index = request->vouched_index;
    if (server->vouched_index <= server->commit_index)
        server->vouched_us = server->now_us;
    server->vouched_index = MAX(server->vouched_index, request->vouched_index);
}

void vouch_send(struct server *server)
{
    for (int i = 0; i < server->peer_count; i++) {
        if (due_index(server, i) == 0)
            continue;
        struct message request = replication_request(server, i);
        vouch_put(server, i, &request);
        server_send_over(server, server->peers[i].id, CHANNEL_BULK, &request, NULL);
    }
}

/* ---- Reads during a stall ---- */

void vouch_lose_holder(struct server *server, struct vouch *vouch)
{
    vouch->is_wanted = false;
    server->lost_vouch_index = MAX(server->lost_vouch_index, vouch->index);
}

raft_index vouch_commit_bound(const struct server *server, uint64_t round)
{
    raft_index bound = server->lost_vouch_index;
    for (int i = 0; i < server->peer_count; i++) {
        const struct vouch *vouch = &server->peers[i].vouch;
        bool has_reported = server->peers[i].answered_round >= round;
        bound = MAX(bound, has_reported ? MIN(vouch->index, vouch->reported_index) : vouch->index);
    }
    return bound;
}

bool vouch_is_overdue(const struct server *server)
{
    int64_t usual_us = 2 * server->heartbeats.majority_rtt_us + REPLICATION_REST_US;
    return server->vouched_index > server->commit_index &&
           server->now_us - MAX(server->heartbeats.committed_us, server->vouched_us) > usual_us;
}

/* ---- Taking and ending ---- */

/* A vouch is for the data directory that counts as a voter. An emptied one with the same node ID must not use it. */
void vouch_take(struct server *server)
{
    const struct message *request = server->message;
    if (request->vouched_index > server->vouched_index && data_id_equal(&request->data_id, &server->data_id))
        server->vouched_index = request->vouched_index;
}

void vouch_end_term(struct server *server)
{
    server->vouched_index = server->lost_vouch_index = 0;
    for (int i = 0; i < server->peer_count; i++)
        server->peers[i].vouch = (struct vouch){.is_wanted = false};
}
