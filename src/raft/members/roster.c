#include "raft/members/roster.h"

#include <assert.h>

#define SWEEP_US 1000000

/* ---- Positions ---- */

static void begin_peer(struct server *server, int position, raft_id id)
{
    server->peers[position] = (struct peer){.id = id, .place = -1};
    progress_begin(&server->peers[position].progress, 0, server->now_us);
}

static void forget(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    while (peer->answers.first != NULL)
        letter_free(letter_list_take(&peer->answers));
    mailbox_hang_up(server->mailbox, peer->id);
    vouch_lose_holder(server, &peer->vouch);
    begin_peer(server, position, 0);
}

int roster_admit(struct server *server, raft_id id)
{
    int position = server_find(server, id);
    if (position >= 0)
        return position;
    for (position = 0; server->peers[position].id != 0; position++)
        if (position == PEERS_MAX - 1)
            return -1;
    if (position == server->peer_count)
        server->peer_count++;
    begin_peer(server, position, id);
    return position;
}

static void admit_settings(struct server *server)
{
    for (int i = 0; i < server->settings.members.count; i++)
        roster_admit(server, server->settings.members.list[i].id);
}

void roster_begin(struct server *server)
{
    admit_settings(server);
    server->self = server_find(server, server->settings.id);
    assert(server->self >= 0);
}

/* Returns whether the server relies on a peer's position. */
static bool is_needed(const struct server *server, int position)
{
    raft_id id = server->peers[position].id;
    return position == server->self || id == server->leader_id || configuration_has(&server->configuration, id);
}

/* Gives a member a position. If all are taken, a node that is no member has to go. */
static void admit_member(struct server *server, raft_id id)
{
    for (int i = 0; roster_admit(server, id) < 0; i++)
        if (!is_needed(server, i))
            forget(server, i);
}

/* ---- Addresses ---- */

static void add_hint(struct hints *hints, const struct address *address)
{
    for (int i = 0; i < hints->count; i++)
        if (address_equal(&hints->list[i], address))
            return;
    if (address->port != 0)
        hints->list[hints->count++] = *address;
}

static void find_hints(const struct server *server, const struct peer *peer, struct hints *hints)
{
    const struct node_settings *settings = &server->settings;
    int in_file = members_find(&settings->members, peer->id);
    if (in_file >= 0 && settings->reach != NULL)
        add_hint(hints, &settings->reach[in_file]);
    if (hints->count > 0)
        return; /* a tunnel must not be bypassed */
    if (in_file >= 0)
        add_hint(hints, &settings->members.list[in_file].peer);
    add_hint(hints, &peer->said.peer);
    if (peer->place >= 0 && !server->membership.has_moved)
        add_hint(hints, &server->configuration.members.list[peer->place].peer);
}

void roster_call(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    struct hints hints = {.count = 0};
    struct mailraft_error err;
    if (position == server->self)
        return;
    find_hints(server, peer, &hints);
    if (hints.count == 0 && server->membership.has_moved) {
        if (server_may_warn(server, &server->warnings.moved_us))
            log_warn(server->log,
                     "Not calling node %d: the config has changed all peer addresses, and does not list it", peer->id);
        return;
    }
    peer->called = mailbox_call(server->mailbox, peer->id, &hints, &err);
    if (!peer->called && server_may_warn(server, &server->warnings.stranger_us))
        log_warn(server->log, "Connections have to wait: %s", err.message);
}

/* ---- Changes ---- */

/* A leader knows nothing of a new member's log. The first probe is the entry that adds the member. */
static void begin_follower(const struct server *server, struct peer *peer)
{
    progress_begin(&peer->progress, server->configuration.index - 1, server->now_us);
    peer->install = (struct install){.sending = false};
    peer->answered_round = server->heartbeats.earlier_rounds;
    peer->answered_sent_us = server->now_us;
    peer->goal_index = 0;
    peer->keeps_up_us = 0;
}

void roster_adopt(struct server *server, const struct members *former)
{
    const struct members *members = &server->configuration.members;
    mailbox_set_members(server->mailbox, members);
    for (int i = 0; i < members->count; i++)
        admit_member(server, members->list[i].id);
    for (int i = 0; i < server->peer_count; i++) {
        struct peer *peer = &server->peers[i];
        int place = members_find(members, peer->id);
        if (server->role == LEADER && peer->place < 0 && place >= 0)
            begin_follower(server, peer);
        peer->place = place;
        peer->was_member = members_find(former, peer->id) >= 0;
        if (place < 0)
            continue;
        peer->told_incarnation = 0;
        peer->has_been_member = true;
        roster_call(server, i);
    }
}

static bool is_connected(const struct peer *peer)
{
    return peer->connected[CHANNEL_URGENT] || peer->connected[CHANNEL_BULK] || peer->connected[CHANNEL_CLIENTS];
}

static bool are_addresses_confirmed(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (i != server->self && peer->place >= 0 &&
            !address_equal(&peer->said.peer, &server->configuration.members.list[peer->place].peer))
            return false;
    }
    return true;
}

static void note_addresses(struct server *server)
{
    struct membership *membership = &server->membership;
    if (membership->has_noted_addresses || server->leader_id == NO_ONE ||
        (membership->has_moved && !are_addresses_confirmed(server)))
        return;
    membership->has_noted_addresses = true;
    membership->has_moved = false;
    scribe_note_addresses(server->scribe);
}

void roster_sweep(struct server *server)
{
    note_addresses(server);
    if (server->now_us < server->membership.sweep_us)
        return;
    server->membership.sweep_us = server->now_us + SWEEP_US;
    bool lost = server->membership.excluded || server->leader_id == NO_ONE || server->hint.leader_silent ||
                server->role == CANDIDATE;
    bool seeks = lost || !server_is_settled(server) || namesakes_are_sought(server);
    if (lost || namesakes_are_sought(server))
        admit_settings(server);
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        bool sought = seeks && members_find(&server->settings.members, peer->id) >= 0;
        if (peer->id == 0)
            continue;
        if (!sought && !is_needed(server, i) && !server_has_follower(server, i) && !is_connected(peer))
            forget(server, i);
        else if (!peer->called)
            roster_call(server, i);
    }
}
