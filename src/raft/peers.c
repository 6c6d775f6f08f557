#include "raft/peers.h"

#include "mail/refusals.h"
#include "raft/members/joining.h"
#include "raft/replication.h"
#include "raft/members/roster.h"

/* A member has started anew. The connections from its earlier process are closed. Ours to that process may still be
 * open, because a proxy takes their bytes. */
static void begin_incarnation(struct server *server, struct peer *peer, uint64_t incarnation)
{
    evidence_restarted(server, peer);
    links_forget(server, (int)(peer - server->peers));
    peer->incarnation = incarnation;
    peer->has_answered = false;
    vouch_lose_holder(server, &peer->vouch);
    peer->keeps_up_us = 0;
    peer->has_been_member = peer->place >= 0;
    peer->probed_us = 0;
    peer->unreached = 0;
    peer->credentials = (struct credential_check){.refused = 0};
    peer->record.fit_term = 0;
    peer->digest = (struct digest){.index = 0};
    peer->install = (struct install){.sending = false}; /* it has lost the parts that had arrived */
    for (int channel = 0; channel < CHANNEL_COUNT; channel++) {
        peer->connected[channel] = false;
        peer->connection[channel] = 0;
        if (peer->reached[channel] != 0 && peer->reached_incarnation[channel] != incarnation)
            mailbox_reconnect(server->mailbox, peer->id, (enum channel)channel);
    }
}

static void note_connected(struct server *server, struct peer *peer)
{
    const struct letter *letter = server->letter;
    const struct link *link = &letter->link;
    if (peer->incarnation != link->incarnation)
        begin_incarnation(server, peer, link->incarnation);
    else if (peer->connected[link->channel] && peer->connection[link->channel] >= link->connection)
        return;
    peer->connection[link->channel] = link->connection;
    peer->connected[link->channel] = true;
    bool another_folder = !data_id_equal(&peer->hello.data_id, &letter->hello.data_id);
    peer->hello = letter->hello;
    if (letter->member != NULL) {
        server->routing.members_changed |= !address_equal(&peer->said.sentinel, &letter->member->sentinel) ||
                                           !placement_equal(&peer->said.placement, &letter->member->placement);
        peer->said = *letter->member;
    }
    roster_call(server, (int)(peer - server->peers)); /* the peer runs, so our writers can connect */
    if (another_folder)
        replication_forget(server, (int)(peer - server->peers));
    membership_warn(server);
    joining_propose(server);
    if (server->role == LEADER)
        replication_count(server); /* whether its acknowledgements count may have changed */
}

static void note_disconnected(struct server *server, struct peer *peer)
{
    const struct link *link = &server->letter->link;
    if (peer->incarnation != link->incarnation || peer->connection[link->channel] != link->connection)
        return; /* an older connection, which a newer one has replaced */
    peer->connected[link->channel] = false;
    if (link->channel == CHANNEL_URGENT)
        evidence_closed(server, peer);
    if (link->channel == CHANNEL_URGENT && server->role == FOLLOWER && server->leader_id == peer->id)
        timer_leader_closed(server);
}

static void note_reached(struct server *server, struct peer *peer, int position)
{
    const struct letter *letter = server->letter;
    if (letter->link.connection < peer->reached[letter->link.channel])
        return; /* we have hung up and called again since */
    peer->reached[letter->link.channel] = letter->link.connection;
    peer->reached_incarnation[letter->link.channel] = letter->hello.incarnation;
    peer->reached_folder = letter->hello.data_id;
    peer->reached_born = !cluster_uuid_is_none(&letter->hello.cluster_uuid);
    membership_warn(server);
    links_reached(server, position);
    if (letter->link.channel == CHANNEL_BULK && server->role == LEADER)
        replication_reached(server, position);
}

static void note_lost(struct server *server, struct peer *peer, int position)
{
    const struct link *link = &server->letter->link;
    if (peer->reached[link->channel] != link->connection)
        return;
    peer->reached[link->channel] = 0;
    if (link->channel == CHANNEL_BULK && server->role == LEADER)
        replication_lost(server, position);
}

void peers_note(struct server *server)
{
    const struct link *link = &server->letter->link;
    bool comes = server->letter->kind == LETTER_CONNECTED;
    int position = comes ? roster_admit(server, link->peer) : server_find(server, link->peer);
    if (position < 0 || position == server->self || link->channel >= CHANNEL_COUNT)
        return;
    struct peer *peer = &server->peers[position];
    switch (server->letter->kind) {
    case LETTER_CONNECTED:
        note_connected(server, peer);
        break;
    case LETTER_DISCONNECTED:
        note_disconnected(server, peer);
        break;
    case LETTER_REACHED:
        note_reached(server, peer, position);
        break;
    default:
        note_lost(server, peer, position);
        break;
    }
    forward_check(server, position);
}

bool peers_is_alive(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    bool is_silent =
        peer->place >= 0 && peer->probed_us != 0 && server->now_us - peer->probed_us >= REFUSALS_SILENCE_US;
    return peer->connected[CHANNEL_URGENT] && !is_silent;
}

const struct member *peers_said(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    int in_file = peer->said.id == 0 ? members_find(&server->settings.members, peer->id) : -1;
    return in_file >= 0 ? &server->settings.members.list[in_file] : &peer->said;
}
