#include "raft/members/namesakes.h"

#include <string.h>

#include "raft/members/refound.h"
#include "base/wording.h"
#include "raft/server.h"

/* ---- This node ---- */

bool namesakes_are_sought(const struct server *server)
{
    return server->configuration.index >= REFOUND_INDEX_GAP;
}

static bool is_only_voter(const struct server *server)
{
    return server->configuration.index > 0 && quorum_counts(server, server->self) && quorum_voters(server) == 1;
}

/* The only voter votes for itself before it leads. So a node without a vote has never led its new cluster. A node that
 * knows a leader is no founder, but the last voter of a cluster that has shrunk. */
static bool is_waiting_founder(const struct server *server)
{
    return server->role == FOLLOWER && server->voted_for == NO_ONE && server->leader_id == NO_ONE &&
           namesakes_are_sought(server) && raft_log_last_index(&server->raft_log) == server->configuration.index &&
           is_only_voter(server);
}

/* A namesake that has served has granted locks, and may only be rebooting. So its silence does not end the wait. */
static bool has_given_up(const struct server *server)
{
    return server->namesakes.holds_back && server->namesakes.serving.id != 0;
}

bool namesakes_have_replaced_us(const struct server *server)
{
    return !server->namesakes.has_had_leader && server->namesakes.successor.id != 0;
}

static enum stance own_stance(const struct server *server)
{
    if (namesakes_have_replaced_us(server))
        return STANCE_IDLE;
    if (is_waiting_founder(server) && has_given_up(server))
        return STANCE_IDLE;
    if (is_waiting_founder(server))
        return server->namesakes.is_restored ? STANCE_RESTORED : STANCE_FOUNDS;
    if (is_only_voter(server))
        return STANCE_SERVES_ALONE;
    if (!server->routing.route.open)
        return STANCE_IDLE;
    return quorum_voters(server) > 1 ? STANCE_SERVES : STANCE_SERVES_ALONE;
}

void namesakes_begin(struct server *server)
{
    if (is_waiting_founder(server) && server->settings.members.count > 1)
        server->namesakes.listens_until_us = server->now_us + NAMESAKES_LISTEN_US;
    namesakes_go_on(server);
}

/* ---- The others ---- */

static bool is_recent(const struct server *server, const struct sighting *sighting)
{
    return sighting->id != 0 && server->now_us - sighting->last_us < NAMESAKES_MEMORY_US;
}

static bool is_lasting(const struct server *server, const struct sighting *sighting)
{
    return is_recent(server, sighting) &&
           sighting->last_us - sighting->first_us >= 2 * server->settings.election_timeout_max_us;
}

static void sight(const struct server *server, struct sighting *sighting)
{
    const struct letter *letter = server->letter;
    int64_t first_us = is_recent(server, sighting) ? sighting->first_us : letter->put_us;
    *sighting = (struct sighting){letter->link.peer, letter->hello.cluster_uuid, first_us, letter->put_us};
}

static bool goes_first(const struct server *server)
{
    const struct letter *letter = server->letter;
    if ((letter->hello.stance == STANCE_RESTORED) != server->namesakes.is_restored)
        return server->namesakes.is_restored;
    if (letter->link.peer != server->settings.id)
        return letter->link.peer < server->settings.id;
    return memcmp(&letter->hello.cluster_uuid, &server->configuration.uuid, sizeof(struct cluster_uuid)) < 0;
}

void namesakes_note(struct server *server)
{
    struct namesakes *namesakes = &server->namesakes;
    int position = server_find(server, server->letter->link.peer);
    uint32_t stance = server->letter->hello.stance;
    if (position >= 0) {
        server->peers[position].namesake_until_us = server->letter->put_us + NAMESAKES_MEMORY_US;
        server->peers[position].namesake_stance = stance;
    }
    bool serves = stance == STANCE_SERVES || stance == STANCE_SERVES_ALONE;
    if (serves || ((stance == STANCE_FOUNDS || stance == STANCE_RESTORED) && goes_first(server)))
        sight(server, &namesakes->ahead);
    if (serves)
        sight(server, &namesakes->serving);
    if (serves && cluster_uuid_succeeds(&server->letter->hello.cluster_uuid, &server->configuration.uuid))
        sight(server, &namesakes->successor);
    if (stance == STANCE_SERVES)
        sight(server, &namesakes->majority);
}

/* ---- Verdicts ---- */

static bool must_hold_back(const struct server *server)
{
    return namesakes_have_replaced_us(server) ||
           (is_waiting_founder(server) && (has_given_up(server) || is_recent(server, &server->namesakes.ahead)));
}

/* Returns how many more members of the config a restored founder must hear from. */
static int count_awaited_peers(const struct server *server)
{
    const struct members *members = &server->settings.members;
    if (!server->namesakes.is_restored || !is_waiting_founder(server))
        return 0;
    int count = members->count / 2;
    for (int i = 0; i < server->peer_count && count > 0; i++)
        count -= server->peers[i].is_blank && i != server->self && members_find(members, server->peers[i].id) >= 0;
    return count;
}

/* A founder has not answered yet, because it may be a successor that is about to serve. */
static bool awaits_learners(const struct server *server)
{
    if (server->namesakes.has_had_leader || server->now_us >= server->started_us + NAMESAKES_LEARNERS_US)
        return false;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        bool has_answered =
            peer->incarnation != 0 || (peer->namesake_stance != STANCE_NONE && peer->namesake_stance != STANCE_FOUNDS);
        if (i != server->self && peer->place >= 0 && !quorum_is_voter(server, i) && !has_answered)
            return true;
    }
    return false;
}

bool namesakes_forbid_voting(const struct server *server)
{
    return namesakes_have_replaced_us(server) || awaits_learners(server);
}

bool namesakes_forbid_standing(const struct server *server)
{
    return must_hold_back(server) || awaits_learners(server) || count_awaited_peers(server) > 0 ||
           (is_waiting_founder(server) && server->now_us < server->namesakes.listens_until_us);
}

raft_id namesakes_successor(const struct server *server)
{
    const struct sighting *successor = &server->namesakes.successor;
    return namesakes_have_replaced_us(server) || is_lasting(server, successor) ? successor->id : 0;
}

bool namesakes_include(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return position != server->self && !peer->connected[CHANNEL_URGENT] && server->now_us < peer->namesake_until_us;
}

bool namesakes_forbid_readiness(const struct server *server)
{
    const struct namesakes *namesakes = &server->namesakes;
    return namesakes->holds_back ||
           is_lasting(server, quorum_voters(server) > 1 ? &namesakes->majority : &namesakes->serving);
}

static void review_holding(struct server *server)
{
    struct namesakes *namesakes = &server->namesakes;
    bool holds_back = must_hold_back(server);
    char uuid[ID_TEXT_MAX];
    if (holds_back == namesakes->holds_back)
        return;
    namesakes->holds_back = holds_back;
    if (namesakes_have_replaced_us(server))
        log_error(server->log,
                  "Holding back: our cluster has been replaced by that of node %d; keep this node stopped, or stop "
                  "that cluster and restart this node other_uuid=%s",
                  namesakes->successor.id, id_format(namesakes->successor.uuid.bytes, uuid));
    else if (holds_back)
        log_error(server->log,
                  "Holding back: node %d has another cluster with our name; empty our data_dir and join it with "
                  "%s, or stop that cluster and restart this node other_uuid=%s",
                  namesakes->ahead.id, wording_get()->add, id_format(namesakes->ahead.uuid.bytes, uuid));
    else if (namesakes->successor.id != 0 && namesakes->has_had_leader)
        log_info(server->log, "No longer holding back: our cluster has a leader");
    else
        log_info(server->log, "No longer holding back: the other cluster with our name is gone");
}

static void review_alarm(struct server *server)
{
    struct namesakes *namesakes = &server->namesakes;
    bool is_alarmed = is_lasting(server, &namesakes->serving);
    char uuid[ID_TEXT_MAX];
    if (is_alarmed == namesakes->is_alarmed)
        return;
    namesakes->is_alarmed = is_alarmed;
    if (is_alarmed)
        log_error(server->log,
                  "Another cluster with our name serves clients on node %d; keep one cluster, and let the other nodes "
                  "join it with an empty data_dir other_uuid=%s",
                  namesakes->serving.id, id_format(namesakes->serving.uuid.bytes, uuid));
    else
        log_info(server->log, "No other cluster with our name serves clients any more");
}

static void review_peers(struct server *server)
{
    struct namesakes *namesakes = &server->namesakes;
    if (count_awaited_peers(server) == 0)
        return;
    for (struct peer *peer = server->peers; peer < server->peers + server->peer_count; peer++)
        peer->is_blank |= peer->namesake_stance == STANCE_RESTORED ||
                          (peer->connected[CHANNEL_URGENT] && cluster_uuid_is_none(&peer->hello.cluster_uuid));
    int count = count_awaited_peers(server);
    if (count == 0 || namesakes->has_logged_waiting || server->now_us < namesakes->listens_until_us)
        return;
    namesakes->has_logged_waiting = true;
    log_warn(server->log,
             "Waiting for other nodes with an empty or restored data_dir before serving the backup; "
             "to do without them, stop this node, move its data aside, and run mailraft restore missing=%d",
             count);
}

void namesakes_go_on(struct server *server)
{
    server->namesakes.has_had_leader |= server->leader_id != NO_ONE;
    review_peers(server);
    enum stance stance = own_stance(server);
    if (stance != server->namesakes.stance)
        mailbox_set_stance(server->mailbox, stance);
    server->namesakes.stance = stance;
    review_holding(server);
    review_alarm(server);
}
