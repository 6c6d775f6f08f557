#include "raft/requests/backpressure.h"

#include "raft/server.h"

/* Proposals that are not committed and entries that are not durable may take this much beside the cache. Above it,
 * clients wait, because the disk or the followers are slower than they are. The letters that proposals_take() keeps
 * are not counted, and may take up to three times as much. */
#define AHEAD_BYTES_MAX (8 * 1024 * 1024)

static bool is_queue_full(const struct server *server)
{
    if (server->role != LEADER)
        return server->routing.route.open && server->forwarding.bytes > FORWARD_WINDOW_BYTES;
    return server->proposals.pending_bytes > settings_queue_bytes(&server->settings, AHEAD_BYTES_MAX);
}

bool backpressure_stops_clients(const struct server *server)
{
    return !server->backpressure.holds_writes && is_queue_full(server);
}

/* ---- The leader's state ---- */

void backpressure_heard(struct server *server)
{
    server->backpressure.term = server->current_term;
    server->backpressure.is_log_full = server->message->is_log_full;
    server->backpressure.is_stalled = server->message->is_stalled;
}

/* Finds the state of this node as the leader. Returns whether the followers must learn of a change immediately. */
static bool judge_own_log(struct server *server)
{
    struct backpressure *state = &server->backpressure;
    const struct raft_log *log = &server->raft_log;
    bool was_full = state->is_log_full;
    bool is_durable = log->durable_index == raft_log_last_index(log); /* the last entry stays, however large it is */
    size_t ahead_bytes = settings_queue_bytes(&server->settings, AHEAD_BYTES_MAX) / (was_full ? 2 : 1);
    state->term = server->current_term;
    state->is_log_full = !is_durable && log->window_bytes > log->cache_bytes + ahead_bytes;
    state->is_stalled =
        server_disk_hangs(server) || server->now_us - server->backlog.moved_us >= server->settings.disk_stall_us;
    return state->is_log_full != was_full;
}

/* ---- Holding ---- */

bool backpressure_hold(struct server *server)
{
    struct letter *letter = server->letter;
    if (!server->backpressure.holds_writes || (letter->kind == LETTER_PROPOSE ? letter->overtakes : !letter->behind))
        return false;
    letter->next = server->backpressure.held;
    server->backpressure.held = letter;
    server->letter = NULL;
    return true;
}

void backpressure_release(struct server *server)
{
    for (struct letter *newest; (newest = server->backpressure.held) != NULL;) {
        server->backpressure.held = newest->next;
        pile_put_back(server->pile, LANE_CLIENTS, newest);
    }
}

int64_t backpressure_go_on(struct server *server)
{
    struct backpressure *state = &server->backpressure;
    bool has_news = server->role == LEADER && judge_own_log(server);
    bool is_current = server->routing.route.open && state->term == server->current_term;
    bool may_wait = is_current && (state->is_log_full || state->is_stalled);
    bool holds = may_wait && (state->is_log_full || is_queue_full(server));
    bool has_changed = holds != state->holds_writes || may_wait != state->writes_may_wait;
    state->holds_writes = holds;
    state->writes_may_wait = may_wait;
    if (!holds)
        backpressure_release(server);
    if (has_changed)
        route_tell(server);
    if (holds && !state->is_stalled && server->now_us - state->progress_us >= server->settings.heartbeat_us) {
        state->progress_us = server->now_us;
        route_tell_progress(server);
    }
    if (!has_news)
        return CLOCK_NEVER;
    server->heartbeats.due_us = server->now_us;
    return server->now_us;
}
