/* metrics.c - the page /metrics, in Prometheus's text format.
 * https://prometheus.io/docs/instrumenting/exposition_formats */
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "admin/pages.h"
#include "admin/space.h"
#include "base/clock.h"
#include "base/footprint.h"
#include "base/letter.h"

#define FIRST_BUCKET 6 /* all times up to 64 microseconds share one bucket */

/* ---- The format ---- */

static double seconds(int64_t us)
{
    return (double)us / 1e6;
}

/* Begins a family of metrics. The end of its name says which type it has. */
static void put_head(struct mailraft_buffer *out, const char *name, const char *help)
{
    const char *type = strstr(name, "_total") ? "counter" : strstr(name, "_duration_seconds") ? "histogram" : "gauge";
    buffer_print(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void put(struct mailraft_buffer *out, const char *name, uint64_t value, const char *help)
{
    put_head(out, name, help);
    buffer_print(out, "%s %" PRIu64 "\n", name, value);
}

static void put_seconds(struct mailraft_buffer *out, const char *name, int64_t us, const char *help)
{
    put_head(out, name, help);
    buffer_print(out, "%s %.6f\n", name, seconds(us));
}

#define LABELS(...)    ((const char *const[]){__VA_ARGS__, NULL}) /* names and values in turn */
#define DIGITS(number) digits_of(number, (char[24]){""})

static const char *digits_of(int number, char digits[24])
{
    snprintf(digits, 24, "%d", number);
    return digits;
}

/* Begins a line, up to its value. Labels without a value are left out. */
static void put_name(struct mailraft_buffer *out, const char *name, const char *suffix, const char *const *labels)
{
    size_t count = 0;
    buffer_print(out, "%s%s", name, suffix);
    for (; labels[0] != NULL; labels += 2) {
        if (labels[1] == NULL)
            continue;
        buffer_print(out, "%s%s=\"", count++ == 0 ? "{" : ",", labels[0]);
        for (const char *at = labels[1]; *at != '\0'; at++)
            buffer_print(out, "%s%c", strchr("\\\"\n", *at) != NULL ? "\\" : "", *at == '\n' ? 'n' : *at);
        buffer_print(out, "\"");
    }
    buffer_print(out, "%s ", count > 0 ? "}" : "");
}

static void put_sample(struct mailraft_buffer *out, const char *name, const char *const *labels, uint64_t value)
{
    put_name(out, name, "", labels);
    buffer_print(out, "%" PRIu64 "\n", value);
}

/* command: NULL if the histogram has no such label. */
static void put_buckets(struct mailraft_buffer *out, const char *name, const char *command,
                        const struct histogram *times)
{
    uint64_t count = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        char limit[16] = "+Inf";
        count += times->counts[i];
        if (i < HISTOGRAM_BUCKETS - 1)
            snprintf(limit, sizeof limit, "%.6f", seconds(INT64_C(1) << i));
        if (i < FIRST_BUCKET)
            continue;
        put_name(out, name, "_bucket", LABELS("command", command, "le", limit));
        buffer_print(out, "%" PRIu64 "\n", count);
    }
    put_name(out, name, "_sum", LABELS("command", command));
    buffer_print(out, "%.6f\n", seconds((int64_t)times->sum_us));
    put_name(out, name, "_count", LABELS("command", command));
    buffer_print(out, "%" PRIu64 "\n", count);
}

static void put_histogram(struct mailraft_buffer *out, const char *name, const struct histogram *times,
                          const char *help)
{
    put_head(out, name, help);
    put_buckets(out, name, NULL, times);
}

/* ---- The metrics ---- */

static void put_process(struct mailraft_buffer *out, const struct facts *facts)
{
    int64_t user_us, system_us;
    clock_cpu_us(&user_us, &system_us);
    put_head(out, "mailraft_build_info", "The mailraft version.");
    put_sample(out, "mailraft_build_info", LABELS("version", MAILRAFT_VERSION), 1);
    put(out, "mailraft_node_id", (uint64_t)facts->id, "The id of this node.");
    put_seconds(out, "process_start_time_seconds", facts->started_us,
                "Start time of the process, as a Unix timestamp.");
    put_seconds(out, "process_cpu_seconds_total", user_us + system_us, "CPU time used by the process.");
    if (facts->certificate_expiry_s != NULL)
        put_seconds(out, "mailraft_certificate_expiry_timestamp_seconds", *facts->certificate_expiry_s * 1000000,
                    "Earliest expiry time of a certificate in this node's chain, as a Unix timestamp.");
    if (facts->certificate_lifetime_s != NULL)
        put_seconds(out, "mailraft_certificate_lifetime_seconds", *facts->certificate_lifetime_s * 1000000,
                    "Total validity period of the certificate that expires first in this node's chain.");
    put(out, "mailraft_credentials_reload_failed", facts->board->reload_failed,
        "1 if the last reload of the config, certificates or passwords failed.");
    put(out, "mailraft_passwords", facts->board->passwords,
        "Number of client passwords that this node accepts: 2 during a rotation.");
    put(out, "mailraft_cluster_secrets", facts->board->secrets,
        "Number of cluster secrets that this node accepts: 2 during a rotation.");
    uint64_t resident_bytes = footprint_resident_bytes();
    if (resident_bytes > 0)
        put(out, "process_resident_memory_bytes", resident_bytes, "Resident memory of the process.");
}

static void put_raft(struct mailraft_buffer *out, const struct facts *facts)
{
    const struct status *status = facts->status;
    put(out, "mailraft_term", status->term, "The current Raft term, which increases with each election.");
    put(out, "mailraft_last_index", status->last_index, "Index of the last entry in this node's log.");
    put(out, "mailraft_commit_index", status->commit_index,
        "Index of the last log entry that this node knows to be committed.");
    put(out, "mailraft_applied_index", status->applied_index,
        "Index of the last log entry that this node has applied.");
    if (status->vitals.tolerance.is_known && health_has_leader(facts)) {
        put(out, "mailraft_failure_tolerance", status->vitals.tolerance.failures,
            "Number of additional voter failures that the cluster can tolerate. Absent while unknown.");
        put(out, "mailraft_failure_tolerance_wanted", status->vitals.tolerance.wanted,
            "Number of voter failures that the cluster could tolerate if all nodes were healthy.");
    }
    put(out, "mailraft_folders_replaced_total", status->vitals.replaced_folders,
        "Times that this node, as the leader, readmitted a member that had lost its data directory.");
    put(out, "mailraft_digest_mismatches_total", status->vitals.digest_mismatches,
        "Times that this node's dataset failed a checksum comparison, or no majority agreed on the checksum.");
    put(out, "mailraft_log_contradicted", status->hindrance == HINDRANCE_ROLLBACK,
        "1 if this node has stopped serving, because the leader lost its committed writes in a rollback.");
    put_seconds(out, "mailraft_letter_wait_max_seconds", status->vitals.letter_wait_us,
                "Longest time that a message or request waited for the main loop, over the last one to two minutes.");
    put_histogram(out, "mailraft_round_trip_duration_seconds", &facts->board->round_trips,
                  "Round-trip time from a heartbeat sent by this node to a follower's response.");
}

static void put_cluster(struct mailraft_buffer *out, const struct vitals *vitals)
{
    char uuid[ID_TEXT_MAX];
    put(out, "mailraft_other_cluster_serves", vitals->namesake_serves,
        "1 if this node has detected another cluster that has the same name and is serving clients.");
    const struct duplicate *duplicate = &vitals->duplicate;
    put_head(out, "mailraft_duplicate_member", "1 while this node sees two processes running with the same member id.");
    if (duplicate->id != 0)
        put_sample(
            out, "mailraft_duplicate_member",
            LABELS("member", DIGITS(duplicate->id), "connected", duplicate->connected, "refused", duplicate->refused),
            1);
    else
        buffer_print(out, "mailraft_duplicate_member 0\n");
    if (cluster_uuid_is_none(&vitals->cluster_uuid))
        return;
    put_head(out, "mailraft_cluster_info", "The UUID of this node's cluster.");
    put_sample(out, "mailraft_cluster_info", LABELS("uuid", id_format(vitals->cluster_uuid.bytes, uuid)), 1);
}

static void put_leader_changes(struct mailraft_buffer *out, const struct board *board)
{
    static const char *const CAUSES[CHANGE_CAUSE_COUNT] = {"handover", "connection_closed", "silence", "stepped_down"};
    put_head(out, "mailraft_leader_changes_total", "Leader changes seen by this node. Run mailraft why for details.");
    for (int i = 0; i < CHANGE_CAUSE_COUNT; i++)
        put_sample(out, "mailraft_leader_changes_total", LABELS("cause", CAUSES[i]), board->leader_changes[i]);
}

/* Without a leader, only the members that are known to be unfit are listed, because the others' state is unknown. */
static void put_states(struct mailraft_buffer *out, const struct status *status, bool leads)
{
    bool has_head = false;
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        if (!leads && (strcmp(each->state, "connected") == 0 || strcmp(each->state, "down") == 0))
            continue;
        if (!has_head)
            put_head(out, "mailraft_member_state",
                     "The member's state, as in RAFT MEMBERS. A node without a leader lists only unhealthy members.");
        has_head = true;
        put_sample(out, "mailraft_member_state", LABELS("member", DIGITS(each->id), "state", each->state), 1);
    }
}

static void put_members(struct mailraft_buffer *out, const struct facts *facts)
{
    const struct status *status = facts->status;
    const struct member_status *end = status->members + status->member_count;
    put_head(out, "mailraft_member_up", "1 if the member responds to heartbeats. Only the leader reports this.");
    for (const struct member_status *each = status->members; each < end; each++)
        put_sample(out, "mailraft_member_up", LABELS("member", DIGITS(each->id)), each->connected);
    put_states(out, status, true);
    put_head(out, "mailraft_member_lag_entries",
             "Number of log entries by which the member is behind. Only the leader reports this.");
    for (const struct member_status *each = status->members; each < end; each++)
        put_sample(out, "mailraft_member_lag_entries", LABELS("member", DIGITS(each->id)),
                   each->id == facts->id ? 0 : status->last_index - each->match_index);
}

/* The leader knows the lags of all members, and any other node only its own. */
static void put_lags(struct mailraft_buffer *out, const struct status *status)
{
    put_head(out, "mailraft_member_lag_seconds",
             "Age of the member's copy of the data. The leader reports all members, and other nodes only themselves.");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++)
        if (each->lag_us >= 0)
            buffer_print(out, "mailraft_member_lag_seconds{member=\"%d\",role=\"%s\"} %.3f\n", each->id,
                         each->learner ? "learner" : "voter", (double)each->lag_us / 1e6);
}

static void put_stuck(struct mailraft_buffer *out, raft_id peer, const char *direction, channel_set stuck)
{
    for (enum channel channel = 0; channel < CHANNEL_COUNT; channel++)
        if (channels_have(stuck, channel))
            put_sample(out, "mailraft_link_stuck",
                       LABELS("peer", DIGITS(peer), "channel", CHANNEL_NAMES[channel], "direction", direction), 1);
}

static void put_links(struct mailraft_buffer *out, const struct status *status)
{
    put_head(out, "mailraft_link_stuck", "1 if this link to or from the peer is stuck. Healthy links are not listed.");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        put_stuck(out, each->id, "to", each->stuck_to);
        put_stuck(out, each->id, "from", each->stuck_from);
    }
    put_head(out, "mailraft_link_lossy", "1 if the link to the peer is losing packets. Healthy links are not listed.");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++)
        if (each->is_lossy)
            put_sample(out, "mailraft_link_lossy", LABELS("peer", DIGITS(each->id)), 1);
}

static void put_disk(struct mailraft_buffer *out, const struct facts *facts)
{
    const struct status *status = facts->status;
    put_histogram(out, "mailraft_sync_duration_seconds", &facts->board->syncs,
                  "Time taken to write and sync log entries or a vote.");
    put_seconds(out, "mailraft_disk_wait_seconds", status->vitals.disk_owes_us,
                "How long the node has been waiting for an unfinished disk operation.");
    put(out, "mailraft_disk_full", status->vitals.room != MAILRAFT_ROOM_ENOUGH,
        "1 if the disk has no free space for the log.");
    put(out, "mailraft_memory_short", status->vitals.lacks_memory,
        "1 if this node is so low on memory that writes which add data are rejected.");
    put(out, "mailraft_memory_critical", status->vitals.is_memory_critical,
        "1 if this node is so low on memory that even writes to a cache are rejected.");
    uint64_t surplus = space_surplus(facts->space, status, facts->setup.least_segment_bytes);
    if (surplus != UINT64_MAX)
        put(out, "mailraft_disk_surplus_bytes", surplus,
            "Additional disk space that can be used before writes are rejected.");
    if (facts->free_bytes != UINT64_MAX)
        put(out, "mailraft_disk_available_bytes", facts->free_bytes,
            "Free space on the file system of the data directory.");
    put(out, "mailraft_log_size_bytes", status->vitals.log_bytes, "Total size of the entries in the log files.");
    put(out, "mailraft_snapshot_size_bytes", status->snapshot.file_bytes, "Size of the newest snapshot.");
    put_seconds(out, "mailraft_snapshot_timestamp_seconds", status->snapshot.saved_us,
                "Start time of the newest snapshot, as a Unix timestamp. 0 if there is none.");
    put(out, "mailraft_snapshot_failed", status->snapshot.failed, "1 if the last snapshot failed.");
}

static void put_history(struct mailraft_buffer *out, const struct history_status *history)
{
    if (history->wanted_us == 0)
        return;
    put_seconds(out, "mailraft_history_seconds", history_reach_us(history, clock_wall_us()),
                "How far back this node's point-in-time history goes.");
    put_seconds(out, "mailraft_history_wanted_seconds", history->wanted_us,
                "The configured length of the point-in-time history (history_ms).");
    put(out, "mailraft_history_cut_short", history->is_cut_short,
        "1 if the point-in-time history is shorter than configured, because it ran out of space.");
    put(out, "mailraft_history_size_bytes", history->bytes, "Size of the files in data_dir/history.");
}

static void put_damage(struct mailraft_buffer *out, const struct vitals *vitals)
{
    put(out, "mailraft_damage_found_total", vitals->damage_found,
        "Times that corruption was found in the log or a snapshot.");
    put(out, "mailraft_damaged", vitals->is_damaged,
        "1 if the log or a snapshot has corruption that has not been repaired yet.");
    if (!vitals->scrubs)
        return;
    put_seconds(
        out, "mailraft_scrub_timestamp_seconds", vitals->scrubbed_us,
        "End time of the last background integrity check (scrub), as a Unix timestamp. 0 if none since startup.");
    put_seconds(out, "mailraft_scrub_pass_seconds", vitals->scrub_took_us,
                "Duration of the last background integrity check (scrub).");
}

static const struct cache_metric {
    const char *name;
    size_t offset; /* in struct cache_stats */
    const char *help;
} CACHE_METRICS[] = {
    {"mailraft_cache_budget_bytes", offsetof(struct cache_stats, budget_bytes),
     "Configured maximum size of the cache database."},
    {"mailraft_cache_used_bytes", offsetof(struct cache_stats, bytes),
     "Memory used by the keys in the cache database."},
    {"mailraft_cache_keys", offsetof(struct cache_stats, keys), "Number of keys in the cache database."},
    {"mailraft_cache_hits_total", offsetof(struct cache_stats, hits),
     "Cache hits while this node was the leader. Sum over all nodes for the cluster's total."},
    {"mailraft_cache_misses_total", offsetof(struct cache_stats, misses),
     "Cache misses while this node was the leader. Sum over all nodes for the cluster's total."},
    {"mailraft_cache_evicted_keys_total", offsetof(struct cache_stats, evicted_keys),
     "Keys that the cluster has evicted from the cache database."},
    {"mailraft_cache_rejected_writes_total", offsetof(struct cache_stats, rejected_writes),
     "Writes of this node's clients that got -OOM because of the database's budget."},
};

/* Lists the databases that have a budget. Without one, even the head is left out. */
static void put_caches(struct mailraft_buffer *out, const struct client_stats *stats, const struct cache_metric *metric)
{
    bool has_head = false;
    for (int database = 0; database < STATS_DATABASES; database++) {
        const struct cache_stats *cache = &stats->caches[database];
        if (cache->budget_bytes == 0)
            continue;
        if (!has_head)
            put_head(out, metric->name, metric->help);
        has_head = true;
        uint64_t value = *(const _Atomic uint64_t *)((const char *)cache + metric->offset);
        put_sample(out, metric->name, LABELS("db", DIGITS(database)), value);
    }
}

static void put_service(struct mailraft_buffer *out, const struct facts *facts)
{
    static const char COMMANDS[] = "mailraft_command_duration_seconds";
    const struct client_stats *stats = facts->stats;
    put(out, "mailraft_memory_used_bytes", facts->status->memory_bytes, "Memory used by the dataset.");
    put(out, "mailraft_memory_max_bytes", client_stats_limit(stats, facts->status->memory_bytes_max),
        "Memory limit for the dataset.");
    if (facts->status->vitals.growth_bytes != 0)
        put(out, "mailraft_memory_growth_limit_bytes",
            MAX(facts->status->vitals.growth_bytes, facts->status->memory_bytes),
            "Size to which the dataset can grow with the memory that is actually available to this node.");
    put(out, "mailraft_memory_evictable_bytes", stats->evictable_bytes, "Memory used by keys that may be evicted.");
    put(out, "mailraft_keys", stats->keys, "Number of keys in all databases.");
    put(out, "mailraft_evicted_keys_total", stats->evicted_keys, "Keys that the cluster has evicted.");
    for (size_t i = 0; i < sizeof CACHE_METRICS / sizeof *CACHE_METRICS; i++)
        put_caches(out, stats, &CACHE_METRICS[i]);
    put(out, "mailraft_returned_elements_total", stats->returned_elements,
        "Popped elements that the cluster has put back into queues that match redeliver-pops.");
    put(out, "mailraft_script_rollbacks_total", stats->script_rollbacks,
        "Requests to this node in which a script raised an error and its writes were rolled back.");
    put(out, "mailraft_connected_clients", stats->clients, "Number of clients connected to this node.");
    put(out, "mailraft_max_clients", facts->clients_max,
        "Maximum number of clients, as limited by the config and by ulimit -n.");
    put(out, "mailraft_connections_received_total", stats->connections, "Client connections accepted.");
    put(out, "mailraft_failed_logins_total", stats->failed_logins,
        "Failed logins, with a wrong user name or password.");
    put(out, "mailraft_memory_rejected_writes_total", stats->rejected_writes,
        "Writes of this node's clients that were rejected because the memory was full.");
    put_head(out, "mailraft_errors_total", "Error replies to this node's clients, by their first word.");
    for (size_t i = 0; i < STATS_CODE_COUNT; i++)
        put_sample(out, "mailraft_errors_total", LABELS("code", STATS_CODES[i]), stats->errors[i]);
    put_head(out, COMMANDS, "Time from the arrival of a command at this node to its reply.");
    for (const struct command_times *each = stats->commands; each < stats->commands + STATS_COMMANDS_MAX; each++) {
        const char *name = each->name;
        if (name != NULL)
            put_buckets(out, COMMANDS, name, &each->times);
    }
}

int page_metrics(const struct facts *facts, struct mailraft_buffer *body)
{
    bool has_leader = health_has_leader(facts), leads = health_leads(facts);
    put_process(body, facts);
    put(body, "mailraft_has_leader", has_leader, "1 if this node is the leader, or is in contact with the leader.");
    put(body, "mailraft_is_leader", leads, "1 if this node is the leader and is in contact with a majority.");
    put(body, "mailraft_leader_id", has_leader ? (uint64_t)facts->status->leader_id : 0,
        "The id of the leader, or 0 if there is none.");
    put_leader_changes(body, facts->board);
    if (facts->status->view == 0)
        return 200; /* the node is still starting, and zeros would raise false alerts */
    put_raft(body, facts);
    put_cluster(body, &facts->status->vitals);
    if (leads)
        put_members(body, facts);
    else if (!has_leader && strcmp(facts->status->role, "LEADER") != 0)
        put_states(body, facts->status, false);
    put_lags(body, facts->status);
    put_links(body, facts->status);
    put_disk(body, facts);
    put_history(body, &facts->status->history);
    put_damage(body, &facts->status->vitals);
    put_service(body, facts);
    return 200;
}
