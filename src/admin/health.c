/* health.c - the pages for load balancers and probes, and the status as JSON. */
#include <string.h>

#include "admin/json_fields.h"
#include "admin/pages.h"
#include "base/clock.h"

/* A supervisor kills the process if /livez fails. So these limits are far above the delays of a slow machine. */
#define LOOP_STALL_US 10000000
#define DISK_STALL_US 30000000

/* ---- Checks ---- */

/* Compares with the present time, because the status is old if the process was paused. */
bool health_has_leader(const struct facts *facts)
{
    return facts->status->open && clock_now_us() < facts->status->vitals.trusted_until_us;
}

bool health_leads(const struct facts *facts)
{
    return strcmp(facts->status->role, "LEADER") == 0 && health_has_leader(facts);
}

static bool follows(const struct facts *facts)
{
    return strcmp(facts->status->role, "FOLLOWER") == 0 && health_has_leader(facts);
}

static bool has_stuck_link_to_leader(const struct status *status)
{
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++)
        if (each->id == status->leader_id)
            return (each->stuck_to | each->stuck_from) != 0;
    return false;
}

enum probe { LIVE = 1, READY = 2, HEALTHY = 4 };
enum { CHECK_COUNT = 15 };

struct checks {
    struct check {
        const char *name;
        unsigned probes; /* those that run it */
        bool passes;
        const char *failure;
    } list[CHECK_COUNT];
};

static struct checks check(const struct facts *facts)
{
    const struct status *status = facts->status;
    int64_t published_us = facts->board->published_us;
    enum hindrance hindrance = status->hindrance;
    const char *diagnosis = HINDRANCES[hindrance].diagnosis;
    struct checks checks = {{
        {"loop", LIVE | READY | HEALTHY, published_us == 0 || clock_now_us() - published_us < LOOP_STALL_US,
         "the main loop is stalled"},
        {"machine", LIVE | READY | HEALTHY, !status->vitals.machine_hangs,
         "a command has made no progress for machine_stall_ms"},
        {"disk", LIVE | READY | HEALTHY, status->vitals.disk_owes_us < DISK_STALL_US, "the disk is not responding"},
        {"started", READY | HEALTHY, published_us != 0, "the node is still reading its log"},
        {"port", READY, facts->clients_max > 0, "the node has no client address"},
        {"drain", READY, !status->stops && clock_now_us() >= status->drain_deadline_us,
         "the node is shutting down or being removed"},
        {"member", READY | HEALTHY, !status->excluded, HINDRANCES[HINDRANCE_NOT_MEMBER].diagnosis},
        {"data", READY | HEALTHY, hindrance != HINDRANCE_WRONG_DATA && hindrance != HINDRANCE_ROLLBACK, diagnosis},
        {"memory", READY | HEALTHY, hindrance != HINDRANCE_MEMORY_FULL, diagnosis},
        {"level", READY | HEALTHY, hindrance != HINDRANCE_LEVEL, diagnosis},
        {"leader", READY, health_has_leader(facts), HINDRANCES[HINDRANCE_NONE].diagnosis},
        {"links", READY | HEALTHY, !has_stuck_link_to_leader(status), "a network link to or from the leader is stuck"},
        {"cluster", READY | HEALTHY, !status->vitals.yields_to_namesake, HINDRANCES[HINDRANCE_NAMESAKE].diagnosis},
        {"vote", HEALTHY, status->vitals.is_counted,
         cluster_uuid_is_none(&status->vitals.cluster_uuid)
             ? "the node is waiting for the cluster's first election, or to join an existing cluster"
             : "the node's data directory is new or was lost, or its log is corrupt"},
        {"log", HEALTHY, clock_now_us() < status->vitals.caught_up_until_us && hindrance != HINDRANCE_RELOADING,
         hindrance == HINDRANCE_RELOADING ? diagnosis : "the node has not caught up with the leader"},
    }};
    return checks;
}

static bool all_pass(const struct checks *checks, enum probe probe)
{
    for (int i = 0; i < CHECK_COUNT; i++)
        if ((checks->list[i].probes & probe) != 0 && !checks->list[i].passes)
            return false;
    return true;
}

/* ---- Probes ---- */

static int put_verdict(bool is_good, const char *failure, struct mailraft_buffer *body)
{
    buffer_print(body, "%s\n", is_good ? "ok" : failure);
    return is_good ? 200 : 503;
}

int page_leader(const struct facts *facts, struct mailraft_buffer *body)
{
    return put_verdict(health_leads(facts), "this node is not a leader with a majority", body);
}

int page_replica(const struct facts *facts, struct mailraft_buffer *body)
{
    return put_verdict(follows(facts), "this node is not a follower in contact with its leader", body);
}

/* Lists the checks in the format of Kubernetes and etcd. */
static int put_checks(const struct facts *facts, enum probe probe, struct mailraft_buffer *body)
{
    const struct checks checks = check(facts);
    for (const struct check *each = checks.list; each < checks.list + CHECK_COUNT; each++) {
        if ((each->probes & probe) == 0)
            continue;
        if (!each->passes)
            buffer_print(body, "[-]%s failed: %s\n", each->name, each->failure);
        else if (facts->verbose)
            buffer_print(body, "[+]%s ok\n", each->name);
    }
    return put_verdict(all_pass(&checks, probe), "failed", body);
}

int page_livez(const struct facts *facts, struct mailraft_buffer *body)
{
    return put_checks(facts, LIVE, body);
}

int page_readyz(const struct facts *facts, struct mailraft_buffer *body)
{
    return put_checks(facts, READY, body);
}

int page_healthz(const struct facts *facts, struct mailraft_buffer *body)
{
    return put_checks(facts, HEALTHY, body);
}

/* ---- JSON ---- */

struct json_object *health_failures(const struct facts *facts)
{
    const struct checks checks = check(facts);
    struct json_object *failures = json_object_new_object();
    for (const struct check *each = checks.list; each < checks.list + CHECK_COUNT; each++)
        if ((each->probes & HEALTHY) != 0 && !each->passes)
            add_text(failures, each->name, each->failure);
    return failures;
}

static void add_health(struct json_object *object, const struct facts *facts)
{
    const struct checks checks = check(facts);
    struct json_object *results = json_object_new_object();
    add_flag(object, "leader", health_leads(facts));
    add_flag(object, "replica", follows(facts));
    add_flag(object, "live", all_pass(&checks, LIVE));
    add_flag(object, "ready", all_pass(&checks, READY));
    add_flag(object, "healthy", all_pass(&checks, HEALTHY));
    for (int i = 0; i < CHECK_COUNT; i++)
        add_flag(results, checks.list[i].name, checks.list[i].passes);
    json_object_object_add(object, "checks", results);
}

static void add_members(struct json_object *object, const struct status *status)
{
    struct json_object *list = json_object_new_array();
    for (int i = 0; i < status->member_count; i++) {
        struct json_object *member = json_object_new_object();
        add_number(member, "id", (uint64_t)status->members[i].id);
        add_flag(member, "voter", !status->members[i].learner);
        add_text(member, "state", status->members[i].state);
        add_address(member, "peer", &status->configured.list[i].peer);
        add_address(member, "client", &status->configured.list[i].client);
        add_address(member, "admin", &status->configured.list[i].admin);
        json_object_array_add(list, member);
    }
    json_object_object_add(object, "members", list);
}

int page_status(const struct facts *facts, struct mailraft_buffer *body)
{
    const struct status *status = facts->status;
    struct json_object *object = json_object_new_object();
    add_text(object, "version", MAILRAFT_VERSION);
    add_text(object, "cluster", facts->cluster_name);
    char uuid[ID_TEXT_MAX];
    if (!cluster_uuid_is_none(&status->vitals.cluster_uuid))
        add_text(object, "cluster_uuid", id_format(status->vitals.cluster_uuid.bytes, uuid));
    add_number(object, "id", (uint64_t)facts->id);
    add_text(object, "role", status->role);
    add_number(object, "term", status->term);
    json_object_object_add(object, "leader_id",
                           health_has_leader(facts) ? json_object_new_int(status->leader_id) : NULL);
    add_health(object, facts);
    bool knows_tolerance = status->vitals.tolerance.is_known && health_has_leader(facts);
    json_object_object_add(object, "failure_tolerance",
                           knows_tolerance ? json_object_new_uint64(status->vitals.tolerance.failures) : NULL);
    add_number(object, "last_index", status->last_index);
    add_number(object, "commit_index", status->commit_index);
    add_number(object, "applied_index", status->applied_index);
    add_number(object, "snapshot_index", status->snapshot.index);
    add_number(object, "feature_level", status->feature_level);
    add_number(object, "memory_bytes", status->memory_bytes);
    add_number(object, "clients", facts->stats->clients);
    add_members(object, status);
    const char *text = json_object_to_json_string_ext(object, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED);
    mailraft_buffer_put(body, text, strlen(text));
    mailraft_buffer_put(body, "\n", 1);
    json_object_put(object);
    return 200;
}
