#include "admin/survey.h"

#include <stdatomic.h>
#include <string.h>

#include "admin/json_fields.h"
#include "admin/space.h"
#include "admin/verdict.h"
#include "base/clock.h"
#include "base/letter.h"
#include "base/memory.h"

#define WANTED_US     5000000                         /* the server gathers reports for this long after a request */
#define FRESH_US      (INT64_C(4) * REPORT_PERIOD_US) /* a member whose report is older does not answer */
#define ELECTIONS_MAX 100

struct survey {
    int64_t began_us; /* since then, the server has gathered reports without a break */
    struct witness {
        struct testimony testimony; /* id 0: the slot is empty */
        raft_term term;
        int64_t heard_us;
        struct json_object *figures; /* NULL: it has sent none */
    } witnesses[REPORT_SLOTS];
};

struct survey *survey_new(void)
{
    return memory_new(sizeof(struct survey));
}

void survey_free(struct survey *survey)
{
    for (int i = 0; i < REPORT_SLOTS; i++) {
        diary_fini(&survey->witnesses[i].testimony.diary);
        json_object_put(survey->witnesses[i].figures);
    }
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

/* Adds how this node sees each member. Only a leader knows lags and round trips. */
static void add_views(struct json_object *figures, const struct status *status)
{
    struct json_object *list = add_list(figures, "views");
    for (const struct member_status *each = status->members; each < status->members + status->member_count; each++) {
        struct json_object *view = add_item(list);
        add_number(view, "id", (uint64_t)each->id);
        add_text(view, "state", each->state);
        if (!each->has_answered || !each->connected)
            continue;
        add_number(view, "lag", each->id == status->leader_id ? 0 : status->last_index - each->match_index);
        add_number(view, "round_trip_us", (uint64_t)each->round_trip_us);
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
        add_number(figures, "memory_bytes_max", status->memory_bytes_max);
    add_number(figures, "disk_bytes", status->vitals.log_bytes + status->snapshot.file_bytes);
    uint64_t free_bytes = facts.space != NULL ? space_bytes(facts.space) : UINT64_MAX;
    if (free_bytes != UINT64_MAX)
        add_number(figures, "free_bytes", free_bytes);
    add_flag(figures, "snapshot_failed", status->snapshot.failed);
    add_flag(figures, "reload_failed", facts.board->reload_failed);
    add_flag(figures, "has_placeholder", facts.board->has_placeholder);
    add_command_times(figures, facts.stats);
    add_views(figures, status);
    add_stuck_links(figures, status, facts.id);
    put_json(figures, text);
}

void survey_offer(const struct facts *facts)
{
    facts->board->put_figures = put_figures;
    facts->board->figures_context = facts;
}

/* ---- Taking reports ---- */

static void take_report(struct witness *witness, struct member_report *report)
{
    const struct message *response = &report->response;
    struct mailraft_buffer diary = {.bytes = report->bytes, .size = report->size};
    const uint8_t *zero = response->with_figures ? memchr(report->bytes, 0, report->size) : NULL;
    if (response->round > (uint64_t)report->arrived_us || (response->with_figures && zero == NULL))
        return;
    json_object_put(witness->figures);
    witness->figures = NULL;
    if (zero != NULL) {
        witness->figures = json_tokener_parse((const char *)report->bytes);
        diary.size -= (size_t)(zero + 1 - report->bytes);
        diary.bytes += zero + 1 - report->bytes;
    }
    witness->term = response->curr_term;
    witness->heard_us = report->arrived_us;
    testimony_take(&witness->testimony, response, &diary, report->arrived_us);
}

static void take_reports(struct survey *survey, struct board *board)
{
    int64_t now_us = clock_now_us();
    if (now_us >= board->reports_wanted_until_us)
        survey->began_us = now_us;
    board->reports_wanted_until_us = now_us + WANTED_US;
    for (int i = 0; i < REPORT_SLOTS; i++) {
        struct member_report *report = atomic_exchange(&board->reports[i], NULL);
        if (report != NULL)
            take_report(&survey->witnesses[i], report);
        memory_free(report);
    }
}

/* Returns the newest report of a member, or NULL. A change of members may have left an older one in another slot. */
static const struct witness *witness_of(const struct survey *survey, raft_id id)
{
    const struct witness *newest = NULL;
    for (const struct witness *each = survey->witnesses; each < survey->witnesses + REPORT_SLOTS; each++)
        if (each->testimony.id == id && (newest == NULL || each->heard_us > newest->heard_us))
            newest = each;
    return newest;
}

/* ---- The page /cluster ---- */

/* Adds a time of our clock as milliseconds of the wall clock. */
static void add_time(struct json_object *object, const char *key, int64_t at_us)
{
    json_object_object_add(object, key, json_object_new_int64((at_us + clock_wall_us() - clock_now_us()) / 1000));
}

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* Returns the role that a node takes with this note of its diary, or NULL. Version 0.1 has the same texts. */
static const char *role_after(const struct note *note, raft_id id)
{
    if (note->kind == NOTE_LEADER)
        return note->peer == id ? "leader" : "follower";
    if (begins_with(note->text, "stands for election"))
        return "candidate";
    return begins_with(note->text, "becomes a follower") || begins_with(note->text, "has started") ? "follower" : NULL;
}

static void add_witness(struct json_object *member, const struct witness *witness)
{
    const struct diary *diary = &witness->testimony.diary;
    add_time(member, "heard", witness->heard_us);
    add_number(member, "term", witness->term);
    if (json_object_is_type(witness->figures, json_type_object))
        json_object_object_add(member, "figures", json_object_get(witness->figures));
    struct json_object *roles = add_list(member, "roles");
    const char *last = "";
    for (const struct note *note = diary->notes; note < diary->notes + diary->count; note++) {
        const char *role = role_after(note, witness->testimony.id);
        if (role == NULL || strcmp(role, last) == 0)
            continue;
        struct json_object *change = add_item(roles);
        add_time(change, "at", note->at_us);
        add_text(change, "role", role);
        last = role;
    }
}

/* Adds a member, and consults it in the inquiry if it answers. */
static void add_member(struct json_object *list, const struct survey *survey, raft_id id, struct inquiry *inquiry)
{
    const struct witness *witness = witness_of(survey, id);
    bool answers = witness != NULL && clock_now_us() - witness->heard_us < FRESH_US;
    struct json_object *member = add_item(list);
    add_number(member, "id", (uint64_t)id);
    add_flag(member, "answers", answers);
    if (witness != NULL && witness->testimony.diary.count > 0)
        add_witness(member, witness);
    if (answers)
        inquiry->testimonies[inquiry->count++] = &witness->testimony;
}

static void add_members(struct json_object *object, const struct facts *facts, struct inquiry *inquiry)
{
    const struct status *status = facts->status;
    struct json_object *list = add_list(object, "members");
    bool is_listed = false;
    for (int i = 0; i < status->member_count; i++) {
        add_member(list, facts->survey, status->members[i].id, inquiry);
        struct json_object *member = json_object_array_get_idx(list, (size_t)i);
        add_flag(member, "voter", !status->members[i].learner);
        add_address(member, "peer", &status->configured.list[i].peer);
        add_address(member, "admin", &status->configured.list[i].admin);
        is_listed |= status->members[i].id == facts->id;
    }
    if (!is_listed)
        add_member(list, facts->survey, facts->id, inquiry);
}

/* Returns the earliest note about the newest leader before a term, or NULL. */
static const struct note *election_before(const struct inquiry *inquiry, raft_term term)
{
    const struct note *best = NULL;
    for (size_t i = 0; i < inquiry->count; i++)
        for (size_t j = 0; j < inquiry->testimonies[i]->diary.count; j++) {
            const struct note *note = &inquiry->testimonies[i]->diary.notes[j];
            if (note->kind == NOTE_LEADER && note->term < term &&
                (best == NULL || note->term > best->term || (note->term == best->term && note->at_us < best->at_us)))
                best = note;
        }
    return best;
}

/* Adds the elections, the newest first. */
static void add_elections(struct json_object *object, const struct inquiry *inquiry)
{
    struct json_object *list = add_list(object, "elections");
    const struct note *note = election_before(inquiry, UINT64_MAX);
    for (int i = 0; note != NULL && i < ELECTIONS_MAX; i++, note = election_before(inquiry, note->term)) {
        struct json_object *election = add_item(list);
        add_number(election, "term", note->term);
        add_number(election, "leader", (uint64_t)note->peer);
        add_time(election, "at", note->at_us);
    }
}

static void add_verdict(struct json_object *object, const struct inquiry *inquiry)
{
    struct mailraft_buffer lines = {.bytes = NULL};
    if (inquiry->count > 0)
        verdict_put(&lines, inquiry);
    mailraft_buffer_put(&lines, "", 1);
    add_text(object, "why", (const char *)lines.bytes);
    buffer_fini(&lines);
}

int page_cluster(const struct facts *facts, struct mailraft_buffer *body)
{
    struct inquiry inquiry = {.term = facts->term < INT64_MAX ? facts->term : INT64_MAX,
                              .leaderless = !facts->status->open};
    struct json_object *object = json_object_new_object();
    take_reports(facts->survey, facts->board);
    add_text(object, "cluster", facts->cluster_name);
    add_number(object, "id", (uint64_t)facts->id);
    add_time(object, "now", clock_now_us());
    add_flag(object, "gathering", clock_now_us() - facts->survey->began_us < FRESH_US);
    json_object_object_add(object, "failures", health_failures(facts));
    add_members(object, facts, &inquiry);
    add_elections(object, &inquiry);
    add_verdict(object, &inquiry);
    put_json(object, body);
    return 200;
}
