#include "raft/transfer.h"

#include "raft/server.h"

bool transfer_may_take_over(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return position != server->self && peer->connected[CHANNEL_URGENT] && quorum_counts(server, position) &&
           !links_are_stuck(server, position) && peer->answered_round != server->heartbeats.earlier_rounds &&
           server->now_us - peer->answered_sent_us < server->settings.election_timeout_min_us;
}

/* A member with wrong data would not stand (digest.h), nor would one that loads a snapshot. A damaged one may have a
 * debt, and then would not stand either (healing.h). A member whose disk has less room could not lead for long. */
static bool is_better(const struct server *server, const struct peer *peer, const struct peer *best)
{
    if (peer->parted != best->parted)
        return best->parted;
    if (peer->loading != best->loading)
        return best->loading;
    if (peer->is_damaged != best->is_damaged)
        return best->is_damaged;
    if (peer->room != best->room)
        return peer->room < best->room;
    if (preference_outranks(server, peer, best) || preference_outranks(server, best, peer))
        return preference_outranks(server, peer, best);
    if (peer->progress.match_index != best->progress.match_index)
        return peer->progress.match_index > best->progress.match_index;
    if (peer->answered_round != best->answered_round)
        return peer->answered_round > best->answered_round;
    return peer->round_trip_us < best->round_trip_us;
}

/* Returns the best of the members that pass a test, or NULL if none does. */
static const struct peer *find_best(const struct server *server, bool (*passes)(const struct server *, int position))
{
    const struct peer *best = NULL;
    for (int i = 0; i < server->peer_count; i++)
        if (passes(server, i) && (best == NULL || is_better(server, &server->peers[i], best)))
            best = &server->peers[i];
    return best;
}

void transfer_tell_to_stand(struct server *server, raft_id id)
{
    log_info(server->log, "Handing over to %d", id);
    struct message request = {.type_of_message = TIMEOUT_NOW, .curr_term = server->current_term};
    request.is_chosen = id == server->handover.successor_id && server->handover.reason == RESIGNATION_TRANSFER;
    evidence_resign(server, true);
    evidence_tell(server, &request);
    server_send(server, id, &request);
}

/* ---- Planned ---- */

bool transfer_is_fit(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return position != server->self && quorum_counts(server, position) && server_keeps_up(server, position) &&
           !peer->parted && !peer->is_damaged && peer->room <= server->room.clients &&
           peer->id != server->configuration.leaving_id;
}

raft_id transfer_best(const struct server *server)
{
    const struct peer *best = find_best(server, transfer_is_fit);
    return best != NULL ? best->id : 0;
}

void transfer_plan(struct server *server, raft_id successor_id, enum resignation reason)
{
    server->handover.successor_id = successor_id;
    server->handover.reason = reason;
    server->handover.due_us = server->now_us + server->settings.election_timeout_max_us;
    server->heartbeats.due_us = server->now_us; /* even in an idle cluster, an answer then lets us go on */
}

/* Returns whether our own removal is committed, or is the next step. */
static bool must_leave(const struct server *server)
{
    const struct configuration *configuration = &server->configuration;
    return server->membership.excluded || (server_is_settled(server) && configuration->joining_id == 0 &&
                                           configuration->leaving_id == server->settings.id);
}

/* Hands over when the successor has our whole log, and all of it is committed. */
static void go_on_as_planned(struct server *server)
{
    raft_index last = raft_log_last_index(&server->raft_log);
    const struct peer *next = &server->peers[server_find(server, server->handover.successor_id)];
    if (next->progress.match_index < last || server->commit_index < last || !next->connected[CHANNEL_URGENT])
        return;
    transfer_tell_to_stand(server, next->id);
    server_transition(server, FOLLOWER, "planned hand-over to %d", next->id);
}

static bool may_take_over_now(const struct server *server, int position)
{
    return transfer_may_take_over(server, position) &&
           server->peers[position].progress.match_index == raft_log_last_index(&server->raft_log);
}

bool transfer_check(struct server *server)
{
    if (server->handover.successor_id == 0 || server->stop_phase != RUNNING || server->now_us < server->handover.due_us)
        return true;
    const struct peer *other = find_best(server, may_take_over_now);
    if (other != NULL)
        transfer_tell_to_stand(server, other->id);
    server_transition(server, FOLLOWER, "%d was not ready to take over in time", server->handover.successor_id);
    return false;
}

/* ---- Forced ---- */

/* Equal logs fill equal disks at almost the same time. So an answer counts only if we asked after our disk was full. */
static bool has_more_room(const struct server *server, const struct peer *peer)
{
    return peer->room < server->room.own && peer->answered_sent_us > server->room.own_since_us;
}

static void go_on_if_forced(struct server *server)
{
    bool yields = server->digests.parted || server->room.own != MAILRAFT_ROOM_ENOUGH;
    bool wanted = server->stop_phase == HANDING_OVER || (yields && server->stop_phase == RUNNING);
    const struct peer *next = wanted ? find_best(server, transfer_may_take_over) : NULL;
    if (next == NULL || next->progress.match_index < raft_log_last_index(&server->raft_log))
        return;
    if (server->stop_phase == RUNNING && !server->digests.parted && !has_more_room(server, next))
        return;
    transfer_tell_to_stand(server, next->id);
    if (server->digests.parted)
        server_transition(server, FOLLOWER, "our data is wrong");
    else if (server->stop_phase == RUNNING)
        server_transition(server, FOLLOWER, "the disk of %d has more room than ours", next->id);
    else
        server->stop_phase = HANDED_OVER;
}

bool transfer_begin(struct server *server)
{
    if (find_best(server, transfer_may_take_over) == NULL)
        return false;
    server->stop_phase = HANDING_OVER;
    go_on_if_forced(server);
    return true;
}

/* ---- Both ---- */

void transfer_go_on(struct server *server)
{
    if (server->stop_phase == RUNNING && server->handover.successor_id == 0 && must_leave(server) &&
        transfer_best(server) != 0)
        transfer_plan(server, transfer_best(server), RESIGNATION_REMOVED);
    if (server->stop_phase == RUNNING && server->handover.successor_id != 0)
        go_on_as_planned(server);
    else
        go_on_if_forced(server);
}
