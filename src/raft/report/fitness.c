#include "raft/report/fitness.h"

#include <stdio.h>

#include "base/wording.h"
#include "raft/server.h"

static const struct {
    const char *state;
    const char *finding; /* the rest of a sentence that begins like "node 3 "; NULL: the diary does not mention it */
} WORDS[] = {
    [FITNESS_FIT] = {"connected", NULL},
    [FITNESS_DOWN] = {"down", NULL},
    [FITNESS_OTHER_CLUSTER] = {"other-cluster", "belongs to another cluster of the same name"},
    [FITNESS_LOST_FOLDER] = {"lost-folder", "has lost its data folder, so its vote does not count"},
    [FITNESS_DAMAGED] = {"damaged", "has damage in its log or snapshot"},
    [FITNESS_WRONG_DATA] = {"wrong-data", "has wrong data"},
    [FITNESS_DISK_FULL] = {"disk-full", "has a full disk"},
};

static bool is_leaderless(const struct server *server)
{
    return server->role == CANDIDATE ||
           (server->role == FOLLOWER && (server->leader_id == NO_ONE || server->hint.leader_silent));
}

/* Returns how long an election may take before we suspect that something is wrong. */
static int64_t patience_us(const struct server *server)
{
    return 2 * server->settings.election_timeout_max_us;
}

/* ---- Judging ---- */

static enum fitness fitness_from(bool is_damaged, bool parted, enum mailraft_room room)
{
    if (is_damaged)
        return FITNESS_DAMAGED;
    if (parted)
        return FITNESS_WRONG_DATA;
    return room != MAILRAFT_ROOM_ENOUGH ? FITNESS_DISK_FULL : FITNESS_FIT;
}

/* An empty folder may also be that of a new node. So the cluster must be known to list another one for us. */
static bool have_lost_folder(const struct server *server)
{
    struct data_id listed = quorum_data_id(server, server->self);
    return (server->lost_folders.known_by_other_folder || !data_id_is_none(&listed)) && !server->membership.excluded &&
           membership_is_outsider(server);
}

/* Our CONFIG entry may be out of date if the peer has a newer log. If we have no such entry, we only know that a peer
 * without the cluster's uuid has no data. */
static bool has_lost_folder(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (server->configuration.index == 0)
        return have_lost_folder(server) && cluster_uuid_is_none(&peer->hello.cluster_uuid);
    struct data_id listed = quorum_data_id(server, position);
    bool is_ahead = peer->fitness_incarnation == peer->incarnation && peer->is_ahead;
    return membership_is_born(server) && (!data_id_is_none(&listed) || peer->hello.rejoin_empty) &&
           !quorum_is_listed(server, position) && !is_ahead;
}

/* A candidate asks each voter in each round, so it notices a voter that is connected but does not answer. */
static bool ignores_us(const struct server *server, int position)
{
    int64_t since_us = server->now_us - patience_us(server);
    return server->role == CANDIDATE && quorum_is_voter(server, position) && server->campaign.began_us < since_us &&
           server->peers[position].fitness_us < since_us;
}

static enum fitness fitness_of(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (position == server->self)
        return have_lost_folder(server)
                   ? FITNESS_LOST_FOLDER
                   : fitness_from(healing_is_due(server), server->digests.parted, server->room.own);
    if (!peers_is_alive(server, position))
        return namesakes_include(server, position) ? FITNESS_OTHER_CLUSTER : FITNESS_DOWN;
    if (!membership_is_same_cluster(server, position))
        return FITNESS_OTHER_CLUSTER;
    if (!is_leaderless(server))
        return FITNESS_FIT;
    if (has_lost_folder(server, position))
        return FITNESS_LOST_FOLDER;
    if (peer->reached[CHANNEL_URGENT] == 0 || ignores_us(server, position))
        return FITNESS_DOWN;
    bool is_fresh =
        peer->fitness_incarnation == peer->incarnation && server->now_us - peer->fitness_us < patience_us(server);
    return is_fresh ? peer->fitness : FITNESS_FIT;
}

const char *fitness_state(const struct server *server, int position)
{
    enum fitness fitness = fitness_of(server, position);
    return WORDS[fitness].finding == NULL && links_are_stuck(server, position) ? "stuck" : WORDS[fitness].state;
}

static peer_set lost_voters(const struct server *server)
{
    peer_set lost = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (quorum_is_voter(server, i) && fitness_of(server, i) == FITNESS_LOST_FOLDER)
            lost |= 1ULL << i;
    return lost;
}

static bool leaves_no_majority(const struct server *server, peer_set lost)
{
    return lost != 0 && 2 * __builtin_popcountll(lost) >= quorum_voters(server);
}

/* ---- Messages ---- */

void fitness_tell(const struct server *server, struct message *answer)
{
    answer->is_damaged = healing_is_due(server);
    answer->wants_snapshot = server->digests.parted;
    answer->room = server->room.own;
}

void fitness_hear(struct server *server, struct peer *peer)
{
    const struct message *message = server->message;
    if (message->type_of_message == REQUEST_PRE_VOTE && !data_id_is_none(&message->data_id))
        server->lost_folders.known_by_other_folder = !data_id_equal(&message->data_id, &server->data_id);
    if (message->type_of_message != RESPONSE_PRE_VOTE && message->type_of_message != RESPONSE_VOTE)
        return;
    peer->fitness_us = server->now_us;
    if (message->type_of_message == RESPONSE_VOTE)
        return;
    peer->fitness = fitness_from(message->is_damaged, message->wants_snapshot, message->room);
    peer->is_ahead = message->refusal == REFUSAL_LOG_BEHIND;
    peer->fitness_incarnation = peer->incarnation;
}

/* ---- Reporting ---- */

static void log_lost(const struct server *server, peer_set lost)
{
    char ids[MEMBERS_MAX * 12] = "";
    size_t used = 0;
    for (int i = 0; i < server->peer_count; i++)
        if ((lost >> i & 1U) != 0)
            used += (size_t)snprintf(ids + used, sizeof ids - used, "%s%d", used > 0 ? "," : "", server->peers[i].id);
    if (leaves_no_majority(server, lost))
        log_error(server->log,
                  "Too many data folders are lost to elect a leader: if they are gone for good, %s lost=%s",
                  wording_get()->recovery, ids);
    else
        log_warn(server->log,
                 "Members without their data folders cannot help to elect a leader: start the others lost=%s", ids);
}

void fitness_review(struct server *server)
{
    if (!is_leaderless(server)) {
        server->lost_folders.due_us = 0;
        server->lost_folders.logged = 0;
    } else if (server->lost_folders.due_us == 0) {
        server->lost_folders.due_us = server->now_us + patience_us(server);
    } else if (server->now_us >= server->lost_folders.due_us) {
        server->lost_folders.due_us = server->now_us + server->settings.heartbeat_us;
        peer_set lost = lost_voters(server);
        if ((lost & ~server->lost_folders.logged) != 0)
            log_lost(server, lost);
        server->lost_folders.logged = lost;
    }
}

void fitness_note(const struct server *server, struct diary *diary)
{
    if (!is_leaderless(server))
        return;
    struct note note = {.kind = NOTE_UNFIT, .at_us = server->now_us};
    for (int i = 0; i < server->peer_count; i++) {
        const char *finding = server->peers[i].place >= 0 ? WORDS[fitness_of(server, i)].finding : NULL;
        note.peer = server->peers[i].id;
        if (finding != NULL && i == server->self)
            diary_add(diary, note, "%s", finding);
        else if (finding != NULL)
            diary_add(diary, note, "finds that node %d %s", note.peer, finding);
    }
    note.peer = 0;
    if (server->namesakes.holds_back)
        diary_add(diary, note, "holds back, because node %d has founded or serves another cluster of the same name",
                  server->namesakes.ahead.id);
    if (leaves_no_majority(server, lost_voters(server)))
        diary_add(diary, note, "finds too many folders lost for an election: if they are gone for good, %s",
                  wording_get()->recovery);
}
