#include "raft/departure.h"

#include <sys/param.h>

#include "raft/entries.h"
#include "raft/inbox.h"

#define QUICK_COMMIT_US_MAX 250000
#define HURRY_US            100000

bool departure_needs_drain(const struct server *server)
{
    return server->settings.drains && !server->departure.is_drained;
}

static void set_deadline(struct server *server, int64_t deadline_us)
{
    server->departure.deadline_us = deadline_us;
    server->departure.is_drained = false;
    if (departure_needs_drain(server))
        route_tell(server);
}

/* A leader begins to hand over at the next answer of a follower. In an idle cluster, it needs a heartbeat for that. */
void departure_draining(struct server *server)
{
    server->departure.timed_us = server->heartbeats.due_us = server->now_us;
    server->departure.overtime_us = MAX(server->departure.overtime_us, (int64_t)server->letter->number);
}

void departure_drained(struct server *server)
{
    server->departure.is_drained |= server->letter->number == (uint64_t)server->departure.deadline_us;
}

/* ---- Stopping ---- */

/* A node that has just handed over stays until its successor leads, because that one may need its vote. */
static void begin_stop(struct server *server)
{
    server->stop_deadline_us = server->now_us + SERVER_STOP_WAIT_US;
    inbox_flush(server);
    if (server->departure.has_handed_over && server->role == FOLLOWER && server->leader_id == NO_ONE)
        server->stop_phase = HANDED_OVER;
    else if (server->role != LEADER || !succession_stop(server))
        server_finish(server, server->departure.has_handed_over ? server->settings.heartbeat_us : 0);
}

void departure_stop(struct server *server)
{
    log_info(server->log, "Stopping cause=\"%s\"", server->departure.stops ? "told to, again" : "told to");
    if (server->departure.stops) {
        bool waits = !server->departure.hurries && server->stop_phase == RUNNING && departure_needs_drain(server);
        server->departure.hurries = true;
        if (waits)
            settling_begin(server);
        else
            server->stop_phase = STOPPED;
        return;
    }
    server->departure.stops = true;
    set_deadline(server, server->now_us + DRAIN_US);
    if (!departure_needs_drain(server))
        begin_stop(server);
}

/* Returns false if a majority has gone, as when all nodes are stopped at once. */
static bool may_reach_leader(const struct server *server)
{
    peer_set connected = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (i == server->self || peers_is_alive(server, i))
            connected |= (peer_set)quorum_is_voter(server, i) << i;
    return (server->role != LEADER && server->routing.route.open) || quorum_has(server, connected);
}

void departure_answered(struct server *server)
{
    struct departure_state *departure = &server->departure;
    if (departure->timed_us == 0 || departure->has_handed_over || server->waiting || !route_may_lead(server) ||
        MIN(server->commit_index, server->raft_log.durable_index) < departure->timed_index ||
        succession_best(server) == 0)
        return;
    int64_t quick_us = MIN(server->settings.election_timeout_min_us / 2, QUICK_COMMIT_US_MAX);
    if (departure->timed_index != 0 && server->now_us - departure->timed_us <= quick_us) {
        departure->has_handed_over = true;
        transfer_plan(server, succession_best(server), RESIGNATION_STOP);
        return;
    }
    if (departure->timed_index != 0 && server->trials.exclusive) /* each entry could make that trial run again */
        return;
    if (server->frame_sync_us > quick_us && server->trials.held.first != NULL)
        return; /* the held writes would have to wait for one more slow sync */
    entries_append_time(server, ENTRY_TIME);
    departure->timed_index = raft_log_last_index(&server->raft_log);
    departure->timed_us = server->now_us;
}

/* ---- Removal ---- */

/* A drain that has begun also lasts while the entry that removes us is not committed. */
static bool is_leaving(const struct server *server)
{
    const struct configuration *configuration = &server->configuration;
    if (server->membership.excluded)
        return false;
    if (server->peers[server->self].place < 0)
        return server->departure.deadline_us != 0;
    return configuration->leaving_id == server->settings.id && configuration->joining_id == 0;
}

bool departure_awaits(const struct server *server, raft_id id)
{
    int position = server_find(server, id);
    const struct peer *peer = &server->peers[position];
    return peer->needs_drain && peer->connected[CHANNEL_URGENT] && server_is_answered(server, position);
}

bool departure_delays_removal(struct server *server)
{
    struct departure_state *departure = &server->departure;
    if (departure->removal_index != server->configuration.index) {
        departure->removal_index = server->configuration.index;
        departure->removal_us = server->now_us;
    }
    int64_t waited_us = server->now_us - departure->removal_us;
    const struct peer *peer = &server->peers[server_find(server, server->configuration.leaving_id)];
    if (!peer->has_answered && peer->connected[CHANNEL_URGENT]) /* we have only just begun to lead */
        return waited_us < server->settings.election_timeout_min_us && departure_needs_drain(server);
    return waited_us < DRAIN_US && departure_awaits(server, peer->id);
}

/* ---- Between two letters ---- */

static int64_t hurry(struct server *server)
{
    int64_t deadline_us = server->settling.began_us + HURRY_US;
    if (server->settling.is_settled || server->now_us >= deadline_us)
        server->stop_phase = STOPPED;
    return deadline_us;
}

int64_t departure_go_on(struct server *server)
{
    const struct departure_state *departure = &server->departure;
    if (departure->hurries)
        return hurry(server);
    int64_t settling_us = settling_go_on(server);
    if (!departure->stops && is_leaving(server) != (departure->deadline_us != 0))
        set_deadline(server, departure->deadline_us == 0 ? server->now_us + DRAIN_US : 0);
    if (!departure->stops || server->stop_phase != RUNNING)
        return settling_us;
    if (departure->timed_index != 0 && !departure->is_drained) /* our own disk may have completed the commit */
        departure_answered(server);
    int64_t deadline_us = MAX(departure->deadline_us, departure->overtime_us);
    bool must_wait = settling_delays_stop(server) || !departure->is_drained;
    if (must_wait && server->now_us < deadline_us && may_reach_leader(server))
        return clock_earlier(clock_earlier(deadline_us, settling_us), server->settling.ask_us);
    begin_stop(server);
    return settling_us;
}
