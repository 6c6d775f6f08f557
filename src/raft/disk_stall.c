#include "raft/disk_stall.h"

#include <sys/param.h>

#include "raft/server.h"

#define SPEED_FACTOR  4            /* a disk does better than ours if it is this many times as fast */
#define LARGE_BYTES   (256 * 1024) /* entries of this size may take much longer than a test sync */
#define GATHER_US_MIN 2000         /* the shortest wait for more responses after the first positive one */

static int64_t waited_us(const struct server *server)
{
    return server->now_us - server->unsaved_since_us;
}

/* Returns how long a sync may take before it counts as stalled. */
static int64_t patience_us(const struct server *server)
{
    return server->settings.disk_stall_us / (server->disk_stall.slow_sync_us != 0 ? 2 : 1);
}

static bool is_stalled(const struct server *server)
{
    return server->unsaved_since_us != CLOCK_NEVER && waited_us(server) >= patience_us(server);
}

void disk_stall_note_sync(struct server *server, int64_t waited_us)
{
    server->disk_stall.slow_sync_us = waited_us >= patience_us(server) ? waited_us : 0;
}

/* Returns whether the leader stays, however long its disk stalls. */
static bool must_stay(const struct server *server)
{
    bool drains = server->departure.stops && server->stop_phase == RUNNING;
    return server->room.own == MAILRAFT_ROOM_ENOUGH && (quorum_voters(server) == 1 || drains);
}

/* Returns whether the leader asks the others before it gives up. */
static bool asks_first(const struct server *server)
{
    return server->room.own == MAILRAFT_ROOM_ENOUGH && server->stop_phase == RUNNING && membership_is_born(server);
}

/* Returns whether the leader would give way now if the others could do better. */
static bool seeks_successor(const struct server *server)
{
    return is_stalled(server) && !must_stay(server) && asks_first(server) && server->handover.successor_id == 0;
}

/* Returns when the leader steps down without knowing whether the others can do better, or CLOCK_NEVER. */
static int64_t limit_us(const struct server *server)
{
    if (server->unsaved_since_us == CLOCK_NEVER || must_stay(server) || asks_first(server))
        return CLOCK_NEVER;
    return server->unsaved_since_us + server->settings.disk_stall_us;
}

/* ---- Giving way ---- */

void disk_stall_step_down(struct server *server, int64_t waited_us)
{
    server_transition(server, FOLLOWER, "the disk has not answered for %" PRId64 " ms", waited_us / 1000);
}

/* Transfers leadership to the best of the successors. If none of them is ready, steps down if some voter would win. */
static void give_way(struct server *server, bool has_winner)
{
    raft_id successor_id = succession_best_of(server, server->disk_stall.successors);
    if (successor_id != 0)
        transfer_plan(server, successor_id, RESIGNATION_DISK);
    else if (has_winner)
        disk_stall_step_down(server, server->disk_stall.waited_us);
}

bool disk_stall_allows_commits(const struct server *server)
{
    peer_set followers = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_counts(server, i) && server_keeps_up(server, i))
            followers |= (peer_set)1 << i;
    return quorum_has(server, followers);
}

/* ---- Checks ---- */

/* Returns whether so many followers are slow to acknowledge our entries that the rest is no majority. A test sync is
 * small, so it would not show that a large entry takes long for everybody. */
static bool followers_are_slow(const struct server *server)
{
    peer_set others = 0;
    for (int i = 0; i < server->peer_count; i++) {
        const struct progress *progress = &server->peers[i].progress;
        bool is_slow = progress->count > 0 && server->now_us - progress->awaited_us >= patience_us(server) / 2 &&
                       progress->in_flight_bytes >= LARGE_BYTES && server_is_answered(server, i) &&
                       !links_are_stuck(server, i);
        others |= (peer_set)(i != server->self && quorum_counts(server, i) && !is_slow) << i;
    }
    return !quorum_has(server, others);
}

static void begin_check(struct server *server)
{
    struct disk_stall *stall = &server->disk_stall;
    int64_t sync_us = MAX(waited_us(server), stall->slow_sync_us);
    int64_t useful_us = MAX(server->settings.disk_stall_us, server->settings.election_timeout_max_us) / 2;
    int64_t sync_us_max = MIN(sync_us / SPEED_FACTOR, useful_us);
    bool is_running = stall->round != 0 && server->now_us - stall->asked_us < sync_us_max + sync_us_max / 2;
    if (stall->decide_us != 0 || is_running || followers_are_slow(server))
        return;
    stall->asked_us = server->now_us;
    stall->successors = 0;
    stall->has_winner = false;
    disk_check_ask(server, server->current_term, ++stall->round, sync_us_max);
}

void disk_stall_checked(struct server *server)
{
    const struct message *response = server->message;
    struct disk_stall *stall = &server->disk_stall;
    if (response->prev_term != server->current_term || response->round != stall->round || !seeks_successor(server))
        return;
    stall->has_winner |= response->has_winner;
    stall->successors |= (peer_set)response->is_electable << server_find(server, response->server_id);
    if (stall->decide_us != 0 || (!response->is_electable && !response->has_winner))
        return;
    stall->decide_us = server->now_us + MAX(server->now_us - stall->asked_us, GATHER_US_MIN);
    stall->waited_us = waited_us(server);
}

static void end_check(struct server *server)
{
    struct disk_stall *stall = &server->disk_stall;
    if (stall->decide_us == 0 || server->now_us < stall->decide_us)
        return;
    stall->decide_us = 0;
    if (seeks_successor(server))
        give_way(server, stall->has_winner);
}

/* ---- Deadlines ---- */

/* Says nothing during the first half of disk_stall_us, in which the leader usually gives way. */
static void warn(struct server *server)
{
    int64_t stall_us = server->settings.disk_stall_us;
    if (!server_disk_hangs(server) || (!must_stay(server) && waited_us(server) < stall_us + stall_us / 2) ||
        server->handover.successor_id != 0 || !server_may_warn(server, &server->warnings.disk_us))
        return;
    if (disk_stall_allows_commits(server) && !server->backpressure.holds_writes)
        log_warn(server->log, "The disk does not answer, and no other node can take over waited_ms=%" PRId64,
                 waited_us(server) / 1000);
    else
        log_warn(server->log, "Writes wait, because the disk does not answer waited_ms=%" PRId64,
                 waited_us(server) / 1000);
}

bool disk_stall_check(struct server *server)
{
    if (server->now_us >= limit_us(server)) {
        disk_stall_step_down(server, waited_us(server));
        return false;
    }
    end_check(server);
    if (server->role != LEADER)
        return false;
    if (seeks_successor(server))
        begin_check(server);
    warn(server);
    return true;
}

int64_t disk_stall_next_us(const struct server *server)
{
    if (server->disk_stall.decide_us != 0)
        return server->disk_stall.decide_us;
    if (server->unsaved_since_us == CLOCK_NEVER || must_stay(server))
        return CLOCK_NEVER;
    return is_stalled(server) ? limit_us(server) : server->unsaved_since_us + patience_us(server);
}
