#include "raft/requests/late_forwards.h"

#include "raft/server.h"

#define POLL_US     100000
#define LARGE_BYTES (16 * 1024)
#define RESEND_US   2000000 /* a large forward that leaves this soon after a late one may be its second attempt */

/* ---- The follower ---- */

/* Entries may take long over a slow link, so their time counts only until the term's first heartbeat. */
void late_forwards_hear_leader(struct server *server)
{
    struct late_forwards *state = &server->late_forwards;
    if (server->letter->link.channel != CHANNEL_URGENT && state->term == server->current_term)
        return;
    state->term = server->current_term;
    state->lead_us = clock_earlier(server->message->time_us, CLUSTER_TIME_MAX / 2) - server->now_us;
}

void late_forwards_stamp(const struct server *server, struct message *forward)
{
    const struct late_forwards *state = &server->late_forwards;
    if (server->settings.is_embedded || state->term != forward->curr_term)
        return;
    forward->time_us = server->now_us + state->lead_us;
    forward->round = server->routing.view;
}

/* ---- The leader ---- */

void late_forwards_note_arrival(const struct server *server, struct peer *peer)
{
    struct forward_link *link = &peer->forward_link;
    int64_t gap_us = server->now_us - link->moved_us;
    if (gap_us > SERVICE_GAP_US)
        link->gap_end_us = server->now_us;
    if (gap_us > LINKS_PATIENCE_US)
        link->long_gap_end_us = server->now_us;
    link->moved_us = server->now_us;
}

void late_forwards_poll(struct server *server)
{
    if (server->role != LEADER || server->settings.is_embedded || server->now_us < server->late_forwards.poll_us)
        return;
    server->late_forwards.poll_us = server->now_us + POLL_US;
    for (struct peer *peer = server->peers; peer < server->peers + server->peer_count; peer++) {
        if (!peer->connected[CHANNEL_CLIENTS])
            continue;
        uint64_t bytes = mailbox_intake(server->mailbox, peer->id, CHANNEL_CLIENTS).bytes;
        if (bytes != peer->forward_link.bytes)
            late_forwards_note_arrival(server, peer);
        peer->forward_link.bytes = bytes;
    }
}

static bool is_late(const struct server *server, struct forward_link *link)
{
    int64_t age_us = cluster_time_now(&server->time, server->now_us) - server->message->time_us;
    int64_t left_us = server->now_us - age_us;
    if (link->gap_end_us - left_us <= SERVICE_GAP_US)
        return false;
    if (server->letter->body.size + server->letter->large.size < LARGE_BYTES)
        return true;
    bool may_be_resent = link->large_late_us != 0 && left_us - link->large_late_us <= RESEND_US;
    link->large_late_us = server->now_us;
    return !may_be_resent || link->long_gap_end_us - left_us > SERVICE_GAP_US;
}

bool late_forwards_reject(const struct server *server, struct peer *peer)
{
    struct forward_link *link = &peer->forward_link;
    uint64_t view = server->message->round;
    if (server->message->time_us == 0)
        return false;
    if (is_late(server, link)) {
        link->late_incarnation = peer->incarnation;
        link->late_view = view;
    }
    return link->late_incarnation == peer->incarnation && link->late_view == view;
}
