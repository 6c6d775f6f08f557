/* info.c - INFO, MEMORY STATS and ROLE: the state of this node.
 *
 * INFO first asks the server for its status. If the section Keyspace or Memory is wanted, it then asks the leader about
 * keys and scripts. Without a leader it does not wait, but leaves those figures out. */
#include "redis/operating/info.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/configuring/evictor.h"
#include "redis/transactions/watches.h"
#include "redis/users/acl_log.h"
#include "redis/commands/local_commands.h"
#include "redis/users/login.h"
#include "redis/queue/queue.h"
#include "redis/queue/throttle.h"
#include "redis/finding/roles.h"
#include "redis/finding/sentinel.h"
#include "redis/statistics/statistics.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"
#include "store/feature.h"

#define POOL_FIGURES 4 /* in the answer to STORE_STATE */

struct info_report {
    const struct sessions *sessions;
    const struct session *session; /* that asks */
    struct {
        uint64_t keys, expiring_keys, mean_ttl_ms; /* 0 if they are not known */
    } databases[DATABASE_COUNT];
    bool knows_scripts;
    uint64_t scripts, script_bytes;
    struct maxmemory maxmemory; /* these two: the leader's if it has answered, otherwise this node's */
    struct pools pools;
    struct lookups lookups[POOL_COUNT]; /* the leader's */
    bool knows_evictions;               /* the leader has answered, so their count is not stale */
    struct mailraft_buffer text;
};

/* Adds one line. */
__attribute__((format(printf, 2, 3))) static void put(struct info_report *report, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    buffer_vprint(&report->text, format, values);
    va_end(values);
    mailraft_buffer_put(&report->text, "\r\n", 2);
}

/* Writes a number of bytes as Redis shows it to people: "1.50M". */
static const char *human(uint64_t bytes, char text[32])
{
    static const char UNITS[] = "BKMGTP";
    double value = (double)bytes;
    size_t unit = 0;
    for (; value >= 1024 && unit + 1 < sizeof UNITS - 1; unit++)
        value /= 1024;
    if (unit == 0)
        snprintf(text, 32, "%" PRIu64 "B", bytes);
    else
        snprintf(text, 32, "%.2f%c", value, UNITS[unit]);
    return text;
}

/* ---- Sections ---- */

static void put_server(struct info_report *report)
{
    put(report, "redis_version:" REDIS_VERSION);
    put(report, "mailraft_version:" MAILRAFT_VERSION);
    put(report, "redis_git_sha1:00000000");
    put(report, "redis_git_dirty:0");
    put(report, "redis_mode:%s", roles_mode(report->session));
    put(report, "arch_bits:%zu", sizeof(void *) * 8);
    put(report, "multiplexing_api:epoll");
    const struct sessions_settings *settings = &report->sessions->settings;
    char identity[IDENTITY_TEXT_BYTES];
    put(report, "process_id:%" PRId32, settings->pid);
    put(report, "run_id:%s", identity_of(settings, settings->id, identity));
    put(report, "tcp_port:%u", (unsigned)(report->session->is_sentinel ? settings->sentinel : settings->client).port);
    put(report, "server_time_usec:%" PRId64, clock_wall_us());
    int64_t up_s = (clock_now_us() - report->sessions->started_us) / 1000000;
    put(report, "uptime_in_seconds:%" PRId64, up_s);
    put(report, "uptime_in_days:%" PRId64, up_s / (24 * 60 * 60));
    if (settings->certificate_expiry_s == NULL)
        return;
    int64_t expiry_s = *settings->certificate_expiry_s;
    put(report, "tls_cert_expire_time:%" PRId64, expiry_s);
    put(report, "tls_cert_expires_in_seconds:%" PRId64, expiry_s - clock_wall_us() / 1000000);
}

static void put_clients(struct info_report *report)
{
    size_t blocked = 0, timed = 0, subscribers = 0, watchers = 0;
    const struct session *each;
    TAILQ_FOREACH (each, &report->sessions->all, in_all) {
        blocked += each->blocking != NULL;
        timed += each->blocking != NULL && each->blocking->has_slept && each->blocking->wake_us != CLOCK_NEVER &&
                 each->blocking->is_repeatable;
        subscribers += each->subscriptions != NULL;
        watchers += watches_count(each->watches) > 0;
    }
    put(report, "connected_clients:%zu", report->sessions->count);
    put(report, "cluster_connections:0");
    put(report, "maxclients:%zu", report->sessions->settings.connections_max);
    const struct largest_buffers largest = statistics_largest_buffers(report->session);
    put(report, "client_recent_max_input_buffer:%zu", largest.input_bytes);
    put(report, "client_recent_max_output_buffer:%zu", largest.output_bytes);
    put(report, "blocked_clients:%zu", blocked);
    put(report, "tracking_clients:%zu", tracking_count(report->sessions).clients);
    put(report, "pubsub_clients:%zu", subscribers);
    put(report, "watching_clients:%zu", watchers);
    put(report, "clients_in_timeout_table:%zu", timed);
}

struct memory_figures {
    uint64_t used, peak;
    uint64_t keys;     /* the part of `used` that is keys and values */
    uint64_t clients;  /* their requests and answers, which are no part of `used` */
    uint64_t resident; /* 0: not known */
};

/* The store's figures may change while they are read, so they are fitted to each other. */
static struct memory_figures memory_of(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    const struct sessions_settings *settings = &sessions->settings;
    uint64_t used = settings->store != NULL ? store_figures(settings->store)->bytes : sessions->status.memory_bytes;
    uint64_t peak = settings->store != NULL ? store_figures(settings->store)->peak_bytes : 0;
    uint64_t keys = settings->store != NULL ? store_figures(settings->store)->key_bytes : 0;
    return (struct memory_figures){.used = used,
                                   .peak = peak > used ? peak : used,
                                   .keys = keys < used ? keys : used,
                                   .clients = sessions->counted + sessions->gathered +
                                              sessions->connection.load(session->connection).total_bytes,
                                   .resident = settings->resident_bytes != NULL ? settings->resident_bytes() : 0};
}

static void put_caches(struct info_report *report)
{
    const struct maxmemory *settings = &report->maxmemory;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        if (settings->budgets[i] != 0)
            put(report,
                "cache_db%zu:budget=%" PRIu64 ",limit=%" PRIu64 ",used=%" PRIu64 ",keys=%" PRIu64 ",hits=%" PRIu64
                ",misses=%" PRIu64 ",evicted=%" PRIu64,
                i, settings->budgets[i],
                pool_limit(&report->pools, settings, report->sessions->status.memory_bytes_max, i),
                report->pools.list[i].bytes, report->databases[i].keys, report->lookups[i].hits,
                report->lookups[i].misses, settings->evicted[i]);
}

static void put_memory(struct info_report *report)
{
    char text[32];
    const struct status *status = &report->sessions->status;
    const struct memory_figures memory = memory_of(report->session);
    uint64_t limit = maxmemory_limit(&report->maxmemory, status->memory_bytes_max);
    size_t max = limit < SIZE_MAX ? limit : 0;
    put(report, "used_memory:%" PRIu64, memory.used);
    put(report, "used_memory_human:%s", human(memory.used, text));
    if (memory.resident > 0) {
        put(report, "used_memory_rss:%" PRIu64, memory.resident);
        put(report, "used_memory_rss_human:%s", human(memory.resident, text));
    }
    put(report, "used_memory_peak:%" PRIu64, memory.peak);
    put(report, "used_memory_peak_human:%s", human(memory.peak, text));
    put(report, "used_memory_overhead:%" PRIu64, memory.used - memory.keys);
    put(report, "used_memory_startup:%zu", databases_empty_bytes());
    put(report, "used_memory_dataset:%" PRIu64, memory.keys);
    if (report->sessions->settings.store != NULL)
        put(report, "used_memory_lua:%" PRIu64, store_figures(report->sessions->settings.store)->lua_bytes);
    if (report->knows_scripts) {
        put(report, "number_of_cached_scripts:%" PRIu64, report->scripts);
        put(report, "used_memory_scripts:%" PRIu64, report->script_bytes);
        put(report, "used_memory_scripts_human:%s", human(report->script_bytes, text));
    }
    put(report, "maxmemory:%zu", max);
    put(report, "maxmemory_human:%s", human(max, text));
    put(report, "maxmemory_policy:%s",
        POLICY_NAMES[maxmemory_policy_in(&report->maxmemory, report->session->database)]);
    put(report, "mem_evictable:%" PRIu64, pools_evictable_bytes(&report->pools));
    put(report, "mem_to_evict:%" PRIu64,
        pools_excess_bytes(&report->pools, &report->maxmemory, status->memory_bytes_max));
    if (report->knows_evictions) /* mailraft-move needs a count that is never stale and never reset */
        put(report, "cluster_evicted_keys:%" PRIu64, maxmemory_evicted(&report->maxmemory));
    put(report, "mem_not_counted_for_evict:0"); /* all of used_memory counts against the limit */
    put(report, "mem_clients_normal:%" PRIu64, memory.clients);
    put_caches(report);
}

/* Returns how much room a member's disk has for the log, as far as this node knows. */
static enum mailraft_room room_of(const struct status *status, raft_id id)
{
    for (int i = 0; i < status->member_count; i++)
        if (status->members[i].id == id)
            return status->members[i].room;
    return MAILRAFT_ROOM_ENOUGH;
}

static void put_history(struct info_report *report, const struct history_status *history)
{
    if (history->wanted_us == 0)
        return;
    put(report, "history_seconds:%" PRId64, history_reach_us(history, clock_wall_us()) / 1000000);
    put(report, "history_wanted_seconds:%" PRId64, history->wanted_us / 1000000);
    put(report, "history_cut_short:%d", history->is_cut_short);
    put(report, "history_size_bytes:%" PRIu64, history->bytes);
}

static void put_persistence(struct info_report *report)
{
    const struct status *status = &report->sessions->status;
    const struct snapshot_status *snapshot = &status->snapshot;
    int64_t present_s = snapshot->saving ? (clock_now_us() - snapshot->began_us) / 1000000 : -1;
    put(report, "loading:%d", snapshot->loading || report->sessions->startup.lasts);
    put(report, "async_loading:0");
    put(report, "rdb_changes_since_last_save:%" PRIu64,
        status->commit_index > snapshot->index ? status->commit_index - snapshot->index : 0);
    put(report, "rdb_bgsave_in_progress:%d", snapshot->saving || snapshot->asked);
    put(report, "rdb_last_save_time:%" PRId64, snapshot->saved_us / 1000000);
    put(report, "rdb_last_bgsave_status:%s", snapshot->failed ? "err" : "ok");
    put(report, "rdb_last_bgsave_time_sec:%" PRId64, snapshot->ended > 0 ? snapshot->took_us / 1000000 : -1);
    put(report, "rdb_current_bgsave_time_sec:%" PRId64, present_s);
    put(report, "rdb_saves:%" PRIu64, snapshot->ended);
    put(report, "aof_enabled:1");
    put(report, "aof_rewrite_in_progress:0");
    put(report, "aof_last_write_status:%s",
        room_of(status, report->sessions->settings.id) == MAILRAFT_ROOM_ENOUGH ? "ok" : "err");
    put_history(report, &status->history);
}

static void put_stats(struct info_report *report)
{
    const struct statistics *statistics = report->sessions->statistics;
    const struct outer_counts outer = statistics_outer(report->session);
    put(report, "total_connections_received:%" PRIu64, outer.connections);
    put(report, "total_commands_processed:%" PRIu64, report->sessions->commands);
    put(report, "instantaneous_ops_per_sec:%" PRIu64, statistics_rate(report->sessions));
    put(report, "total_net_input_bytes:%" PRIu64, statistics->input_bytes);
    put(report, "total_net_output_bytes:%" PRIu64, report->sessions->output_bytes);
    put(report, "rejected_connections:%" PRIu64, outer.refused);
    put(report, "expired_keys:%" PRIu64, outer.expired);
    uint64_t evicted = maxmemory_evicted(&report->maxmemory);
    put(report, "evicted_keys:%" PRIu64,
        evicted > statistics->evicted_before ? evicted - statistics->evicted_before : 0);
    put(report, "keyspace_hits:%" PRIu64, outer.hits);
    put(report, "keyspace_misses:%" PRIu64, outer.misses);
    put(report, "pubsub_channels:%zu", subscriptions_topic_count(report->sessions, SUBSCRIPTION_CHANNEL));
    put(report, "pubsub_patterns:%zu", subscriptions_topic_count(report->sessions, SUBSCRIPTION_PATTERN));
    put(report, "pubsubshard_channels:%zu", subscriptions_topic_count(report->sessions, SUBSCRIPTION_SHARD));
    put(report, "tracking_total_keys:%zu", tracking_count(report->sessions).names);
    put(report, "tracking_total_items:%zu", tracking_count(report->sessions).keys);
    put(report, "tracking_total_prefixes:%zu", tracking_count(report->sessions).prefixes);
    put(report, "total_reads_processed:%" PRIu64, outer.reads);
    put(report, "total_writes_processed:%" PRIu64, outer.writes);
    put(report, "total_error_replies:%" PRIu64, statistics->errors);
    put(report, "acl_access_denied_auth:%" PRIu64, report->sessions->failed_logins);
    put(report, "acl_access_denied_cmd:%" PRIu64, acl_log_count(report->sessions->denials, ACL_DENIED_COMMAND));
    put(report, "acl_access_denied_key:%" PRIu64, acl_log_count(report->sessions->denials, ACL_DENIED_KEY));
    put(report, "acl_access_denied_channel:%" PRIu64, acl_log_count(report->sessions->denials, ACL_DENIED_CHANNEL));
}

/* Returns how many replicas this node has: none unless it is the master. As in Redis, those that are down are left
 * out. */
static int count_replicas(const struct roles *roles)
{
    int count = 0;
    for (int i = 0; i < roles->replica_count && roles->is_master; i++)
        count += roles->replicas[i].is_connected;
    return count;
}

static void put_link(struct info_report *report, const struct roles *roles)
{
    const struct outage *outage = &report->sessions->outage;
    put(report, "master_host:%s", roles->has_master ? roles->master.client->host : "");
    put(report, "master_port:%u", roles->has_master ? (unsigned)roles->master.client->port : 0);
    put(report, "master_link_status:%s", roles->has_master ? "up" : "down");
    if (!roles->has_master)
        put(report, "master_link_down_since_seconds:%" PRId64,
            outage->lasts ? (clock_now_us() - outage->began_us) / 1000000 : 0);
    if (report->sessions->settings.present_as == PRESENT_STANDALONE)
        return;
    put(report, "master_last_io_seconds_ago:%d", roles->has_master ? 0 : -1);
    put(report, "master_sync_in_progress:0");
    put(report, "slave_repl_offset:%" PRIu64, report->sessions->status.commit_index);
    put(report, "slave_priority:100");
    put(report, "slave_read_only:0");
    put(report, "replica_announced:1");
}

static void put_replication(struct info_report *report)
{
    const struct roles roles = roles_of(report->sessions);
    put(report, "role:%s", roles.is_master ? "master" : "slave");
    if (!roles.is_master)
        put_link(report, &roles);
    put(report, "connected_slaves:%d", count_replicas(&roles));
    for (int i = 0, number = 0; i < roles.replica_count && roles.is_master; i++) {
        const struct shown_node *replica = &roles.replicas[i];
        if (replica->is_connected)
            put(report, "slave%d:ip=%s,port=%u,state=online,offset=%" PRIu64 ",lag=0", number++, replica->client->host,
                (unsigned)replica->client->port, replica->offset);
    }
    put(report, "master_failover_state:no-failover");
    char identity[IDENTITY_TEXT_BYTES];
    /* The id 0 is no member's, so this identity is the cluster's. */
    put(report, "master_replid:%s", identity_of(&report->sessions->settings, 0, identity));
    put(report, "master_repl_offset:%" PRIu64, report->sessions->status.commit_index);
}

static void put_cpu(struct info_report *report)
{
    int64_t user_us, system_us;
    clock_cpu_us(&user_us, &system_us);
    put(report, "used_cpu_sys:%" PRId64 ".%06d", system_us / 1000000, (int)(system_us % 1000000));
    put(report, "used_cpu_user:%" PRId64 ".%06d", user_us / 1000000, (int)(user_us % 1000000));
}

static void put_commandstats(struct info_report *report)
{
    const struct command_counts *all = report->sessions->statistics->commands;
    for (const struct command_counts *each = all; each < all + STATISTICS_COMMANDS_MAX; each++)
        if (each->command != NULL)
            put(report,
                "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,rejected_calls=%" PRIu64
                ",failed_calls=%" PRIu64,
                each->command->name, each->calls, each->us,
                each->calls > 0 ? (double)each->us / (double)each->calls : 0, each->rejected, each->failed);
}

static void put_errorstats(struct info_report *report)
{
    const struct statistics *statistics = report->sessions->statistics;
    for (size_t i = 0; i < statistics->code_count; i++)
        put(report, "errorstat_%s:count=%" PRIu64, statistics->codes[i].code, statistics->codes[i].count);
}

/* Returns the upper end of the bucket that this many thousandths of all times do not exceed. */
static int64_t percentile_us(const struct histogram *times, uint64_t thousandths)
{
    uint64_t calls = 0, sum = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        calls += times->counts[i];
    int bucket = 0;
    while ((sum += times->counts[bucket]) * 1000 < calls * thousandths)
        bucket++;
    return INT64_C(1) << bucket;
}

static void put_latencystats(struct info_report *report)
{
    const struct client_stats *stats = report->sessions->settings.stats;
    for (size_t i = 0; stats != NULL && i < STATS_COMMANDS_MAX; i++) {
        const struct command_times *each = &stats->commands[i];
        if (each->name != NULL)
            put(report, "latency_percentiles_usec_%s:p50=%" PRId64 ".000,p99=%" PRId64 ".000,p99.9=%" PRId64 ".000",
                each->name, percentile_us(&each->times, 500), percentile_us(&each->times, 990),
                percentile_us(&each->times, 999));
    }
}

static void put_cluster(struct info_report *report)
{
    put(report, "cluster_enabled:%d", report->sessions->settings.present_as == PRESENT_CLUSTER);
}

static void put_keyspace(struct info_report *report)
{
    for (int i = 0; i < DATABASE_COUNT; i++)
        if (report->databases[i].keys > 0)
            put(report, "db%d:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=%" PRIu64, i, report->databases[i].keys,
                report->databases[i].expiring_keys, report->databases[i].mean_ttl_ms);
}

/* address: NULL or port 0: none, which gives an empty text. */
static const char *address_text(const struct address *address, char text[ADDRESS_TEXT_MAX])
{
    return address != NULL && address->port != 0 ? address_format(address, text, ADDRESS_TEXT_MAX) : "";
}

static const char *const DISKS[] = {
    [MAILRAFT_ROOM_ENOUGH] = "ok", [MAILRAFT_ROOM_SHORT] = "short", [MAILRAFT_ROOM_LAST] = "full"};

static void put_member(struct info_report *report, int number, const struct member *member)
{
    const struct status *status = &report->sessions->status;
    char peer[ADDRESS_TEXT_MAX], client[ADDRESS_TEXT_MAX];
    bool connected = member->id == report->sessions->settings.id;
    raft_index match_index = 0;
    for (int i = 0; i < status->member_count; i++)
        if (status->members[i].id == member->id) {
            connected |= status->members[i].connected;
            match_index = status->members[i].match_index;
        }
    put(report, "raft_member%d:id=%" PRId32 ",peer=%s,client=%s,connected=%d,match_index=%" PRIu64 ",disk=%s", number,
        member->id, address_text(&member->peer, peer), address_text(&member->client, client), connected, match_index,
        DISKS[room_of(status, member->id)]);
}

static void put_raft(struct info_report *report)
{
    const struct sessions_settings *settings = &report->sessions->settings;
    const struct status *status = &report->sessions->status;
    raft_id leader_id =
        report->sessions->outage.lasts ? NO_ONE : status->leader_id; /* a candidate knows the last one */
    char text[ADDRESS_TEXT_MAX];
    put(report, "raft_node_id:%" PRId32, settings->id);
    put(report, "raft_cluster_name:%s", settings->cluster_name);
    if (!cluster_uuid_is_none(&status->vitals.cluster_uuid))
        put(report, "raft_cluster_uuid:%s", id_format(status->vitals.cluster_uuid.bytes, (char[ID_TEXT_MAX]){0}));
    put(report, "raft_role:%s", status->role != NULL ? status->role : "");
    put(report, "raft_term:%" PRIu64, status->term);
    put(report, "raft_leader_id:%" PRId32, leader_id);
    put(report, "raft_leader_addr:%s", address_text(client_address_of(settings, leader_id), text));
    put(report, "raft_last_index:%" PRIu64, status->last_index);
    put(report, "raft_commit_index:%" PRIu64, status->commit_index);
    put(report, "raft_applied_index:%" PRIu64, status->applied_index);
    put(report, "raft_feature_level:%" PRIu32, status->feature_level);
    put(report, "raft_reads:%s", status->lease_us > 0 ? "lease" : "index");
    put(report, "raft_lease_ms:%" PRIu32, status->lease_us / 1000);
    put(report, "raft_lease_held:%d", status->has_lease);
    put(report, "raft_state_digest:checksum=%016" PRIx64 ",index=%" PRIu64, status->digest.value, status->digest.index);
    put(report, "raft_members:%d", settings->members.count);
    for (int i = 0; i < settings->members.count; i++)
        put_member(report, i, &settings->members.list[i]);
}

static void put_sentinel(struct info_report *report)
{
    sentinel_put_info(report->session, &report->text);
}

static const struct section {
    const char *title, *name;
    void (*put)(struct info_report *report);
    bool is_open; /* even to strangers, at a node that does not know its users (inquiry.h) */
} SECTIONS[] = {
    /* in the order of the report */
    {"Server", "server", put_server, true},
    {"Clients", "clients", put_clients, false},
    {"Memory", "memory", put_memory, false},
    {"Persistence", "persistence", put_persistence, true},
    {"Stats", "stats", put_stats, false},
    {"Replication", "replication", put_replication, true},
    {"CPU", "cpu", put_cpu, false},
    {"Commandstats", "commandstats", put_commandstats, false},
    {"Errorstats", "errorstats", put_errorstats, false},
    {"Latencystats", "latencystats", put_latencystats, false},
    {"Cluster", "cluster", put_cluster, true},
    {"Keyspace", "keyspace", put_keyspace, false},
    {"Raft", "raft", put_raft, true},
    {"Sentinel", "sentinel", put_sentinel, true},
};

#define SECTION_COUNT (sizeof SECTIONS / sizeof *SECTIONS)

/* ---- INFO ---- */

/* Which sections the client wants, by position in SECTIONS. */
struct wanted_sections {
    bool is_wanted[SECTION_COUNT];
    finish_function *finish; /* puts the answer */
};

static void want(struct wanted_sections *wanted, struct text name)
{
    bool all = text_is(name, "all") || text_is(name, "everything"), usual = text_is(name, "default");
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        bool is_long = SECTIONS[i].put == put_commandstats || SECTIONS[i].put == put_latencystats;
        wanted->is_wanted[i] |= all || (usual && !is_long) || text_is(name, SECTIONS[i].name);
    }
}

static bool needs_store(const struct wanted_sections *wanted)
{
    for (size_t i = 0; i < SECTION_COUNT; i++)
        if (wanted->is_wanted[i] && (SECTIONS[i].put == put_keyspace || SECTIONS[i].put == put_memory))
            return true;
    return false;
}

/* memory: the last part of the answer to STORE_STATE; empty if there is none. */
static void take_memory(struct info_report *report, struct text memory)
{
    struct sessions *sessions = report->session->sessions;
    if (memory.size == 0) {
        report->pools = throttle_memory(sessions)->pools;
        report->maxmemory = evictor_settings(sessions, NULL);
        return;
    }
    struct maxmemory leaders = maxmemory_read(memory);
    struct text figures = text_behind(memory, MAXMEMORY_RECORD_BYTES);
    report->maxmemory = evictor_settings(sessions, &leaders);
    for (size_t i = 0, at = 0; i < POOL_COUNT; i++, at += POOL_FIGURES) {
        report->pools.list[i] = (struct pool){text_u64(figures, at), text_u64(figures, at + 1)};
        report->lookups[i] = (struct lookups){text_u64(figures, at + 2), text_u64(figures, at + 3)};
    }
}

/* Takes the store's answer to STORE_STATE. */
static void take_state(struct info_report *report, const uint8_t *bytes, size_t size)
{
    const size_t scripts_at = 8 + DATABASE_COUNT * 16, ttls_at = scripts_at + 16;
    const size_t memory_at = ttls_at + 8 * DATABASE_COUNT;
    bool knows_memory =
        size == memory_at + MAXMEMORY_RECORD_BYTES + (size_t)POOL_COUNT * POOL_FIGURES * sizeof(uint64_t);
    take_memory(report, knows_memory ? (struct text){bytes + memory_at, size - memory_at} : text_from(""));
    bool knows_ttls = knows_memory || size == memory_at; /* older leaders end their answers earlier */
    report->knows_scripts = knows_ttls || size == ttls_at;
    if (size != scripts_at && !report->knows_scripts)
        return; /* there is no answer, or it is an error */
    report->knows_evictions = knows_memory || report->sessions->status.feature_level < FEATURE_EVICTION;
    if (report->knows_scripts) {
        report->scripts = bytes_get_u64(bytes + scripts_at);
        report->script_bytes = bytes_get_u64(bytes + scripts_at + 8);
    }
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        report->databases[i].keys = bytes_get_u64(bytes + 8 + 16 * i);
        report->databases[i].expiring_keys = bytes_get_u64(bytes + 16 + 16 * i);
        report->databases[i].mean_ttl_ms = knows_ttls ? bytes_get_u64(bytes + ttls_at + 8 * i) : 0;
    }
}

/* bytes: the store's answer to STORE_STATE; NULL: there is none. */
static void finish_info(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    const struct wanted_sections *wanted = context;
    struct info_report report = {.sessions = session->sessions, .session = session};
    take_state(&report, bytes, size);
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        if (!wanted->is_wanted[i])
            continue;
        if (report.text.size > 0)
            mailraft_buffer_put(&report.text, "\r\n", 2);
        put(&report, "# %s", SECTIONS[i].title);
        SECTIONS[i].put(&report);
    }
    reply_put_verbatim(session_reply(session), report.text.bytes, report.text.size, session_is_resp3(session));
    buffer_fini(&report.text);
}

static void ask_keys(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)bytes, (void)size;
    const struct wanted_sections *wanted = context;
    struct exchange *exchange = session->current;
    if (needs_store(context) && queue_may_ask(session)) {
        const struct text parts[] = {text_from("scripts"), text_from("ttls"), text_from("memory")};
        session_try_store(session, STORE_STATE, parts,
                          session->sessions->status.feature_level >= FEATURE_EVICTION ? 3 : 2, wanted->finish,
                          memory_free, context);
    } else if (needs_store(context) && exchange != STAILQ_FIRST(&session->queue.exchanges)) {
        exchange->then = (struct continuation){.finish = ask_keys, .drop = memory_free, .context = context};
        queue_await(exchange, NEEDS_TURN); /* earlier requests of the client are not sent yet */
    } else {
        wanted->finish(session, context, NULL, 0);
    }
}

static void gather(struct session *session, struct wanted_sections *wanted, finish_function *finish)
{
    wanted->finish = finish;
    session_ask_status(session, ask_keys, memory_free, wanted);
    if (needs_store(wanted))
        session->blocking = session->current; /* later requests must not get ahead of the question for the keys */
}

static struct wanted_sections wanted_by(const struct text *words, size_t count)
{
    struct wanted_sections wanted = {.finish = NULL};
    if (count == 1)
        want(&wanted, text_from("default"));
    for (size_t i = 1; i < count; i++)
        want(&wanted, words[i]);
    return wanted;
}

bool info_is_open(const struct text *words, size_t count)
{
    struct wanted_sections wanted = wanted_by(words, count);
    for (size_t i = 0; i < SECTION_COUNT; i++)
        if (wanted.is_wanted[i] && !SECTIONS[i].is_open)
            return false;
    return true;
}

static bool is_shown(const struct session *session, const struct section *section)
{
    if (session->is_sentinel)
        return section->put == put_server || section->put == put_sentinel;
    return section->put != put_sentinel && (section->is_open || !login_is_stranger(session));
}

void run_info(struct session *session, const struct text *arguments, size_t count)
{
    struct wanted_sections *wanted = memory_new(sizeof *wanted);
    *wanted = wanted_by(arguments, count);
    for (size_t i = 0; i < SECTION_COUNT; i++)
        wanted->is_wanted[i] &= is_shown(session, &SECTIONS[i]);
    gather(session, wanted, finish_info);
}

/* ---- MEMORY STATS ---- */

static void finish_memory_stats(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context;
    struct info_report report = {.sessions = session->sessions, .session = session};
    const struct memory_figures memory = memory_of(session);
    uint64_t keys = 0;
    take_state(&report, bytes, size);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        keys += report.databases[i].keys;
    const struct {
        const char *name;
        uint64_t value;
    } fields[] = {{"peak.allocated", memory.peak},
                  {"total.allocated", memory.used},
                  {"clients.normal", memory.clients},
                  {"overhead.total", memory.used - memory.keys},
                  {"dataset.bytes", memory.keys},
                  /* The last three need the leader's answer. */
                  {"lua.caches", report.script_bytes},
                  {"keys.count", keys},
                  {"keys.bytes-per-key", keys > 0 ? memory.used / keys : 0}};
    size_t count = sizeof fields / sizeof *fields - (report.knows_scripts ? 0 : 3);
    reply_put_map(session_reply(session), count, session_is_resp3(session));
    for (size_t i = 0; i < count; i++) {
        reply_put_text(session_reply(session), fields[i].name);
        reply_put_integer(session_reply(session), (int64_t)fields[i].value);
    }
}

void run_memory_stats(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct wanted_sections *wanted = memory_new(sizeof *wanted);
    want(wanted, text_from("memory"));
    gather(session, wanted, finish_memory_stats);
}

/* ---- ROLE ---- */

static void put_replica(struct mailraft_buffer *reply, const struct shown_node *replica)
{
    char port[8], offset[24];
    snprintf(port, sizeof port, "%u", (unsigned)replica->client->port);
    snprintf(offset, sizeof offset, "%" PRIu64, replica->offset);
    reply_put_array(reply, 3);
    reply_put_text(reply, replica->client->host);
    reply_put_text(reply, port);
    reply_put_text(reply, offset);
}

static void finish_role(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)bytes, (void)size;
    struct mailraft_buffer *reply = session_reply(session);
    const struct roles roles = roles_of(session->sessions);
    int64_t offset = (int64_t)session->sessions->status.commit_index;
    if (!roles.is_master) {
        reply_put_array(reply, 5);
        reply_put_text(reply, "slave");
        reply_put_text(reply, roles.has_master ? roles.master.client->host : "");
        reply_put_integer(reply, roles.has_master ? roles.master.client->port : 0);
        reply_put_text(reply, roles.has_master ? "connected" : "connect");
        reply_put_integer(reply, offset);
        return;
    }
    reply_put_array(reply, 3);
    reply_put_text(reply, "master");
    reply_put_integer(reply, offset);
    reply_put_array(reply, (size_t)count_replicas(&roles));
    for (int i = 0; i < roles.replica_count; i++)
        if (roles.replicas[i].is_connected)
            put_replica(reply, &roles.replicas[i]);
}

void run_lolwut(struct session *session, const struct text *arguments, size_t count)
{
    static const char TEXT[] = "mailraft " MAILRAFT_VERSION ", as Redis ver. " REDIS_VERSION "\n";
    (void)arguments, (void)count;
    reply_put_verbatim(session_reply(session), TEXT, strlen(TEXT), session_is_resp3(session));
}

void run_module_list(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_array(session_reply(session), 0);
}

void run_role(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (!session->is_sentinel) {
        session_ask_status(session, finish_role, NULL, NULL);
        return;
    }
    reply_put_array(session_reply(session), 2);
    reply_put_text(session_reply(session), "sentinel");
    reply_put_array(session_reply(session), 1);
    reply_put_text(session_reply(session), session->sessions->settings.cluster_name);
}
