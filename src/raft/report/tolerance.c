#include "raft/report/tolerance.h"

#include <sys/param.h>

#include "raft/server.h"

/* ---- Links ---- */

static bool reaches(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        if (!peer->connected[channel] || peer->reached[channel] == 0)
            return false;
    return !links_are_silent(server, position) && !links_are_stuck(server, position) &&
           credential_check_passes(server, peer);
}

/* Returns the members that a node does not reach, by its own account. */
static member_set unreached_by(const struct server *server, int position)
{
    member_set unreached = 0;
    for (int i = 0; i < server->peer_count; i++) {
        if (i == position || server->peers[i].place < 0)
            continue;
        if (position == server->self ? !reaches(server, i) : (server->peers[position].unreached >> i & 1U) != 0)
            unreached |= 1U << server->peers[i].place;
    }
    return unreached;
}

/* Finds for each place in the list of members the others with which it has no working link. */
static void find_broken_links(const struct server *server, member_set broken[MEMBERS_MAX])
{
    const struct members *members = &server->configuration.members;
    for (int one = 0; one < members->count; one++) {
        member_set unreached = unreached_by(server, server_find(server, members->list[one].id));
        broken[one] |= unreached;
        for (int other = 0; other < members->count; other++)
            broken[other] |= (unreached >> other & 1U) << one;
    }
}

/* ---- Counting, at the leader ---- */

static bool is_dependable(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (!quorum_counts(server, position))
        return false;
    if (position == server->self)
        return !healing_is_due(server) && !server->digests.parted && server->room.own == MAILRAFT_ROOM_ENOUGH;
    return server_is_answered(server, position) && !peer->is_damaged && !peer->parted &&
           peer->room == MAILRAFT_ROOM_ENOUGH;
}

/* Returns the largest k of the rule. We drop the voter with the fewest links until none is left. One of the groups on
 * that way is the best (Matula and Beck, 1983). */
static int best_reach(member_set group, const member_set broken[MEMBERS_MAX])
{
    int best = 0;
    while (group != 0) {
        int worst = 0, least = MEMBERS_MAX + 1;
        for (int i = 0; i < MEMBERS_MAX; i++) {
            int reach = __builtin_popcount(group & ~broken[i]);
            if ((group >> i & 1U) != 0 && reach < least) {
                least = reach;
                worst = i;
            }
        }
        best = MAX(best, least);
        group &= ~(1U << worst);
    }
    return best;
}

/* Returns whether a node is connected with an empty folder, and waits to be added. */
static bool waits(const struct peer *peer)
{
    return peer->place < 0 && peer->connected[CHANNEL_URGENT] && !peer->has_been_member &&
           cluster_uuid_is_none(&peer->hello.cluster_uuid);
}

/* Returns whether the operator has probably forgotten to add a node. A restore leaves a cluster of one, although the
 * config still lists all nodes. With three voters we ask for both signs, because a new node may be started early. */
static bool is_missing(const struct server *server, const struct peer *peer)
{
    bool is_left_out = peer->place < 0 && !peer->has_been_member && namesakes_are_sought(server) &&
                       members_find(&server->settings.members, peer->id) >= 0;
    return quorum_voters(server) < 3 ? waits(peer) || is_left_out : waits(peer) && is_left_out;
}

struct tolerance tolerance_of(const struct server *server)
{
    if (server->role == FOLLOWER && !server->hint.leader_silent && server->tolerance.term == server->current_term)
        return server->tolerance.value;
    if (server->role != LEADER)
        return (struct tolerance){.is_known = false};
    member_set group = 0, broken[MEMBERS_MAX] = {0};
    int voters = quorum_voters(server), missing = 0;
    for (int i = 0; i < server->peer_count; i++) {
        if (is_dependable(server, i))
            group |= 1U << server->peers[i].place;
        missing += is_missing(server, &server->peers[i]);
    }
    find_broken_links(server, broken);
    int wanted = MAX((voters + missing - 1) / 2, MIN(missing, 1));
    int spare = best_reach(group, broken) - (voters / 2 + 1);
    return (struct tolerance){.is_known = true, .failures = (uint32_t)MAX(spare, 0), .wanted = (uint32_t)wanted};
}

/* ---- Probes ---- */

void tolerance_describe(const struct server *server, struct message *probe)
{
    probe->prev_index = server->configuration.index;
    probe->unreached_members = unreached_by(server, server->self);
    if (server->role != LEADER)
        return;
    struct tolerance tolerance = tolerance_of(server);
    probe->tolerance_plus_one = tolerance.failures + 1;
    probe->wanted_tolerance = tolerance.wanted;
}

void tolerance_take(struct server *server, struct peer *sender)
{
    const struct message *probe = server->message;
    if (sender->id == server->leader_id)
        server->tolerance = (struct heard_tolerance){
            {probe->tolerance_plus_one > 0, probe->tolerance_plus_one - 1, probe->wanted_tolerance}, probe->curr_term};
    if (probe->prev_index != server->configuration.index)
        return; /* its list of members may have other places */
    sender->unreached = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].place >= 0)
            sender->unreached |= (peer_set)(probe->unreached_members >> server->peers[i].place & 1U) << i;
}

void tolerance_publish(const struct server *server, struct status *status)
{
    struct vitals *vitals = &status->vitals;
    vitals->tolerance = tolerance_of(server);
    if (server->role != LEADER)
        return;
    find_broken_links(server, vitals->broken_links);
    for (const struct peer *peer = server->peers; peer < server->peers + server->peer_count; peer++)
        if ((waits(peer) || is_missing(server, peer)) && vitals->expected_count < MEMBERS_MAX)
            vitals->expected[vitals->expected_count++] = (struct expected_node){peer->id, waits(peer)};
}
