#include "raft/report/lag.h"

#include <sys/param.h>

#include "raft/server.h"

/* The cluster's time has stood still while this node was down, so only the wall clock can tell the age. */
void lag_begin(struct server *server)
{
    const struct downtime *downtime = &server->downtime;
    int64_t offset_us = downtime->saved.epoch != 0 ? downtime->saved.us : downtime->logged_offset_us;
    int64_t age_us = clock_wall_us() - offset_us - server->time.entry_time_us;
    if (server->time.entry_time_us != 0)
        server->peers[server->self].lag.complete_us = server->now_us - MAX(age_us, 0);
}

/* Returns the cluster's time of the entry after `index`, or a somewhat earlier time, or 0 if that entry is gone. */
static int64_t next_entry_time_us(const struct server *server, raft_index index)
{
    const struct raft_log *log = &server->raft_log;
    if (index >= raft_log_last_index(log))
        return server->time.entry_time_us;
    if (raft_log_has(log, index + 1))
        return raft_log_at(log, index + 1)->time_us;
    const struct run *run = catalog_find(&log->catalog, index + 1);
    return run != NULL ? run->time_us : 0;
}

/* time_us: the cluster's time at which commit_index was the newest one. */
static void note(const struct server *server, struct copy_age *lag, raft_index stored_index, raft_index commit_index,
                 int64_t time_us)
{
    lag->is_complete = stored_index >= commit_index;
    int64_t known_us = lag->is_complete ? time_us : next_entry_time_us(server, stored_index);
    int64_t complete_us = server->now_us - MAX(time_us - known_us, 0);
    if (known_us != 0 && (lag->complete_us == 0 || complete_us > lag->complete_us))
        lag->complete_us = complete_us;
}

static struct copy_age measure(const struct server *server, const struct peer *peer)
{
    struct copy_age lag = peer->lag;
    if (peer->id == server->settings.id)
        return (struct copy_age){server->now_us, true};
    if (peer->progress.match_index == 0)
        return (struct copy_age){0};
    note(server, &lag, peer->progress.match_index, server->commit_index,
         cluster_time_now(&server->time, server->now_us));
    return lag;
}

void lag_measure(struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        server->peers[i].lag = measure(server, &server->peers[i]);
}

void lag_heard(struct server *server)
{
    raft_index stored_index = MIN(server->raft_log.durable_index, server->proven_index);
    note(server, &server->peers[server->self].lag, stored_index, server->message->commit_index,
         server->message->time_us);
}

int64_t lag_us(const struct server *server, int position)
{
    bool leads = server->role == LEADER;
    struct copy_age lag = leads ? measure(server, &server->peers[position]) : server->peers[position].lag;
    if (lag.complete_us == 0 || (!leads && position != server->self))
        return -1;
    bool is_current = server->now_us - lag.complete_us < server->settings.election_timeout_max_us;
    return lag.is_complete && is_current ? 0 : server->now_us - lag.complete_us;
}
