#include "raft/requests/backlog.h"

#include "raft/requests/dispatch.h"

#define INTERVAL_US_MAX (SERVICE_GAP_US / 10) /* so that slow heartbeats do not make a busy leader seem silent */

/* A machine may write a file in a call. If its steps stop while the disk hangs, it is taken to wait for that disk. */
static bool does_machine_await_disk(const struct server *server)
{
    return server_disk_hangs(server) && server_machine_is_busy(server) &&
           server->now_us - server->machine.alive_us >= SERVICE_GAP_US;
}

/* Returns whether the applier has worked without a break since the last look. */
static bool is_applier_busy(const struct server *server, const struct backlog *before)
{
    return before->rests == server->backlog.rests && before->rests % 2 == 0 && !server_machine_hangs(server) &&
           !does_machine_await_disk(server);
}

/* Returns whether large entries may still be on their way to disks and followers, which shows no progress until it
 * ends. They get a microsecond for each byte. */
static bool is_committing(const struct server *server)
{
    return server->role == LEADER &&
           server->now_us - server->backlog.moved_us < (int64_t)server->proposals.pending_bytes;
}

static bool do_own_clients_wait(const struct server *server, bool is_busy)
{
    if (server->role != LEADER)
        return server->routing.route.open &&
               (server->forwarding.awaiting_log > 0 || server->applied_index < server->handing.awaited_index);
    return is_busy || server->proposals.pending_count > 0 || server->applied_index < server->handing.awaited_index ||
           server->trials.term != 0 || server->trials.waiting.first != NULL;
}

static void tell_busy(const struct server *server, bool is_applying)
{
    if (server->settings.watcher != NULL && server->settings.machine_steps != NULL)
        pile_put(server->settings.watcher, LANE_INNER, letter_new(is_applying ? LETTER_APPLYING : LETTER_BUSY));
}

void backlog_report(struct server *server)
{
    if (server->now_us < server->backlog.due_us)
        return;
    struct backlog before = server->backlog;
    int64_t interval_us = clock_earlier(server->settings.heartbeat_us / 2, INTERVAL_US_MAX);
    server->backlog = (struct backlog){.due_us = server->now_us + interval_us,
                                       .applied_index = server->applied_index,
                                       .rests = applier_rests(server->applier),
                                       .trials = server->trials.ended,
                                       .parts = server->handing.parts != NULL ? server->handing.parts->count : 0};
    bool is_busy = is_applier_busy(server, &before);
    bool has_applied = before.applied_index != server->applied_index || before.parts != server->backlog.parts;
    server->backlog.moved_us = has_applied || server->proposals.pending_count == 0 ? server->now_us : before.moved_us;
    if (!is_busy && !has_applied && before.trials == server->trials.ended && !is_committing(server))
        return;
    server->forwarding.log_moved_us = server->now_us;
    if (is_busy || before.parts < server->backlog.parts)
        tell_busy(server, !is_busy || server->applied_index < server->handed_index);
    if (do_own_clients_wait(server, is_busy))
        route_tell_progress(server);
    if (server->role == LEADER)
        dispatch_tell_progress(server);
}
