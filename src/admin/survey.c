#include "admin/survey.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "admin/attention.h"
#include "admin/cache_figures.h"
#include "admin/json_fields.h"
#include "admin/space.h"
#include "base/clock.h"
#include "base/line.h"
#include "base/letter.h"
#include "base/memory.h"

#define WANTED_US     5000000                         /* the server gathers reports for this long after a request */
#define FRESH_US      (INT64_C(4) * REPORT_PERIOD_US) /* a member whose report is older does not answer */
#define ELECTIONS_MAX 100

struct survey {
    int64_t began_us;      /* since then, the server has gathered reports without a break */
    int64_t leaderless_us; /* when a request first found this node without a leader; 0: it has one */
    struct testimony testimonies[REPORT_SLOTS]; /* id 0: the slot is empty */
};

struct survey *survey_new(void)
{
    return memory_new(sizeof(struct survey));
}

void survey_free(struct survey *survey)
{
    for (int i = 0; i < REPORT_SLOTS; i++)
        testimony_fini(&survey->testimonies[i]);
    memory_free(survey);
}

/* Appends the object as text, and frees it. */
static void put_json(struct json_object *object, struct mailraft_buffer *out)
{
    const char *text = json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN);
    mailraft_buffer_put(out, text, strlen(text));
    json_object_put(object);
}

/* ---- This node's figures, on the server's thread ---- */

/* Adds the buckets of one histogram for all commands. */
static void add_command_times(struct json_object *figures, const struct client_stats *stats)
{
    uint64_t counts[HISTOGRAM_BUCKETS] = {0};
    for (const struct command_times *each = stats->commands; each < stats->commands + STATS_COMMANDS_MAX; each++)
        for (int i = 0; each->name != NULL && i < HISTOGRAM_BUCKETS; i++)
            counts[i] += each->times.counts[i];
    struct json_object *list = add_list(figures, "command_times");
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        json_object_array_add(list, json_object_new_uint64(counts[i]));
}

/* Adds how this node sees each member. Only a leader knows the others' lags and round trips. */
static void add_views(struct json_object *figures, const struct status *status)
{
    struct json_object *list = add_list(figures, "views");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        struct json_object *view = add_item(list);
        add_number(view, "id", (uint64_t)each->id);
        add_text(view, "state", each->state);
        if (each->seems_stalled)
            add_flag(view, "disk_seems_stalled", true);
        if (each->has_answered && each->connected) {
            add_number(view, "lag", each->id == status->leader_id ? 0 : status->last_index - each->match_index);
            add_number(view, "round_trip_us", (uint64_t)each->round_trip_us);
        }
        if (each->lag_us >= 0)
            add_number(view, "lag_us", (uint64_t)each->lag_us);
    }
}

static void add_stuck(struct json_object *list, raft_id from, raft_id to, channel_set stuck)
{
    if (stuck == 0)
        return;
    struct json_object *links = add_item(list), *channels = add_list(links, "channels");
    add_number(links, "from", (uint64_t)from);
    add_number(links, "to", (uint64_t)to);
    for (enum channel channel = 0; channel < CHANNEL_COUNT; channel++)
        if (channels_have(stuck, channel))
            json_object_array_add(channels, json_object_new_string(CHANNEL_NAMES[channel]));
}

static void add_stuck_links(struct json_object *figures, const struct status *status, raft_id id)
{
    struct json_object *list = add_list(figures, "stuck");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        add_stuck(list, id, each->id, each->stuck_to);
        add_stuck(list, each->id, id, each->stuck_from);
    }
}

/* Adds a leader's failure tolerance, and what lowers it. */
static void add_tolerance(struct json_object *figures, const struct status *status)
{
    const struct vitals *vitals = &status->vitals;
    add_number(figures, "failure_tolerance", vitals->tolerance.failures);
    add_number(figures, "failure_tolerance_wanted", vitals->tolerance.wanted);
    struct json_object *views = field_at(figures, "views"), *expected = add_list(figures, "expected");
    for (int i = 0; i < status->member_count; i++)
        add_number(item_at(views, (size_t)i), "broken_links", vitals->broken_links[i]);
    for (int i = 0; i < vitals->expected_count; i++) {
        struct json_object *node = add_item(expected);
        add_number(node, "id", (uint64_t)vitals->expected[i].id);
        add_flag(node, "waits", vitals->expected[i].waits);
    }
}

static void add_refused(struct json_object *list, const struct status *status)
{
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        if (each->refused == 0)
            continue;
        struct json_object *member = add_item(list);
        add_number(member, "id", (uint64_t)each->id);
        add_flag(member, "password", (each->refused & CREDENTIAL_PASSWORD) != 0);
        add_flag(member, "secret", (each->refused & CREDENTIAL_SECRET) != 0);
        add_flag(member, "certificate", (each->refused & CREDENTIAL_CERTIFICATE) != 0);
    }
}

/* Returns a time that one duration in a hundred has exceeded. A bucket's lower end never overstates it. */
static uint64_t slow_us(const struct histogram *times)
{
    uint64_t counts[HISTOGRAM_BUCKETS], total = 0, slower = 0;
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++)
        total += counts[i] = times->counts[i];
    for (int i = HISTOGRAM_BUCKETS - 1; i > 0; i--)
        if ((slower += counts[i]) > total / 100)
            return UINT64_C(1) << (i - 1);
    return 0;
}

/* has_secret: a password, or the cluster's secret, is in force. */
static void add_guard(struct json_object *object, const struct guard *guard, bool has_secret)
{
    add_flag(object, "reachable", guard->is_reachable);
    add_flag(object, "encrypted", guard->requires_tls);
    add_flag(object, "authenticated", guard->requires_certificate || has_secret);
}

/* Estimates how much the history could keep for a flush that came now (storage/archive.h). An eighth is taken off,
 * because the history keeps whole files, and leaves room for new ones. */
static uint64_t undo_room(const struct facts *facts, const struct history_status *history)
{
    uint64_t free_bytes = space_bytes(facts->space);
    uint64_t space = MIN(free_bytes, INT64_MAX) + history->bytes + facts->status->vitals.replay_bytes;
    return MIN(facts->setup.history_bytes_max, (space - MIN(space, facts->status->memory_bytes)) / 2) / 8 * 7;
}

static void add_outdated(struct json_object *list, const struct space *space)
{
    for (int i = 0; i < OUTDATED_COUNT; i++) {
        char shown[LINE_MAX_BYTES / 4];
        const char *path = space_outdated(space, i);
        if (path != NULL)
            add_text(add_item(list), "path", line_escape(path, shown, sizeof shown));
    }
}

/* Adds what `mailraft doctor` judges. */
static void add_setup(struct json_object *object, const struct facts *facts)
{
    const struct setup *setup = &facts->setup;
    const struct history_status *history = &facts->status->history;
    char machine[17];
    snprintf(machine, sizeof machine, "%016" PRIx64, setup->machine);
    add_text(object, "version", MAILRAFT_VERSION);
    add_number(object, "feature_level", facts->status->feature_level);
    add_number(object, "feature_allowed", setup->feature_allowed);
    add_number(object, "feature_highest", setup->feature_highest);
    if (setup->machine != 0)
        add_text(object, "machine", machine);
    add_number(object, "election_min_us", (uint64_t)setup->election_min_us);
    add_number(object, "election_max_us", (uint64_t)setup->election_max_us);
    add_number(object, "heartbeat_us", (uint64_t)setup->heartbeat_us);
    add_number(object, "slow_sync_us", slow_us(&facts->board->syncs));
    add_number(object, "memory_bytes_max", setup->memory_bytes_max);
    add_number(object, "available_bytes", setup->available_bytes);
    add_flag(object, "memory_fits", setup->memory_fits);
    add_number(object, "history_wanted_us", (uint64_t)setup->history_us);
    add_number(object, "history_us", (uint64_t)history_reach_us(history, clock_wall_us()));
    add_number(object, "undo_bytes", facts->status->vitals.replay_bytes);
    add_number(object, "undo_bytes_max", undo_room(facts, history));
    add_flag(object, "history_cut_short", history->is_cut_short);
    add_guard(add_object(object, "peers"), &setup->peers, facts->board->secrets > 0);
    add_guard(add_object(object, "clients"), &setup->clients, facts->board->passwords > 0);
    add_flag(object, "has_password", facts->board->passwords > 0);
    add_flag(object, "has_acl_password", facts->stats->has_acl_password);
    add_flag(object, "acl_guards_default", facts->stats->acl_guards_default);
    add_flag(object, "unlocks_default_user", setup->unlocks_default_user);
    add_flag(object, "has_two_values", facts->board->passwords > 1 || facts->board->secrets > 1);
    add_flag(object, "dump_failed", setup->dump_has_failed != NULL && *setup->dump_has_failed);
    add_outdated(add_list(object, "outdated"), facts->space);
    add_refused(add_list(object, "refused"), facts->status);
    json_object_object_add(object, "settings", json_tokener_parse(setup->settings[facts->status->has_large_entries]));
    struct json_object *own = add_object(object, "own_settings");
    for (const struct own_setting *each = facts->stats->own_settings; each->name != NULL; each++)
        add_value(own, each->name, json_object_new_int64(each->value));
    if (facts->stats->log_level != NULL)
        add_text(own, "loglevel", facts->stats->log_level);
    if (setup->written != NULL) {
        json_object_object_add(object, "written", json_tokener_parse(setup->written));
        add_text(object, "lone_names", setup->lone_names);
    }
    if (facts->certificate_expiry_s != NULL)
        json_object_object_add(object, "certificate_left_s",
                               json_object_new_int64(*facts->certificate_expiry_s - clock_wall_us() / 1000000));
    if (facts->certificate_lifetime_s != NULL)
        add_number(object, "certificate_lifetime_s", (uint64_t)*facts->certificate_lifetime_s);
}

static void add_duplicate(struct json_object *object, const struct duplicate *duplicate)
{
    add_number(object, "id", (uint64_t)duplicate->id);
    add_text(object, "connected", duplicate->connected);
    add_text(object, "refused", duplicate->refused);
}

static void add_slow_script(struct json_object *object, const struct slow_trial *slow)
{
    add_number(object, "node", (uint64_t)slow->node_id);
    add_number(object, "client", slow->client);
    add_number(object, "took_us", (uint64_t)slow->took_us);
}

static void add_config_change(struct json_object *figures, struct board *board)
{
    mutex_lock(&board->config_mutex);
    const struct config_change change = board->config_change;
    mutex_unlock(&board->config_mutex);
    add_flag(figures, "config_broken", change.is_broken);
    if (change.is_known)
        add_text(figures, "pending", change.names);
}

static void put_figures(const void *context, const struct status *status, struct mailraft_buffer *text)
{
    struct facts facts = *(const struct facts *)context;
    facts.status = status;
    struct json_object *figures = json_object_new_object(), *failures = health_failures(&facts);
    json_object_object_del(failures, "started"); /* fails for ever on a node that publishes no status */
    json_object_object_add(figures, "failures", failures);
    add_text(figures, "role", status->role);
    add_flag(figures, "leads", health_leads(&facts));
    if (health_has_leader(&facts))
        add_number(figures, "leader_id", (uint64_t)status->leader_id);
    add_number(figures, "commit_index", status->commit_index);
    add_number(figures, "memory_bytes", status->memory_bytes);
    if (status->memory_bytes_max != UINT64_MAX)
        add_number(figures, "memory_bytes_max", client_stats_limit(facts.stats, status->memory_bytes_max));
    add_number(figures, "growth_limit_bytes", status->vitals.growth_bytes);
    add_number(figures, "evictable_bytes", facts.stats->evictable_bytes);
    add_number(figures, "refused_clients", facts.stats->refused_clients);
    cache_figures_add(figures, facts.stats);
    add_number(figures, "disk_bytes", status->vitals.log_bytes + status->snapshot.file_bytes);
    uint64_t free_bytes = space_bytes(facts.space);
    if (free_bytes != UINT64_MAX) {
        add_number(figures, "free_bytes", free_bytes);
        add_number(figures, "surplus_bytes", space_surplus(facts.space, status, facts.setup.least_segment_bytes));
    }
    add_flag(figures, "snapshot_failed", status->snapshot.failed);
    add_flag(figures, "contradicted", status->hindrance == HINDRANCE_ROLLBACK);
    add_number(figures, "successor", (uint64_t)status->vitals.successor_id);
    add_flag(figures, "holds_back", status->hindrance == HINDRANCE_NAMESAKE);
    add_number(figures, "level_holder", (uint64_t)status->level_holder_id);
    if (status->vitals.duplicate.id != 0)
        add_duplicate(add_object(figures, "duplicate"), &status->vitals.duplicate);
    if (status->vitals.slow_trial.node_id != 0)
        add_slow_script(add_object(figures, "slow_script"), &status->vitals.slow_trial);
    add_flag(figures, "disk_hangs", status->vitals.disk_hangs);
    add_flag(figures, "lacks_memory", status->vitals.lacks_memory);
    add_flag(figures, "memory_critical", status->vitals.is_memory_critical);
    add_flag(figures, "reload_failed", facts.board->reload_failed);
    add_flag(figures, "has_placeholder", facts.board->has_placeholder);
    add_config_change(figures, facts.board);
    add_command_times(figures, facts.stats);
    add_views(figures, status);
    if (health_leads(&facts))
        add_tolerance(figures, status);
    add_stuck_links(figures, status, facts.id);
    add_setup(add_object(figures, "setup"), &facts);
    put_json(figures, text);
}

static uint64_t memory_limit(const void *context, uint64_t capacity)
{
    return client_stats_limit(((const struct facts *)context)->stats, capacity);
}

void survey_offer(const struct facts *facts)
{
    facts->board->memory_limit = memory_limit;
    facts->board->put_figures = put_figures;
    facts->board->figures_context = facts;
}

/* ---- Taking reports ---- */

static void take_reports(struct survey *survey, struct board *board)
{
    int64_t now_us = clock_now_us();
    if (now_us >= board->reports_wanted_until_us)
        survey->began_us = now_us;
    board->reports_wanted_until_us = now_us + WANTED_US;
    for (int i = 0; i < REPORT_SLOTS; i++) {
        struct member_report *report = atomic_exchange(&board->reports[i], NULL);
        if (report != NULL && report->response.round <= (uint64_t)report->arrived_us)
            testimony_take(&survey->testimonies[i], &report->response,
                           &(struct mailraft_buffer){.bytes = report->bytes, .size = report->size}, report->arrived_us);
        memory_free(report);
    }
}

/* ---- The members ---- */

/* The inputs of a survey. */
struct sources {
    raft_id id; /* of this node */
    const char *cluster_name;
    const struct status *status;
    const struct members *addresses;
    const struct inquiry *reports; /* may hold old ones, and several of one member */
    int64_t leaderless_us;         /* another member's report from before this time is outdated; 0: none is */
};

static int64_t heard_us(const struct testimony *testimony)
{
    return testimony->asked_us + testimony->blur_us;
}

/* Returns the newest report of a member, or NULL. A change of members may have left an older one in another slot. */
static const struct testimony *report_of(const struct inquiry *reports, raft_id id)
{
    const struct testimony *newest = NULL;
    for (size_t i = 0; i < reports->count; i++)
        if (reports->testimonies[i]->id == id &&
            (newest == NULL || heard_us(reports->testimonies[i]) > heard_us(newest)))
            newest = reports->testimonies[i];
    return newest;
}

/* Adds a time of our clock as milliseconds of the wall clock. */
static void add_time(struct json_object *object, const char *key, int64_t at_us)
{
    json_object_object_add(object, key, json_object_new_int64((at_us + clock_wall_us() - clock_now_us()) / 1000));
}

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* Returns the role that a node takes with this note of its diary, or NULL. */
static const char *role_after(const struct note *note, raft_id id)
{
    if (note->kind == NOTE_LEADER)
        return note->peer == id ? "leader" : "follower";
    if (begins_with(note->text, "stands for election"))
        return "candidate";
    return begins_with(note->text, "becomes a follower") || begins_with(note->text, "has started") ? "follower" : NULL;
}

static void add_report(struct json_object *member, const struct testimony *report)
{
    const struct diary *diary = &report->diary;
    struct json_object *figures = report->figures.size > 0 ? json_tokener_parse((char *)report->figures.bytes) : NULL;
    add_time(member, "heard", heard_us(report));
    add_number(member, "term", report->term);
    if (json_object_is_type(figures, json_type_object))
        json_object_object_add(member, "figures", figures);
    else
        json_object_put(figures);
    struct json_object *roles = add_list(member, "roles"), *pauses = add_list(member, "pauses");
    const char *last = "";
    for (const struct note *note = diary->notes; note < diary->notes + diary->count; note++) {
        if (note->value_us > 0 &&
            (note->kind == NOTE_STEP || note->kind == NOTE_PAUSED || note->kind == NOTE_STALLED)) {
            struct json_object *pause = add_item(pauses);
            add_time(pause, "from", note->at_us - note->value_us);
            add_time(pause, "to", note->at_us);
        }
        const char *role = role_after(note, report->id);
        if (role == NULL || (strcmp(role, last) == 0 && strcmp(role, "leader") != 0))
            continue;
        struct json_object *change = add_item(roles);
        add_time(change, "at", note->at_us);
        add_text(change, "role", role);
        add_number(change, "term", note->term);
        last = role;
    }
}

/* Adds a member to the survey, and consults it in the inquiry if it answers. */
static struct json_object *add_member(struct json_object *survey, const struct sources *sources, raft_id id,
                                      struct inquiry *inquiry)
{
    const struct testimony *report = report_of(sources->reports, id);
    bool answers = report != NULL && clock_now_us() - heard_us(report) < FRESH_US;
    if (answers && id != sources->id && report->asked_us < sources->leaderless_us) { /* it may have died since */
        add_flag(survey, "unsettled", true);
        answers = false;
    }
    int place = members_find(sources->addresses, id);
    struct json_object *member = add_item(field_at(survey, "members"));
    add_number(member, "id", (uint64_t)id);
    add_flag(member, "answers", answers);
    if (place >= 0) {
        add_address(member, "peer", &sources->addresses->list[place].peer);
        add_address(member, "client", &sources->addresses->list[place].client);
        add_address(member, "admin", &sources->addresses->list[place].admin);
    }
    if (report != NULL && report->diary.count > 0)
        add_report(member, report);
    if (answers)
        inquiry->testimonies[inquiry->count++] = report;
    return member;
}

/* Returns a new survey with the members, and this node even if it is none. */
static struct json_object *describe(const struct sources *sources, struct inquiry *inquiry)
{
    const struct status *status = sources->status;
    struct json_object *object = json_object_new_object();
    add_text(object, "cluster", sources->cluster_name);
    add_number(object, "id", (uint64_t)sources->id);
    add_time(object, "now", clock_now_us());
    struct json_object *list = add_list(object, "members");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        struct json_object *member = add_member(object, sources, each->id, inquiry);
        add_flag(member, "voter", !each->learner);
        add_placement(member, &each->placement);
        if (each->id == status->joining_id || each->id == status->leaving_id)
            add_text(member, "change", each->id == status->joining_id ? "joining" : "leaving");
    }
    if (item_of(list, sources->id) == NULL)
        add_member(object, sources, sources->id, inquiry);
    return object;
}

void survey_put(struct mailraft_buffer *text, raft_id id, const char *cluster_name, const struct status *status,
                const struct members *addresses, const struct inquiry *reports)
{
    const struct sources sources = {id, cluster_name, status, addresses, reports, 0};
    struct json_object *object = describe(&sources, &(struct inquiry){.count = 0});
    attention_add(object);
    put_json(object, text);
}

/* ---- The page /cluster ---- */

/* Adds the elections, the newest first. The report of a member that has fallen silent is still a record of its past. */
static void add_elections(struct json_object *object, const struct inquiry *inquiry)
{
    struct json_object *list = add_list(object, "elections");
    const struct note *note = verdict_leader_before(inquiry, UINT64_MAX);
    for (int i = 0; note != NULL && i < ELECTIONS_MAX; i++, note = verdict_leader_before(inquiry, note->term)) {
        struct json_object *election = add_item(list);
        add_number(election, "term", note->term);
        add_number(election, "leader", (uint64_t)note->peer);
        const struct note *witness = verdict_witness(inquiry, note);
        if (witness != NULL)
            add_time(election, "at", witness->at_us);
    }
}

static void add_verdict(struct json_object *object, const char *key, const struct inquiry *inquiry)
{
    struct mailraft_buffer lines = {.bytes = NULL};
    if (inquiry->count > 0)
        verdict_put(&lines, inquiry);
    mailraft_buffer_put(&lines, "", 1);
    add_text(object, key, (const char *)lines.bytes);
    buffer_fini(&lines);
}

int page_cluster(const struct facts *facts, struct mailraft_buffer *body)
{
    struct inquiry inquiry = {.term = facts->term < INT64_MAX ? facts->term : INT64_MAX,
                              .leaderless = !facts->status->open};
    struct inquiry reports = {.count = REPORT_SLOTS};
    char uuid[ID_TEXT_MAX];
    struct survey *survey = facts->survey;
    if (facts->status->open)
        survey->leaderless_us = 0;
    else if (survey->leaderless_us == 0)
        survey->leaderless_us = clock_now_us();
    take_reports(survey, facts->board);
    for (int i = 0; i < REPORT_SLOTS; i++)
        reports.testimonies[i] = &survey->testimonies[i];
    const struct sources sources = {facts->id, facts->cluster_name,  facts->status, &facts->status->configured,
                                    &reports,  survey->leaderless_us};
    struct json_object *object = describe(&sources, &inquiry);
    if (!cluster_uuid_is_none(&facts->status->vitals.cluster_uuid))
        add_text(object, "uuid", id_format(facts->status->vitals.cluster_uuid.bytes, uuid));
    add_flag(object, "gathering", clock_now_us() - survey->began_us < FRESH_US);
    json_object_object_add(object, "failures", health_failures(facts));
    attention_add(object);
    JSON_FOR_EACH (member, field_at(object, "members")) /* this port has no password, so it names no weak spots */
        if (field_at(member, "figures") != NULL)
            json_object_object_del(field_at(member, "figures"), "setup");
    add_elections(object, &reports);
    add_verdict(object, "why", &inquiry);
    inquiry.term = 0;
    if (facts->term != 0)
        add_verdict(object, "latest_why", &inquiry);
    put_json(object, body);
    return 200;
}
