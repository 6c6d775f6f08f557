#include "raft/repair/overflow.h"

#include <sys/param.h>

#include "raft/server.h"

/* ---- On the leader ---- */

bool overflow_stops_learners(const struct server *server)
{
    return server->configuration.format >= FORMAT_LEVEL_11;
}

bool overflow_sets_limits(const struct server *server, int position)
{
    return quorum_is_voter(server, position) || !overflow_stops_learners(server);
}

uint64_t overflow_capacity(const struct server *server)
{
    return configuration_memory(&server->configuration, !overflow_stops_learners(server));
}

uint64_t overflow_cluster_limit(const struct server *server)
{
    const struct board *board = server->settings.board;
    uint64_t capacity = overflow_capacity(server);
    return board != NULL && board->memory_limit != NULL ? board->memory_limit(board->figures_context, capacity)
                                                        : capacity;
}

static uint64_t less_a_tenth(uint64_t bytes)
{
    return bytes - bytes / 10;
}

bool overflow_is_too_small(uint64_t node_limit, uint64_t cluster_limit)
{
    return node_limit != 0 && node_limit < less_a_tenth(cluster_limit);
}

void overflow_put_size(struct server *server, int position, struct message *heartbeat)
{
    if (overflow_sets_limits(server, position))
        return;
    heartbeat->state_bytes = MAX(server->machine.bytes, 1);
    heartbeat->cluster_limit = MIN(overflow_cluster_limit(server), INT64_MAX - 1);
    struct peer_peaks *peer = &server->peers[position].peaks;
    heartbeat->peak_first = peer->first;
    heartbeat->peak_last = peer->reported = server->applied_index;
    heartbeat->peak_bytes = MAX(peaks_since(&server->overflow.peaks, peer->first), 1);
    if (peer->first == 0)
        peer->reported = 0;
}

/* Only one report is in flight, so their number follows the round trip, and not the rate of writes. */
void overflow_report_peaks(struct server *server)
{
    for (int i = 0; i < server->peer_count && server->role == LEADER; i++) {
        const struct peer_peaks *peer = &server->peers[i].peaks;
        if (peer->reported < peer->first && peer->first <= server->applied_index && server_has_follower(server, i) &&
            !overflow_sets_limits(server, i))
            heartbeat_send_to(server, i);
    }
}

void overflow_answered(struct server *server)
{
    server->peers[server_find(server, server->message->server_id)].peaks.first = server->message->peak_first;
    if (server->message->peak_first != 0)
        overflow_report_peaks(server);
}

/* ---- On a learner ---- */

static bool has_vote(const struct server *server)
{
    return server->role != FOLLOWER || (server->configuration.index > 0 && quorum_is_voter(server, server->self));
}

static bool is_guarded(const struct server *server)
{
    return !has_vote(server) && server->settings.format_allowed >= FORMAT_LEVEL_11 &&
           (!server->overflow.has_heard || server->overflow.state_bytes != 0);
}

/* A learner that is about as large as the voters has no limit of its own, because a full cache exceeds theirs a bit. */
static uint64_t own_limit(const struct server *server)
{
    uint64_t limit = server->settings.memory_bytes_max;
    return overflow_is_too_small(limit, server->overflow.cluster_limit) ? limit : UINT64_MAX;
}

/* During a load, our own size is out of date, and the applier watches the resident memory. */
static bool is_full(struct server *server)
{
    struct overflow *overflow = &server->overflow;
    return overflow->state_bytes > own_limit(server) ||
           (!server_loads(server) && (server->machine.bytes > own_limit(server) ||
                                      headroom_runs_out(server->settings.headroom, &overflow->best_headroom)));
}

/* Needs some room to spare, so that a state near the limit does not cause one snapshot after another. */
static bool fits_again(const struct server *server)
{
    const struct overflow *overflow = &server->overflow;
    int64_t room = (int64_t)server->machine.bytes + headroom_above(server->settings.headroom, WATERMARK_RETURN);
    return overflow->has_heard && overflow->state_bytes <= less_a_tenth(own_limit(server)) &&
           (int64_t)overflow->state_bytes <= room;
}

static void stop(struct server *server, const char *cause)
{
    if (server->overflow.phase == OVERFLOW_NONE)
        server->overflow.began_us = server->now_us;
    server->overflow.phase = OVERFLOW_FULL;
    server->overflow.has_heard = false; /* the last heartbeat may be older than the entries that did not fit */
    log_warn(server->log,
             "The dataset does not fit this learner: it stops replicating, and serves no clients cause=\"%s\" "
             "data_bytes=%" PRIu64,
             cause, MAX(server->overflow.state_bytes, server->machine.bytes));
}

/* Until the first heartbeat, a learner does not know whether it is small. A contradicted node hears none. */
static bool awaits_peaks(const struct server *server)
{
    const struct overflow *overflow = &server->overflow;
    return is_guarded(server) && server->settings.memory_bytes_max != 0 && !server->is_contradicted &&
           (!overflow->has_heard || (overflow->hears_peaks && own_limit(server) != UINT64_MAX));
}

raft_index overflow_wanted_peak(const struct server *server)
{
    bool wants = awaits_peaks(server) && server->overflow.phase == OVERFLOW_NONE;
    return wants ? MAX(server->overflow.fitting_index, server->handed_index) + 1 : 0;
}

raft_index overflow_applicable_index(const struct server *server)
{
    return awaits_peaks(server) ? MIN(server->commit_index, server->overflow.fitting_index) : server->commit_index;
}

/* A peak that does not fit is harmless until the entry is committed in our log, because a snapshot may come first. */
static void take_peak(struct server *server, const struct message *heartbeat)
{
    struct overflow *overflow = &server->overflow;
    raft_index first = overflow_wanted_peak(server);
    if (heartbeat->peak_first == 0 || heartbeat->peak_first > first)
        return;
    if (heartbeat->peak_bytes <= own_limit(server)) {
        overflow->fitting_index = MAX(overflow->fitting_index, heartbeat->peak_last);
    } else if (heartbeat->peak_first == first && first <= server->commit_index && !server_loads(server)) {
        overflow->began_us = server->now_us;
        if (heartbeat->peak_bytes == PEAK_UNKNOWN && overflow->state_bytes <= own_limit(server)) {
            overflow->phase = OVERFLOW_RETURNING;
            log_info(server->log, "The leader does not know whether older entries fit this learner, so it asks for a "
                                  "snapshot");
        } else {
            stop(server, "max_memory_bytes is too low for the next entries");
        }
    }
}

void overflow_heard(struct server *server)
{
    struct overflow *overflow = &server->overflow;
    overflow->has_heard = true;
    overflow->state_bytes = server->message->state_bytes;
    overflow->cluster_limit = server->message->cluster_limit;
    overflow->hears_peaks = server->message->peak_bytes != 0;
    take_peak(server, server->message);
    commit_hand_over(server);
}

void overflow_go_on(struct server *server)
{
    struct overflow *overflow = &server->overflow;
    if (overflow->phase == OVERFLOW_NONE) {
        if (is_guarded(server) && is_full(server))
            stop(server, MAX(overflow->state_bytes, server->machine.bytes) > own_limit(server)
                             ? "max_memory_bytes is too low"
                             : "memory has run out");
    } else if (has_vote(server) && !overflow->is_partial) { /* there may be no leader to send a snapshot */
        overflow->phase = OVERFLOW_NONE;
        commit_hand_over(server);
    } else if (overflow->phase == OVERFLOW_FULL && (!is_guarded(server) || fits_again(server))) {
        overflow->phase = OVERFLOW_RETURNING;
        log_info(server->log, "The dataset fits this learner again: it asks for a snapshot data_bytes=%" PRIu64,
                 overflow->state_bytes);
    }
}

bool overflow_begin_load(struct server *server)
{
    struct overflow *overflow = &server->overflow;
    overflow->phase = OVERFLOW_NONE;
    overflow->is_partial = false;
    overflow->best_headroom = INT64_MIN;
    overflow->may_abandon = is_guarded(server) && server->settings.headroom != NULL;
    return overflow->may_abandon;
}

void overflow_abandon_load(struct server *server)
{
    server->overflow.is_partial = true;
    stop(server, "memory ran out while a snapshot was loaded");
}

bool overflow_holds_entries(const struct server *server)
{
    return server->overflow.phase != OVERFLOW_NONE || (server->overflow.may_abandon && server_loads(server));
}
