#include "raft/disk_stall.h"

#include "raft/entries.h"
#include "raft/server.h"

static int64_t waited_us(const struct server *server)
{
    return server->now_us - server->unsaved_since_us;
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

/* Returns how long a stall may last before the leader steps down. */
static int64_t limit_us(const struct server *server)
{
    return server->settings.disk_stall_us + (asks_first(server) ? DISK_STALL_EXTRA_US : 0);
}

void disk_stall_step_down(struct server *server, int64_t waited_us)
{
    server_transition(server, FOLLOWER, "the disk has not answered for %" PRId64 " ms", waited_us / 1000);
}

/* ---- Probes ---- */

/* Returns whether a probe would harm a script (trials.h). Between the parts of a trial, any other entry voids them. An
 * exclusive trial waits until the log is committed. If every sync counts as a stall, each probe would cause the next
 * one, and that trial would never begin. So it gets no probe while that of an earlier stall is still being synced. */
static bool disturbs_trial(const struct server *server)
{
    const struct disk_stall *stall = &server->disk_stall;
    bool syncs_probe =
        stall->probe_index > server->raft_log.durable_index && stall->probe_us < server->unsaved_since_us;
    return server->trials.log.part_index != 0 || (server->trials.exclusive && syncs_probe);
}

static void probe(struct server *server)
{
    struct disk_stall *stall = &server->disk_stall;
    if (stall->is_probing || server->now_us < stall->retry_us || server->handover.successor_id != 0 ||
        disturbs_trial(server))
        return;
    entries_append_time(server, ENTRY_TIME);
    stall->probe_index = raft_log_last_index(&server->raft_log);
    stall->probe_us = server->now_us;
    stall->is_probing = true;
}

static bool others_have_probe(const struct server *server)
{
    peer_set holders = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_counts(server, i) &&
            server->peers[i].progress.match_index >= server->disk_stall.probe_index)
            holders |= (peer_set)1 << i;
    return quorum_has(server, holders);
}

void disk_stall_answered(struct server *server)
{
    struct disk_stall *stall = &server->disk_stall;
    if (!stall->is_probing || server->role != LEADER || !others_have_probe(server))
        return;
    stall->is_probing = false;
    stall->retry_us = server->now_us + server->settings.disk_stall_us / 2;
    if (server->now_us - stall->probe_us > server->settings.disk_stall_us || !server_disk_hangs(server) ||
        must_stay(server) || !asks_first(server) || server->handover.successor_id != 0)
        return;
    stall->waited_us = waited_us(server);
    raft_id successor_id = succession_best_with(server, stall->probe_index);
    if (successor_id != 0)
        transfer_plan(server, successor_id, RESIGNATION_DISK);
    else
        disk_stall_step_down(server, stall->waited_us);
}

/* ---- Deadlines ---- */

bool disk_stall_check(struct server *server)
{
    if (!server_disk_hangs(server))
        return true;
    if (!must_stay(server) && waited_us(server) >= limit_us(server)) {
        disk_stall_step_down(server, waited_us(server));
        return false;
    }
    if (!must_stay(server))
        probe(server);
    bool has_just_asked = server->now_us - server->disk_stall.probe_us < server->settings.disk_stall_us / 2;
    if (!has_just_asked && server->handover.successor_id == 0 && server_may_warn(server, &server->warnings.disk_us))
        log_warn(server->log, "Writes wait, because the disk does not answer waited_ms=%" PRId64,
                 waited_us(server) / 1000);
    return true;
}

int64_t disk_stall_next_us(const struct server *server)
{
    if (server->unsaved_since_us == CLOCK_NEVER || must_stay(server))
        return CLOCK_NEVER;
    return server->unsaved_since_us + (server_disk_hangs(server) ? limit_us(server) : server->settings.disk_stall_us);
}
