#include "raft/report/liveness.h"

#include <sys/param.h>

#include "raft/server.h"

#define SILENT_US 1000000 /* a shorter hiccup is not worth moving clients */
#define GONE_US   60000000

/* Takes a view, and has the clients' thread told if that is news. Until a term's first view, that thread goes by our
 * own connections. */
static void set_down(struct server *server, member_set down)
{
    for (int i = 0; i < server->peer_count; i++) {
        struct peer *peer = &server->peers[i];
        bool is_down = peer->place >= 0 && (down >> peer->place & 1U) != 0;
        bool differs_from_own_view = i != server->self && is_down == peer->connected[CHANNEL_URGENT];
        server->routing.members_changed |=
            is_down != peer->is_down || (server->liveness_term != server->current_term && differs_from_own_view);
        peer->is_down = is_down;
    }
    server->liveness_term = server->current_term;
}

static bool seems_down(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (!peer->connected[CHANNEL_URGENT])
        return true;
    if (server->role != LEADER)
        return peer->probed_us != 0 && server->now_us - peer->probed_us >= links_patience_us(server);
    return links_are_stuck(server, position) || peer->is_memory_full ||
           (peer->is_down && (!peer->has_answered || peer->loading)) ||
           (!server_is_answered(server, position) && server->now_us - peer->answered_sent_us >= SILENT_US);
}

static member_set own_view(const struct server *server)
{
    member_set down = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && server->peers[i].place >= 0 && seems_down(server, i))
            down |= 1U << server->peers[i].place;
    return down;
}

/* If no majority answers, the fault is probably our own, such as a pause. */
void liveness_judge(struct server *server)
{
    if (server->role == LEADER &&
        server->now_us - heartbeat_quorum_us(server) < server->settings.election_timeout_max_us)
        set_down(server, own_view(server));
}

bool liveness_is_gone(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (server->role != LEADER)
        return server->routing.route.open && peer->is_gone;
    int64_t heard_us = MAX(MAX(peer->spoke_us, peer->probed_us), server->started_us);
    return position != server->self && server->now_us - heard_us >= GONE_US;
}

void liveness_describe(const struct server *server, struct message *probe)
{
    for (int i = 0; i < server->peer_count && server->role == LEADER; i++) {
        const struct peer *peer = &server->peers[i];
        if (peer->place < 0)
            continue;
        probe->down_members |= (member_set)peer->is_down << peer->place;
        probe->gone_members |= (member_set)liveness_is_gone(server, i) << peer->place;
    }
}

void liveness_take(struct server *server)
{
    const struct message *probe = server->message;
    if (probe->server_id != server->leader_id || probe->curr_term != server->current_term)
        return;
    if (probe->tolerance_plus_one == 0) /* an older leader sends no view */
        set_down(server, own_view(server));
    else if (probe->prev_index == server->configuration.index)
        set_down(server, probe->down_members);
    for (struct peer *peer = server->peers; peer < server->peers + server->peer_count; peer++)
        peer->is_gone = probe->prev_index == server->configuration.index && peer->place >= 0 &&
                        (probe->gone_members >> peer->place & 1U) != 0;
}

/* Until a new leader has sent its view, a member that was down stays so. */
enum liveness liveness_of(const struct server *server, int position)
{
    if (!server->routing.route.open)
        return LIVENESS_UNKNOWN;
    if (server->peers[position].is_down)
        return LIVENESS_DOWN;
    return server->liveness_term == server->current_term ? LIVENESS_UP : LIVENESS_UNKNOWN;
}
