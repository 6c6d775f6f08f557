#include "raft/members/level_floor.h"

#include <sys/param.h>

#include "raft/server.h"

#define REPORT_US 1000000 /* a hold is reported after this time, because a leader may be about to end it */

/* The identity remembers a committed format. */
bool level_floor_is_reached(const struct server *server)
{
    return MAX(server->format, server->healing.standing.format) >= server->settings.format_served;
}

static bool is_below(const struct server *server)
{
    return !level_floor_is_reached(server) && server->configuration.format < server->settings.format_served;
}

/* Returns a connected member that allows less than the floor, or a member that is not connected. 0: there is none. */
static raft_id find_holder(const struct server *server, bool is_connected)
{
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (i != server->self && peer->place >= 0 && peer->connected[CHANNEL_URGENT] == is_connected &&
            (!is_connected || peer->hello.format_allowed < server->settings.format_served))
            return peer->id;
    }
    return 0;
}

bool level_floor_forbids_standing(const struct server *server)
{
    return is_below(server) && find_holder(server, true) != 0;
}

/* An absent member holds the level only under a leader of the previous release, whose entries we have. */
static raft_id present_holder(const struct server *server)
{
    if (!is_below(server))
        return 0;
    raft_id id = find_holder(server, true);
    bool follows = server->role == FOLLOWER && server->leader_id != NO_ONE &&
                   raft_log_end(&server->raft_log).term == server->current_term;
    return id == 0 && follows ? find_holder(server, false) : id;
}

void level_floor_go_on(struct server *server)
{
    struct level_floor *state = &server->level_floor;
    raft_id id = present_holder(server);
    if (id == 0 || state->free_us == 0)
        *state = (struct level_floor){.free_us = server->now_us};
    if (id == state->holder_id || server->now_us - state->free_us < REPORT_US)
        return;
    state->holder_id = id;
    log_warn(server->log, "Serving no clients: node %d holds the cluster below feature level %" PRIu32 ". %s", id,
             server->settings.feature_served,
             level_floor_forbids_standing(server) ? "Remove feature_level_max from its config, and restart it"
                                                  : "Start it with version 1.4 or later, or remove it");
}
