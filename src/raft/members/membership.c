#include "raft/members/membership.h"

#include <stdio.h>
#include <string.h>

#include "base/line.h"
#include "base/memory.h"
#include "raft/members/roster.h"
#include "base/wording.h"

static bool is_connected_to_born(const struct server *server)
{
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        bool connected = peer->connected[CHANNEL_URGENT] || peer->connected[CHANNEL_BULK];
        bool reached = peer->reached[CHANNEL_URGENT] != 0 || peer->reached[CHANNEL_BULK] != 0;
        if ((connected && !cluster_uuid_is_none(&peer->hello.cluster_uuid)) || (reached && peer->reached_born))
            return true;
    }
    return false;
}

/* Returns whether our removal may still be undone, as far as we know. */
static bool is_being_removed(const struct server *server)
{
    return server->membership.was_voter && server->peers[server->self].place < 0 && !server_is_settled(server);
}

static bool lists_us(const struct server *server)
{
    return quorum_is_listed(server, server->self) || is_being_removed(server);
}

/* A node with --rejoin-empty or "birth": "never" takes part in no birth, because both say that there is a cluster. */
static bool may_bootstrap(const struct server *server)
{
    return !server->settings.rejoin_empty && server->settings.birth != BIRTH_NEVER;
}

bool membership_is_outsider(const struct server *server)
{
    return !lists_us(server) && (!may_bootstrap(server) || is_connected_to_born(server));
}

bool membership_asks_to_rejoin(const struct node_settings *settings, const struct storage_opened *opened)
{
    struct mailraft_error ignored;
    struct configuration *each = memory_new(sizeof *each);
    bool asks = settings->rejoin_empty || settings->auto_rejoin;
    for (size_t i = 0; i < opened->config_count && asks; i++) {
        int place =
            configuration_decode(opened->configs[i], each, &ignored) ? members_find(&each->members, settings->id) : -1;
        asks = place < 0 || !data_id_equal(&each->data_ids[place], &opened->data_id);
    }
    memory_free(each);
    return asks;
}

void membership_end_rejoin(struct server *server)
{
    if (!server->membership.asks_to_rejoin || !server_is_settled(server) || !quorum_is_listed(server, server->self))
        return;
    server->membership.asks_to_rejoin = false;
    mailbox_end_rejoin(server->mailbox);
}

bool membership_is_born(const struct server *server)
{
    return server->commit_index > 0 || !cluster_uuid_is_none(&server->cluster_uuid);
}

bool membership_is_same_cluster(const struct server *server, int position)
{
    const struct cluster_uuid *ours = server->commit_index > 0 ? &server->configuration.uuid : &server->cluster_uuid;
    return cluster_uuid_fits(ours, &server->peers[position].hello.cluster_uuid);
}

/* ---- Standing for election ---- */

/* Returns the members without whom the cluster cannot be founded, one bit for each position. To vote, a member needs a
 * connection in each direction. */
static peer_set missing_founders(const struct server *server)
{
    peer_set missing = 0;
    if (server->settings.birth != BIRTH_ALL || server->configuration.index > 0)
        return 0;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (server_has_follower(server, i) && (!peer->connected[CHANNEL_URGENT] || peer->reached[CHANNEL_URGENT] == 0))
            missing |= 1ULL << i;
    }
    return missing;
}

static void log_missing(const struct server *server)
{
    char list[LINE_MAX_BYTES] = "", address[ADDRESS_TEXT_MAX];
    size_t used = 0;
    for (int i = 0; i < server->settings.members.count && used < sizeof list; i++) {
        const struct member *member = &server->settings.members.list[i];
        if ((server->membership.founders_missing >> server_find(server, member->id) & 1U) != 0)
            used += (size_t)snprintf(list + used, sizeof list - used, "%s%d at %s", used > 0 ? ", " : "", member->id,
                                     address_format(&member->peer, address, sizeof address));
    }
    log_info(server->log, "Waiting for all members, because they found the cluster together missing=\"%s\"", list);
}

const char *membership_obstacle(struct server *server)
{
    if (server->membership.excluded || (!quorum_is_voter(server, server->self) && !is_being_removed(server)))
        return "we are not a voter";
    if (membership_is_outsider(server))
        return "our data folder is new to the cluster";
    peer_set missing = missing_founders(server);
    bool news = missing != server->membership.founders_missing;
    server->membership.founders_missing = missing;
    if (missing == 0)
        return NULL;
    if (news)
        log_missing(server);
    return "members are missing that must found the cluster with us";
}

/* ---- Nodes that are not members ---- */

/* Returns whether one entry comes after another. A later term decides, as in an election. */
static bool is_after(raft_index index, raft_term term, raft_index other_index, raft_term other_term)
{
    return term != other_term ? term > other_term : index > other_index;
}

/* Forgets where we were excluded if that was another cluster, because its entries cannot be compared with these. */
static void turn_to(struct server *server, const struct cluster_uuid *uuid)
{
    if (!cluster_uuid_fits(&server->membership.excluded_from, uuid))
        server->membership.excluded_index = server->membership.excluded_term = 0;
    server->membership.excluded_from = *uuid;
}

/* Notes that we are not a member at a committed entry, unless we know of something later. */
static void exclude(struct server *server, raft_index index, raft_term term)
{
    if (is_after(server->configuration.index, server->configuration.term, index, term) ||
        !is_after(index, term, server->membership.excluded_index, server->membership.excluded_term))
        return;
    if (!server->membership.excluded && membership_is_born(server))
        log_warn(server->log, "This node was removed from the cluster: it serves no clients, and can be stopped");
    else if (!server->membership.excluded)
        log_warn(server->log, "This node is not a member yet; to add it, tell a member: %s %d",
                 wording_get()->add_in_shell, server->settings.id);
    server->routing.members_changed |= !server->membership.excluded;
    server->membership.excluded = true;
    server->membership.excluded_index = index;
    server->membership.excluded_term = term;
}

static void note_added(struct server *server)
{
    turn_to(server, &server->configuration.uuid);
    if (!server->membership.excluded || server->peers[server->self].place < 0 ||
        !is_after(server->configuration.index, server->configuration.term, server->membership.excluded_index,
                  server->membership.excluded_term))
        return;
    server->membership.excluded = false;
    log_info(server->log, "This node is a member now");
}

void membership_settled(struct server *server)
{
    note_added(server); /* another cluster may have excluded us before we knew that ours is born */
    if (server->membership.was_voter && server->peers[server->self].place < 0)
        exclude(server, server->configuration.index, server->configuration.term);
    if (server->role == LEADER)
        membership_tell_others(server);
}

bool membership_is_replaced(const struct server *server)
{
    const struct data_id *listed = &server->message->data_id;
    return server->membership.voter_index > 0 && membership_is_born(server) && !data_id_is_none(listed) &&
           !data_id_equal(listed, &server->data_id);
}

static void end_if_replaced(struct server *server)
{
    struct mailraft_error err;
    if (!membership_is_replaced(server) || server->membership.voter_index >= server->message->prev_index)
        return;
    error_raise(
        &err, &LOCKED_ERROR,
        "data_dir %s was removed from the cluster, and member %d has another folder now; do not use this one again",
        server->settings.data_dir, server->settings.id);
    server_fail(server, &err);
}

/* Our entry 1 may be left from a birth that failed. Then the cluster has another uuid, and no leader will replace the
 * entry if we were removed meanwhile. */
void membership_told(struct server *server)
{
    bool birth_may_have_failed = !membership_is_born(server) && server->role == CANDIDATE;
    if (!birth_may_have_failed && !cluster_uuid_fits(&server->message->cluster_uuid, &server->configuration.uuid))
        return;
    if (!data_id_is_none(&server->message->data_id)) {
        end_if_replaced(server);
        return;
    }
    turn_to(server, &server->message->cluster_uuid);
    exclude(server, server->message->prev_index, server->message->prev_term);
}

static void tell_excluded(struct server *server, struct peer *peer)
{
    bool first = peer->told_incarnation != peer->incarnation;
    if (!first && server->now_us < peer->tell_us)
        return;
    peer->told_incarnation = peer->incarnation;
    peer->tell_us = server->now_us + server->settings.election_timeout_max_us;
    if (first && peer->place < 0)
        log_info(server->log, "Node %d is connected, but is not a member; to add it: %s %d", peer->id,
                 wording_get()->add_in_shell, peer->id);
    struct message message = {.type_of_message = NOT_A_MEMBER,
                              .curr_term = server->current_term,
                              .cluster_uuid = server->configuration.uuid,
                              .data_id = quorum_data_id(server, (int)(peer - server->peers)),
                              .prev_index = server->commit_index,
                              .prev_term = raft_log_term_at(&server->raft_log, server->commit_index)};
    server_send(server, peer->id, &message);
}

/* Returns whether we talk to a node that is not a member, or that may be the predecessor of the member with its id. */
static bool is_unlisted(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    struct data_id listed = quorum_data_id(server, position);
    if (peer->place < 0)
        return peer->connected[CHANNEL_URGENT];
    return peer->reached[CHANNEL_URGENT] != 0 && peer->reached_born && !data_id_is_none(&listed) &&
           !data_id_equal(&listed, &peer->reached_folder);
}

void membership_tell_others(struct server *server)
{
    for (int i = 0; i < server->peer_count && server_is_settled(server); i++)
        if (is_unlisted(server, i) && membership_is_same_cluster(server, i))
            tell_excluded(server, &server->peers[i]);
}

/* ---- Following the log ---- */

static void warn_new(const struct server *server, const char *ours)
{
    log_warn(server->log,
             "Our data folder is not known to the cluster: it follows, but votes for nobody until the leader lists it "
             "data_id=%s rejoin_empty=%d",
             ours, server->membership.asks_to_rejoin);
}

static void warn_lost(const struct server *server, const char *ours, const char *known)
{
    if (server->membership.asks_to_rejoin)
        log_warn(server->log,
                 "We came back with an empty folder: it votes for nobody until the leader has listed it data_id=%s "
                 "known=%s",
                 ours, known);
    else
        log_error(server->log,
                  "We came back with an empty folder: the cluster knows us by another, so we do not vote. Mount the "
                  "original volume, never an older copy. If it is lost for good, start with --rejoin-empty "
                  "data_id=%s known=%s",
                  ours, known);
}

/* While a node catches up, it adopts old CONFIG entries one after the other. None of them is a reason to warn again. */
void membership_warn(struct server *server)
{
    struct data_id listed = quorum_data_id(server, server->self);
    enum outsider_kind news = data_id_is_none(&listed) ? OUTSIDER_NEW : OUTSIDER_LOST;
    if (server->membership.excluded || server->peers[server->self].place < 0 || !membership_is_outsider(server) ||
        news <= server->membership.outsider_logged || server->healing.standing.debt.index > 0)
        return;
    if (may_bootstrap(server) && server->configuration.index == 0 && server->voted_for != NO_ONE)
        return; /* this node voted in the first election, and the entry that lists it is probably on its way */
    server->membership.outsider_logged = news;
    char ours[ID_TEXT_MAX], known[ID_TEXT_MAX];
    id_format(server->data_id.bytes, ours);
    id_format(listed.bytes, known);
    if (news == OUTSIDER_NEW)
        warn_new(server, ours);
    else
        warn_lost(server, ours, known);
}

static void log_listed(struct server *server)
{
    if (server->membership.outsider_logged == OUTSIDER_NOT || !quorum_counts(server, server->self))
        return;
    server->membership.outsider_logged = OUTSIDER_NOT;
    char ours[ID_TEXT_MAX];
    log_info(server->log, "The cluster lists our data folder: our votes and acknowledgements count data_id=%s",
             id_format(server->data_id.bytes, ours));
}

/* Writes the ids of the voters or of the learners, as "1,2,4". */
static const char *write_ids(const struct configuration *configuration, bool voters, char text[MEMBERS_MAX * 12])
{
    size_t used = 0;
    for (int i = 0; i < configuration->members.count; i++)
        if ((configuration->suffrages[i] == VOTER) == voters)
            used += (size_t)snprintf(text + used, MEMBERS_MAX * 12 - used, "%s%d", used > 0 ? "," : "",
                                     configuration->members.list[i].id);
    return used > 0 ? text : "none";
}

static void log_configuration(const struct server *server)
{
    const struct configuration *configuration = &server->configuration;
    int known = 0;
    for (int i = 0; i < configuration->members.count; i++)
        known += !data_id_is_none(&configuration->data_ids[i]);
    char uuid[ID_TEXT_MAX], voters[MEMBERS_MAX * 12], learners[MEMBERS_MAX * 12];
    log_info(server->log,
             "Configuration index=%" PRIu64 " cluster_uuid=%s members=%d known=%d max_memory_bytes=%" PRIu64
             " voters=%s learners=%s",
             configuration->index, id_format(configuration->uuid.bytes, uuid), configuration->members.count, known,
             overflow_capacity(server), write_ids(configuration, true, voters),
             write_ids(configuration, false, learners));
}

void membership_compare(const struct server *server)
{
    const struct configuration *configuration = &server->configuration;
    char voters[MEMBERS_MAX * 12], learners[MEMBERS_MAX * 12];
    if (members_checksum(&configuration->members) != members_checksum(&server->settings.members))
        log_info(server->log,
                 "The config lists other members than the cluster has, which does no harm voters=%s learners=%s",
                 write_ids(configuration, true, voters), write_ids(configuration, false, learners));
}

/* Decodes a CONFIG entry of the log: the newest if age is 0, the previous one if age is 1. If the log has no such
 * entry, *configuration is left empty. */
static bool decode(const struct raft_log *log, size_t age, struct configuration *configuration,
                   struct mailraft_error *err)
{
    memset(configuration, 0, sizeof *configuration);
    return age >= log->config_count ||
           configuration_decode(log->configs[log->config_count - 1 - age], configuration, err);
}

static bool gives_us_a_vote(const struct server *server, const struct configuration *configuration)
{
    int place = members_find(&configuration->members, server->settings.id);
    return place >= 0 && configuration->suffrages[place] == VOTER &&
           data_id_equal(&configuration->data_ids[place], &server->data_id);
}

/* Looks for the newest of the last `count` CONFIG entries that gives us a vote. each: room to decode them. */
static void note_vote(struct server *server, size_t count, struct configuration *each)
{
    struct mailraft_error ignored;
    while (count-- > 0)
        if (decode(&server->raft_log, count, each, &ignored) && gives_us_a_vote(server, each))
            server->membership.voter_index = each->index;
}

bool membership_read(struct server *server, struct mailraft_error *err)
{
    struct configuration *former = memory_new(sizeof *former);
    note_vote(server, server->configuration.index == 0 ? server->raft_log.config_count : 1, former);
    bool valid = decode(&server->raft_log, 0, &server->configuration, err) && decode(&server->raft_log, 1, former, err);
    if (server->configuration.index == 0)
        server->configuration.members = server->settings.members;
    server->membership.was_voter = gives_us_a_vote(server, former);
    roster_adopt(server, &former->members);
    memory_free(former);
    return valid;
}

void membership_adopt(struct server *server)
{
    const struct entry *newest = raft_log_config(&server->raft_log);
    const struct configuration *configuration = &server->configuration;
    if (newest != NULL && newest->index == configuration->index && newest->term == configuration->term)
        return;
    struct mailraft_error err;
    if (!membership_read(server, &err)) { /* cannot happen: it was checked before it was appended */
        server_fail(server, &err);
        return;
    }
    if (newest == NULL)
        return;
    server->routing.members_changed = true;
    mailbox_set_feature_level(server->mailbox, configuration->feature_level);
    log_configuration(server);
    note_added(server);
    log_listed(server);
    membership_warn(server);
}

void membership_take_uuid(struct server *server, const struct cluster_uuid *uuid)
{
    if (server->membership.uuid_asked || !cluster_uuid_is_none(&server->cluster_uuid))
        return;
    server->membership.uuid_asked = true;
    mailbox_set_uuid(server->mailbox, uuid); /* at once, because a full disk delays the write */
    scribe_save_uuid(server->scribe, uuid);
}

/* The uuid of entry 1 is the cluster's, whatever later CONFIG entries say. */
void membership_save_uuid(struct server *server)
{
    const struct raft_log *log = &server->raft_log;
    if (server->membership.uuid_asked || !cluster_uuid_is_none(&server->cluster_uuid) || log->config_count == 0)
        return;
    struct mailraft_error err;
    struct configuration *first = memory_new(sizeof *first);
    if (log->configs[0]->index == 1 && configuration_decode(log->configs[0], first, &err))
        membership_take_uuid(server, &first->uuid);
    memory_free(first);
}
