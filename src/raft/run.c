#include "raft/run.h"

#include <string.h>

#include "base/clock.h"
#include "base/random.h"
#include "raft/housekeeping.h"
#include "raft/repair/rollback.h"
#include "raft/roles.h"

/* An older program could not apply all entries of the log, and its data would part from the others'. */
static bool check_features(const struct server *server, struct mailraft_error *err)
{
    const struct configuration *configuration = &server->configuration;
    if (configuration->format > FORMAT_HIGHEST)
        return error_raise(err, &DAMAGED_ERROR,
                           "data_dir %s: the log has format %" PRIu32
                           ", and this version of mailraft knows format %d; start version %s or a later one",
                           server->settings.data_dir, configuration->format, FORMAT_HIGHEST, configuration->version);
    return configuration_check_machine(configuration, &server->settings, "the log", err) ||
           error_prefix(err, "data_dir %s", server->settings.data_dir);
}

/* Reads from the log who belongs to the cluster, and what time it is there. */
static bool read_log(struct server *server, const struct snapshot *snapshot, struct mailraft_error *err)
{
    const struct raft_log *log = &server->raft_log;
    raft_index last = raft_log_last_index(log);
    cluster_time_begin(&server->time, raft_log_has(log, last) ? raft_log_at(log, last)->time_us : snapshot->time_us,
                       server->now_us);
    if (raft_log_last_term(log) > server->current_term) /* every term is durable before its entries */
        return error_raise(err, &DAMAGED_ERROR,
                           "data_dir %s: the log ends in term %" PRIu64
                           ", but the ballot knows of no term above %" PRIu64
                           ": it is an older one, and votes may have been forgotten; " DATA_DIR_ADVICE,
                           server->settings.data_dir, raft_log_last_term(log), server->current_term);
    if (!membership_read(server, err)) {
        err->class = &DAMAGED_ERROR;
        return error_prefix(err, "data_dir %s", server->settings.data_dir);
    }
    if (server->settings.is_lone && server->configuration.members.count > 1)
        return error_raise(err, &LOCKED_ERROR,
                           "data_dir %s is that of a member of a cluster of %d; start it with its JSON config",
                           server->settings.data_dir, server->configuration.members.count);
    return check_features(server, err);
}

bool server_init(struct server *server, const struct node_settings *settings, const struct server_tools *tools,
                 struct storage_opened *opened, struct mailraft_error *err)
{
    memset(server, 0, sizeof *server); /* without optimisation, a compound literal would fill the thread's stack */
    server->settings = *settings;
    server->pile = tools->pile;
    server->log = tools->log;
    server->scribe = tools->scribe;
    server->log_reader = tools->log_reader;
    server->keeper = tools->keeper;
    server->applier = tools->applier;
    server->mailbox = tools->mailbox;
    server->data_id = opened->data_id;
    server->membership.asks_to_rejoin = membership_asks_to_rejoin(settings, opened);
    server->current_term = opened->ballot.term;
    server->voted_for = opened->ballot.voted_for;
    server->cluster_uuid = opened->cluster_uuid;
    server->saving.sync_us = opened->sync_us;
    server->role = FOLLOWER;
    server->leader_id = NO_ONE;
    server->unsaved_since_us = CLOCK_NEVER;
    server->campaign.round = (uint64_t)random_between(1, INT64_MAX / 2);
    server->now_us = server->started_us = clock_now_us();
    housekeeping_init(server);
    server->membership.has_moved = opened->has_moved;
    server->namesakes.is_restored = opened->is_restored;
    raft_log_init(&server->raft_log, opened, settings->log_cache_bytes);
    if (!read_log(server, &opened->snapshot, err)) {
        raft_log_fini(&server->raft_log);
        return false;
    }
    downtime_begin(server, opened);
    lag_begin(server);
    log_set_state(server->log, server->current_term, ROLE_NAMES[FOLLOWER]);
    log_info(server->log, "Follower! cause=\"started\"");
    diary_add(&server->diary, server_note(server, NOTE_STEP, 0, 0), "has started");
    if (opened->has_moved)
        log_warn(server->log, "All peer addresses have changed: unless this node is a clone, restart the others too");
    healing_begin(server, opened); /* if the log has lost entries, we must not vote as if we had never had them */
    lease_promise(server);         /* we may have promised a lease just before the restart */
    timer_begin(server, lease_promise_left_us(server));
    housekeeping_begin(server, &opened->snapshot);
    rollback_begin(server, opened);
    return true;
}

void server_fini(struct server *server)
{
    housekeeping_fini(server);
    server_drop_parts(server);
    entry_block_drop(server->entry_block);
    raft_log_fini(&server->raft_log);
}

void server_run(struct server *server)
{
    while (server->stop_phase != STOPPED) {
        switch (server->role) {
        case LEADER:
            lead(server);
            break;
        case CANDIDATE:
            campaign(server);
            break;
        case FOLLOWER:
            follow(server);
            break;
        }
    }
}
