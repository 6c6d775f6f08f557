#include "raft/machine/rewrite.h"

#include <sys/param.h>

#include "raft/server.h"

#define LOOK_US   1000000
#define SILENT_US 5000000 /* a follower that has not answered for this long is not waited for */
#define HOLD_US   (INT64_C(600) * 1000000)
#define AGE_STEPS 144 /* of log_age_us: one between two members, and one after a failure. A day has steps of 10 min */

/* ---- Beginning ---- */

static void begin(struct server *server, bool is_for_client)
{
    struct rewrite *rewrite = &server->rewrite;
    rewrite->status.is_running = true;
    rewrite->status.began_us = server->now_us;
    rewrite->is_for_client = is_for_client;
    rewrite->file = 0;
    log_info(server->log, "Rewriting the log cause=\"%s\"", is_for_client ? "BGREWRITEAOF" : "a file is old");
}

static void end(struct server *server, const char *failure)
{
    struct rewrite *rewrite = &server->rewrite;
    rewrite->status.is_running = false;
    rewrite->status.is_asked &= !rewrite->is_for_client;
    rewrite->status.failed = failure != NULL;
    rewrite->status.took_us = server->now_us - rewrite->status.began_us;
    rewrite->status.ended++;
    if (failure == NULL) {
        log_info(server->log, "Rewrote the log last_index=%" PRIu64, rewrite->last_index);
        return;
    }
    rewrite->last_index = 0;
    rewrite->look_us = server->now_us + server->settings.log_age_us / AGE_STEPS;
    log_warn(server->log, "Couldn't rewrite the log: %s", failure);
}

/* The files of an empty log may still hold the entries that a snapshot has replaced, unless a rewrite has followed. */
static bool has_old_file(const struct server *server, int64_t old_us)
{
    const struct raft_log *log = &server->raft_log;
    if (log->catalog.count > 0)
        return log->catalog.list[0].time_us < old_us;
    return server->time.entry_time_us < old_us && server->rewrite.last_index < raft_log_last_index(log);
}

static void begin_if_old(struct server *server, int turn)
{
    const struct catalog *catalog = &server->raft_log.catalog;
    int64_t age_us = server->settings.log_age_us + server->settings.log_age_us / AGE_STEPS * turn;
    int64_t old_us = cluster_time_now(&server->time, server->now_us) - age_us;
    server->rewrite.look_us = server->now_us + MIN(LOOK_US, age_us / AGE_STEPS);
    if (age_us == 0 || server->handed_index == 0 || !has_old_file(server, old_us))
        return;
    begin(server, false);
    for (const struct run *run = catalog->list + 1; run < catalog->list + catalog->count; run++)
        if (run->file != run[-1].file && run->time_us >= old_us) {
            server->rewrite.file = run->file;
            server->rewrite.last_index = run[-1].last;
            return;
        }
    scribe_begin_file(server->scribe);
}

void rewrite_ask(struct server *server)
{
    server->rewrite.status.is_asked = true;
    server->rewrite.asked_index = MAX(server->rewrite.asked_index, server->letter->index);
}

void rewrite_file_begun(struct server *server)
{
    server->rewrite.file = server->letter->place.file;
    server->rewrite.last_index = server->letter->place.last;
    if (server->rewrite.file == 0)
        end(server, "the disk has no space for a new log file");
}

/* ---- What compaction.h does for it ---- */

static bool has_snapshot(const struct server *server)
{
    const struct rewrite *rewrite = &server->rewrite;
    return server->compaction.status.index >= rewrite->last_index &&
           (!rewrite->is_for_client || server->compaction.checked_us >= rewrite->status.began_us);
}

bool rewrite_needs_snapshot(const struct server *server)
{
    const struct rewrite *rewrite = &server->rewrite;
    return rewrite->status.is_running && rewrite->file != 0 && !has_snapshot(server) &&
           server->applied_index >= rewrite->last_index;
}

static bool waits_for_follower(const struct server *server)
{
    if (server->role != LEADER || server->now_us >= server->rewrite.status.began_us + HOLD_US)
        return false;
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        if (server_has_follower(server, i) && peer->progress.match_index < server->rewrite.last_index &&
            server->now_us < peer->answered_sent_us + SILENT_US && !peer->is_memory_full)
            return true;
    }
    return false;
}

uint64_t rewrite_first_kept(const struct server *server, raft_index index)
{
    const struct rewrite *rewrite = &server->rewrite;
    bool may_go = rewrite->status.is_running && index >= rewrite->last_index && has_snapshot(server);
    return may_go && !waits_for_follower(server) ? rewrite->file : 0;
}

/* ---- Ending ---- */

static void end_if_done(struct server *server)
{
    struct rewrite *rewrite = &server->rewrite;
    if (server->compaction.removed_file >= rewrite->file && has_snapshot(server))
        end(server, NULL);
    else if (server->compaction.failed_us >= rewrite->status.began_us && !has_snapshot(server))
        end(server, "the snapshot has failed");
    else if (raft_log_last_index(&server->raft_log) < rewrite->last_index) /* no snapshot may ever reach that entry */
        end(server, "a new leader has replaced the last entries");
}

void rewrite_go_on(struct server *server, int turn)
{
    struct rewrite *rewrite = &server->rewrite;
    if (rewrite->status.is_running) {
        if (rewrite->file != 0)
            end_if_done(server);
    } else if (!rewrite->status.is_asked) {
        if (server->now_us >= rewrite->look_us)
            begin_if_old(server, turn);
    } else if (server->raft_log.durable_index >= rewrite->asked_index || server->leader_id == NO_ONE) {
        begin(server, true);
        scribe_begin_file(server->scribe);
    }
}
