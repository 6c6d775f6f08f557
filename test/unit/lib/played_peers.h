/* played_peers.h - what the other members do in several tests of one node. stage.h has the node itself, which is member
 * 1, and the messages that these functions are made of. */
#ifndef UNIT_PLAYED_PEERS_H
#define UNIT_PLAYED_PEERS_H

#include "base/buffer.h"
#include "raft/quorum.h"
#include "stage.h"
#include "store/feature.h"

/* ---- Votes and heartbeats ---- */

/* A peer grants what the node asks for in its present round. type: RESPONSE_PRE_VOTE or RESPONSE_VOTE. */
static inline void peer_grants(struct sim *sim, raft_id peer, enum message_type type)
{
    raft_term term = stage_server(sim)->current_term + (type == RESPONSE_PRE_VOTE);
    struct message vote = stage_vote(sim, type, peer, term, true);
    sim_deliver(sim, 1, &vote);
}

/* A peer answers a round of heartbeats, and acknowledges no more entries than before. */
static inline void peer_answers_round(struct sim *sim, raft_id peer, uint64_t round)
{
    raft_index match_index = stage_server(sim)->peers[peer - 1].progress.match_index;
    struct message answer = stage_acknowledgement(sim, peer, CHANNEL_URGENT, match_index);
    answer.round = round;
    sim_deliver(sim, 1, &answer);
}

/* ---- Data folders ---- */

/* From its next connection on, a peer says that it knows the cluster's uuid. */
static inline void peer_knows_of_the_birth(struct sim *sim, raft_id peer)
{
    sim_introduction(sim, 1, peer)->cluster_uuid.bytes[0] = 0xc1;
}

/* A peer restarts with another data folder, and connects. rejoin_empty: it was started with that option. */
static inline void peer_comes_back_empty(struct sim *sim, raft_id peer, bool rejoin_empty)
{
    struct introduction *hello = sim_introduction(sim, 1, peer);
    hello->data_id.bytes[1] = 7;
    hello->rejoin_empty = rejoin_empty;
    sim_connect_peer(sim, 1, peer, 99, 1);
}

/* The data id that a member has now. */
static inline struct data_id data_id_of(struct sim *sim, raft_id id)
{
    return id == 1 ? stage_server(sim)->data_id : sim_introduction(sim, 1, id)->data_id;
}

/* Returns whether the newest CONFIG entry lists the folder that a member has now, or none for it. */
static inline void expect_listed(struct sim *sim, raft_id id, bool listed)
{
    struct data_id known = quorum_data_id(stage_server(sim), id - 1), present = data_id_of(sim, id);
    if (listed)
        cr_assert(data_id_equal(&known, &present), "%d is not listed", id);
    else
        cr_assert(data_id_is_none(&known), "%d is listed", id);
}

/* ---- CONFIG entries of member 2, the leader of term 1 ---- */

/* A configuration that lists the present folders of members 1 to last_id. The next call overwrites it. */
static inline struct configuration *listing(struct sim *sim, raft_id last_id)
{
    static struct configuration configuration;
    configuration = (struct configuration){
        .uuid = {{0xc1}}, .feature_level = FEATURE_BASIS, .members = stage_server(sim)->settings.members};
    for (raft_id id = 1; id <= last_id; id++)
        configuration.data_ids[id - 1] = data_id_of(sim, id);
    return &configuration;
}

/* A CONFIG entry. The caller frees the batch. */
static inline struct batch *config_batch(raft_index index, raft_term term, const struct configuration *configuration)
{
    struct mailraft_buffer payload = {.bytes = NULL};
    struct batch *entries = batch_new();
    configuration_encode(configuration, &payload);
    batch_add(entries, entry_new(ENTRY_CONFIG, term, index, (int64_t)index, payload.bytes, payload.size));
    buffer_fini(&payload);
    return entries;
}

/* The leader sends a CONFIG entry for this index. The entry before it must be of term 1, too. */
static inline void leader_sends_config(struct sim *sim, raft_index index, const struct configuration *configuration)
{
    struct message request = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    request.prev_index = index - 1;
    request.prev_term = index > 1;
    stage_append(sim, request, config_batch(index, 1, configuration));
    sim_forget_sent(sim, 1);
}

static inline void leader_lists(struct sim *sim, raft_index index, raft_id last_id)
{
    leader_sends_config(sim, index, listing(sim, last_id));
}

/* The leader says that everything up to an entry of the node's log is committed. */
static inline void leader_commits(struct sim *sim, raft_index index)
{
    struct message heartbeat = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    heartbeat.prev_index = index;
    heartbeat.prev_term = raft_log_term_at(&stage_server(sim)->raft_log, index);
    heartbeat.commit_index = index;
    sim_deliver(sim, 1, &heartbeat);
}

#endif
