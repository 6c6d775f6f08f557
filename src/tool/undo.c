/* undo.c - mailraft undo: lists the flushes in a node's history, and brings the keys of one back.
 *
 * The history comes from a data folder on this machine. The keys go to any node, as the commands of a client. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/date.h"
#include "mailraftd/lone/redis_dir.h"
#include "move/capacity.h"
#include "move/report.h"
#include "store/news.h"
#include "tool/contact.h"
#include "tool/lost_keys.h"
#include "tool/merger.h"

#define SILENCE_S         60       /* a large key takes long */
#define CATCH_UP_US       10000000 /* how long the folder may stand still behind the cluster */
#define LOOK_EVERY_MS     100
#define PROGRESS_EVERY_US 1000000
#define ALL_DATABASES     (LOST_LIBRARIES - 1)

struct flush {
    struct rewind_moment moment; /* index 0: none */
    uint32_t databases;          /* a bit for each that had keys, and LOST_LIBRARIES */
    uint64_t keys;
};

struct undo {
    struct tool *tool;
    char data_dir[DISK_PATH_MAX + sizeof REDIS_DIR_FOLDER];
    struct rewinding *history;
    raft_index newest_index; /* the last entry of the cluster, when we first asked */
    int64_t shown_us;        /* when progress was shown last */

    struct rewind_moment played; /* the entry that was seen last; zeros: none */
    struct flush flush;          /* the newest one in a list, or the one to take back */
    struct json_object *flushes, *spans;

    struct lost_keys keys;
    bool replaces;
    uint64_t sent, overtaken; /* keys; the second are those of the first that a client has written meanwhile */
    struct json_object *changed;
    struct json_object *discarded; /* popped elements that the flush has kept from returning */
};

static const char *time_of(struct rewind_moment moment, char text[DATE_TEXT_MAX])
{
    return date_format(moment.wall_us, DATE_MICROSECONDS, text);
}

static void show_progress(struct undo *undo, const char *deed, uint64_t done, uint64_t total)
{
    if (clock_now_us() - undo->shown_us < PROGRESS_EVERY_US)
        return;
    undo->shown_us = clock_now_us();
    tool_progress("%s %" PRIu64 " of %" PRIu64, deed, done, total);
}

/* ---- The history ---- */

static bool holds_node(const char *folder, const char *below)
{
    char path[2 * DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s/identity", folder, below);
    return access(path, F_OK) == 0;
}

static bool open_history(struct undo *undo)
{
    struct tool *tool = undo->tool;
    const struct config *config = tool->contact->config;
    const char *folder = tool_option(tool, "data-dir");
    if (folder == NULL && config == NULL && !holds_node(".", REDIS_DIR_FOLDER))
        return error_raise(
            &tool->err, &CONFIG_ERROR,
            "undo needs to read a node's data directory. Run it on a node's machine, with --data-dir or --config");
    if (folder == NULL)
        folder = config != NULL ? config->node.data_dir : ".";
    bool is_below = !holds_node(folder, ".") && holds_node(folder, REDIS_DIR_FOLDER);
    snprintf(undo->data_dir, sizeof undo->data_dir, "%s%s", folder, is_below ? "/" REDIS_DIR_FOLDER : "");
    add_text(tool->result, "data_dir", undo->data_dir);
    undo->history = rewind_open(undo->data_dir, &tool->err);
    return undo->history != NULL;
}

/* Checks that the folder belongs to the cluster that we call, and learns how far that has come. An entry with a node's
 * commit index and present term is the one that its leader has there, so it is committed. */
static bool ask_cluster(struct undo *undo)
{
    struct tool *tool = undo->tool;
    char uuid[ID_TEXT_MAX], line[ID_TEXT_MAX + 32];
    struct answer info = contact_query(tool, (const char *[]){"INFO", "raft", NULL});
    if (info.type == 0)
        return false;
    if (!text_contains(info.text, "raft_cluster_uuid:"))
        return error_raise(&tool->err, &SERVER_ERROR,
                           "%s does not report a cluster id, so it has not joined a cluster yet",
                           tool->contact->remote.name);
    snprintf(line, sizeof line, "raft_cluster_uuid:%s", id_format(rewind_cluster(undo->history)->bytes, uuid));
    if (!text_contains(info.text, line))
        return error_raise(&tool->err, &SERVER_ERROR, "%s contains the data of a different cluster from the one at %s",
                           undo->data_dir, tool->contact->remote.name);
    if (undo->newest_index == 0)
        undo->newest_index = answer_info_count(info, "raft_last_index");
    return rewind_refresh(undo->history, (struct entry_id){.index = answer_info_count(info, "raft_commit_index"),
                                                           .term = answer_info_count(info, "raft_term")});
}

/* Plays the history up to the cluster's newest entry. That may still be on its way to the folder. */
static bool play_to_present(struct undo *undo, const struct rewind_observer *observer)
{
    for (int64_t moved_us = clock_now_us(); clock_now_us() - moved_us < CATCH_UP_US; tool_sleep_ms(LOOK_EVERY_MS)) {
        raft_index before = undo->played.index;
        if (!ask_cluster(undo) || !rewind_play(undo->history, observer))
            return false;
        if (rewind_index(undo->history) >= undo->newest_index)
            return true;
        if (undo->played.index > before)
            moved_us = clock_now_us();
    }
    return error_raise(
        &undo->tool->err, &NETWORK_ERROR,
        "The history in %s ends at log entry %" PRIu64 ", but the cluster is at entry %" PRIu64
        ". Check that this node is running and connected to the leader, or run undo on another node's machine",
        undo->data_dir, undo->played.index, undo->newest_index);
}

static void note_played(struct undo *undo, struct rewind_moment moment)
{
    undo->played = moment;
    if (moment.index <= undo->newest_index)
        show_progress(undo, "Reading the history: entry", moment.index, undo->newest_index);
}

/* FLUSHALL, a transaction and a script flush several databases in one entry. */
static struct flush flush_in(struct rewind_moment moment, struct text news)
{
    struct flush flush = {moment, .databases = moment.ends_functions ? LOST_LIBRARIES : 0};
    for (struct report report; news_take(&news, &report);)
        if (report.kind == REPORT_FLUSHED) {
            flush.databases |= 1u << report.body.bytes[0];
            flush.keys += bytes_get_u64(report.subject.bytes);
        }
    return flush;
}

/* ---- The list ---- */

static void add_moment(struct json_object *object, struct rewind_moment moment)
{
    char time[DATE_TEXT_MAX];
    add_number(object, "index", moment.index);
    add_text(object, "time", time_of(moment, time));
}

/* Says what a flush has removed, and adds it to a JSON object. */
static void report_flush(struct tool *tool, const struct flush *flush, struct json_object *object)
{
    char time[DATE_TEXT_MAX], names[4 * DATABASE_COUNT] = "";
    add_moment(object, flush->moment);
    add_number(object, "keys", flush->keys);
    struct json_object *databases = add_list(object, "databases");
    for (int i = 0, length = 0; i < DATABASE_COUNT; i++)
        if ((flush->databases >> i & 1) != 0) {
            length += sprintf(names + length, length > 0 ? ",%d" : "%d", i);
            json_object_array_add(databases, json_object_new_int(i));
        }
    add_flag(object, "functions", flush->moment.ends_functions);
    time_of(flush->moment, time);
    if (names[0] != '\0')
        tool_say(tool, "%s index=%" PRIu64 " flushed db=%s keys=%" PRIu64, time, flush->moment.index, names,
                 flush->keys);
    if (flush->moment.ends_functions)
        tool_say(tool, "%s index=%" PRIu64 " flushed the functions", time, flush->moment.index);
}

static void report_border(struct undo *undo, const char *border)
{
    char time[DATE_TEXT_MAX];
    struct json_object *span = json_object_array_get_idx(undo->spans, json_object_array_length(undo->spans) - 1);
    add_moment(add_object(span, border), undo->played);
    tool_say(undo->tool, "%s index=%" PRIu64 " the history %s", time_of(undo->played, time), undo->played.index,
             border);
}

static void list_beginning(void *context, struct rewind_moment moment)
{
    struct undo *undo = context;
    if (undo->played.index > 0)
        report_border(undo, "ends");
    undo->played = moment;
    add_item(undo->spans);
    report_border(undo, "begins");
}

static void list_entry(void *context, struct rewind_moment moment, struct text news)
{
    struct undo *undo = context;
    struct flush flush = flush_in(moment, news);
    note_played(undo, moment);
    if (flush.databases == 0)
        return;
    undo->flush = flush;
    report_flush(undo->tool, &flush, add_item(undo->flushes));
}

/* If the cluster does not answer, the folder is still worth a look. But it may lack the newest flushes. */
static int list_flushes(struct undo *undo)
{
    struct tool *tool = undo->tool;
    const struct rewind_observer observer = {list_beginning, list_entry, undo, NULL};
    undo->flushes = add_list(tool->result, "flushes");
    undo->spans = add_list(tool->result, "spans");
    bool is_whole = play_to_present(undo, &observer);
    if (!is_whole && undo->played.index == 0 && error_is(&tool->err, &NETWORK_ERROR)) {
        struct mailraft_error cause = tool->err;
        if (rewind_play(undo->history, &observer))
            tool->err = cause;
    }
    if (undo->played.index > 0)
        report_border(undo, "ends");
    if (!is_whole) {
        error_prefix(&tool->err, "The list of flushes is incomplete");
        return tool_failed(tool);
    }
    if (undo->flush.moment.index > 0)
        tool_say(tool, "To undo the last flush, %srun: mailraft undo %" PRIu64,
                 tool->given_count > 0 ? "use the same options and " : "", undo->flush.moment.index);
    else
        tool_say(tool, "No flush was found in this node's history. The history_ms setting controls how far back the "
                       "history goes.");
    if (json_object_array_length(undo->spans) > 1)
        return tool_fail(tool, TOOL_UNKNOWN,
                         "This node's history has a gap, so flushes may be missing from the list. Try another node");
    return TOOL_DONE;
}

/* ---- The plan ---- */

/* JSON has no place for bytes that are not UTF-8. */
static void add_name(struct json_object *object, const char *field, const char *hex_field, struct text name)
{
    size_t at = 0;
    for (size_t length; at < name.size && bytes_get_utf8(name.bytes + at, name.size - at, &length) >= 0;)
        at += length;
    struct mailraft_buffer digits = {.bytes = NULL};
    for (size_t i = 0; at < name.size && i < name.size; i++)
        buffer_print(&digits, "%02x", name.bytes[i]);
    struct text shown = at < name.size ? (struct text){digits.bytes, digits.size} : name;
    json_object_object_add(
        object, at < name.size ? hex_field : field,
        json_object_new_string_len(shown.size > 0 ? (const char *)shown.bytes : "", (int)shown.size));
    buffer_fini(&digits);
}

static void note_discarded(struct undo *undo, struct text news)
{
    for (struct report report; news_take(&news, &report);) {
        struct rdb_key key = {.database = text_u64(report.body, 1), .name = report.subject};
        if (report.kind != REPORT_DISCARDED || text_u64(report.body, 0) != undo->flush.moment.index ||
            !lost_keys_is_chosen(&undo->keys, &key))
            continue;
        struct json_object *item = add_item(undo->discarded);
        add_number(item, "db", key.database);
        add_name(item, "key", "key_hex", key.name);
        add_name(item, "element", "element_hex", text_behind(report.body, 2 * sizeof(uint64_t)));
    }
}

static void plan_beginning(void *context, struct rewind_moment moment)
{
    struct undo *undo = context;
    undo->keys.gap_end = moment.index;
    undo->played = moment;
}

static void plan_entry(void *context, struct rewind_moment moment, struct text news)
{
    struct undo *undo = context;
    note_played(undo, moment);
    if (moment.index == undo->flush.moment.index)
        undo->flush = flush_in(moment, news);
    else
        lost_keys_see(&undo->keys, news);
    note_discarded(undo, news);
}

static bool seek_flush(struct undo *undo)
{
    raft_index index = undo->flush.moment.index;
    struct mailraft_error *err = &undo->tool->err;
    if (!ask_cluster(undo))
        return false;
    if (index > undo->newest_index)
        return error_raise(
            err, &SERVER_ERROR,
            "The cluster has no log entry %" PRIu64 ". Run mailraft undo without an index to list the flushes", index);
    return rewind_seek(undo->history, index) ||
           (error_is(err, &SERVER_ERROR) && strstr(err->message, REWIND_GAP) == NULL &&
            error_raise(
                err, &SERVER_ERROR,
                "The history in %s does not go back far enough to undo log entry %" PRIu64
                ". Run mailraft undo without an index to see where it begins. Try another node, or restore a backup",
                undo->data_dir, index));
}

static bool make_plan(struct undo *undo)
{
    undo->discarded = add_list(undo->tool->result, "discarded");
    if (!seek_flush(undo) || !lost_keys_note(&undo->keys, undo->history) ||
        !play_to_present(undo,
                         &(struct rewind_observer){plan_beginning, plan_entry, undo, lost_keys_restores(&undo->keys)}))
        return false;
    if (undo->flush.databases == 0)
        return error_raise(&undo->tool->err, &SERVER_ERROR,
                           "This node's history has no flush at log entry %" PRIu64
                           ". Run mailraft undo without an index to list the flushes",
                           undo->flush.moment.index);
    undo->keys.databases &= undo->flush.databases;
    undo->keys.present_index = undo->played.index;
    return lost_keys_compare(&undo->keys, undo->history) && seek_flush(undo) &&
           lost_keys_judge(&undo->keys, undo->history);
}

static void report_change(struct undo *undo, const struct rdb_key *key, const char *change)
{
    char name[REPORT_NAME_MAX];
    tool_say(undo->tool, "%s was %s", report_name(key->database, key->name, name), change);
    if (!undo->tool->json)
        return;
    struct json_object *item = add_item(undo->changed);
    if (key->database != RDB_LIBRARIES)
        add_number(item, "db", key->database);
    add_name(item, "key", "key_hex", key->name);
    add_text(item, "change", change);
}

static void report_fate(void *context, const struct rdb_key *key, enum fate fate)
{
    static const char *const CHANGES[] = {[FATE_WRITTEN] = "written since",
                                          [FATE_DELETED] = "deleted since",
                                          [FATE_MERGED] = "used since, and gets its old elements, too",
                                          [FATE_DOUBTFUL] = "used since, and perhaps restored"};
    report_change(context, key, CHANGES[fate]);
}

static void show_plan(struct undo *undo)
{
    static const struct {
        const char *name, *keeping, *replacing;
    } ROWS[FATE_COUNT] = {
        [FATE_MISSING] = {"missing", "missing: will be restored, with their expiry times", NULL},
        [FATE_PRESENT] = {"present", "already have their old value: will be skipped", NULL},
        [FATE_EXPIRED] = {"expired", "would have expired by now: will be skipped", NULL},
        [FATE_WRITTEN] = {"written", "written since the flush: will keep their new value",
                          "written since the flush: will be OVERWRITTEN with their old value"},
        [FATE_DELETED] = {"deleted", "deleted since the flush: will stay deleted",
                          "deleted since the flush: will be restored"},
        [FATE_MERGED] = {"merged",
                         "used since the flush: their old elements will be added (to the right end of a list)", NULL},
        [FATE_RESTORED] = {"restored", "restored by an earlier undo: will be skipped", NULL},
        [FATE_BULL] = {"bullmq", "belong to BullMQ: will be skipped", NULL},
        [FATE_DOUBTFUL] = {"doubtful", "possibly restored by an earlier undo: will be skipped", NULL},
    };
    struct tool *tool = undo->tool;
    struct json_object *plan = add_object(tool->result, "plan");
    undo->changed = add_list(tool->result, "changed");
    lost_keys_list(&undo->keys, report_fate, undo);
    report_flush(tool, &undo->flush, add_object(tool->result, "flush"));
    tool_say(tool, "Plan for %s:",
             tool_flag(tool, "db") || tool_flag(tool, "match") ? "the selected keys" : "the flushed keys");
    for (int fate = 0; fate < (tool_flag(tool, "merge") ? FATE_COUNT : FATE_MERGED); fate++) {
        add_number(plan, ROWS[fate].name, undo->keys.counts[fate]);
        if (undo->keys.counts[fate] > 0 || fate == FATE_MISSING)
            tool_say(tool, "%10" PRIu64 " %s", undo->keys.counts[fate],
                     undo->replaces && ROWS[fate].replacing != NULL ? ROWS[fate].replacing : ROWS[fate].keeping);
    }
    if (tool_flag(tool, "merge"))
        tool_say(tool, "Progress is recorded in the key %s, so that each element is added only once.",
                 undo->keys.progress);
    tool_say(tool, "No other keys will be changed.");
    for (size_t i = 0; i < json_object_array_length(undo->discarded); i++)
        tool_warn(tool,
                  "this element was popped before the flush, but reached no client. It will NOT be restored, so "
                  "push it again if you need it: %s",
                  json_object_to_json_string_ext(json_object_array_get_idx(undo->discarded, i),
                                                 JSON_C_TO_STRING_NOSLASHESCAPE));
    if (undo->keys.counts[FATE_BULL] > 0)
        tool_warn(
            tool,
            "BullMQ queues are not merged, because BullMQ reuses job ids after a flush. See history.md in the manual");
    add_flag(plan, "has_gap", undo->keys.gap_end != 0);
    if (undo->keys.gap_end == 0)
        return;
    tool_say(tool, "Warning: this node's history has a gap after the flush. Keys that were deliberately deleted during "
                   "that gap will be restored too.");
    if (tool_flag(tool, "merge") && (undo->keys.recorded == 0 || (undo->keys.mergeable & ~undo->keys.recorded) != 0))
        tool_warn(tool, "an earlier undo without --merge cannot be detected, because the history has a gap. If you "
                        "have already run one for this flush, the jobs that it restored will be added twice");
}

static uint64_t changed_count(const struct undo *undo)
{
    return undo->keys.counts[FATE_WRITTEN] + undo->keys.counts[FATE_DELETED] + undo->keys.counts[FATE_DOUBTFUL] +
           undo->keys.counts[FATE_BULL];
}

static uint64_t planned_count(const struct undo *undo)
{
    return undo->keys.counts[FATE_MISSING] + undo->keys.counts[FATE_MERGED] +
           (undo->replaces ? changed_count(undo) : 0);
}

/* ---- Carrying it out ---- */

static void note_sent(void *context)
{
    struct undo *undo = context;
    show_progress(undo, "Restoring key", ++undo->sent, planned_count(undo));
}

static void note_overtaken(void *context, const struct rdb_key *key)
{
    struct undo *undo = context;
    undo->overtaken++;
    report_change(undo, key, "written meanwhile");
}

static bool send_keys(struct undo *undo)
{
    struct tool *tool = undo->tool;
    if (!rewind_make_room(undo->history, undo->keys.bytes + undo->keys.buffer_bytes) ||
        !ask_cluster(undo)) /* the second call renews an idle connection */
        return false;
    const struct key_delivery delivery = {&tool->contact->remote, undo->replaces, note_overtaken, note_sent, undo};
    struct evictions evictions = capacity_evictions(delivery.remote);
    evictions.moved = undo->keys.databases & ALL_DATABASES;
    if (!lost_keys_send(&undo->keys, undo->history, &delivery))
        return error_prefix(&tool->err, "Not all keys were restored. It is safe to run the command again");
    if (!capacity_check_evictions(delivery.remote, &evictions) && !delivery.remote->failed)
        tool_warn(tool, "the cluster is evicting keys, so some of the restored keys may already have been evicted");
    return true;
}

/* If all keys are back already, any failure gets only a warning, because a full node refuses the record. */
static bool write_record(struct undo *undo)
{
    struct tool *tool = undo->tool;
    if (ask_cluster(undo) && lost_keys_record(&undo->keys, &tool->contact->remote))
        return true;
    if (planned_count(undo) == 0)
        tool_warn(
            tool,
            "no keys needed merging, so your data is unchanged. Only the merge's progress could not be recorded: %s",
            tool->err.message);
    return planned_count(undo) == 0;
}

/* Keys that keep a newer value need attention, unless the user has chosen that: with --keep, or by reading the plan. */
static int take_back(struct undo *undo)
{
    struct tool *tool = undo->tool;
    if (!make_plan(undo))
        return tool_failed(tool);
    /* Only a merge reads the marks that show which jobs are back, and may have been run since. */
    if (!undo->keys.merges && !undo->replaces && undo->keys.has_queues &&
        (undo->keys.recorded & undo->keys.databases) != 0 && planned_count(undo) > 0)
        return tool_fail(tool, TOOL_FAILED,
                         "A merge of this flush has already started, so use --merge again. Without it, finished jobs "
                         "could be restored a second time");
    show_plan(undo);
    bool asks = planned_count(undo) > 0 && !tool_flag(tool, "yes");
    bool records = undo->keys.mergeable != 0 && (asks || tool_flag(tool, "yes"));
    if ((asks && !tool_confirm(tool)) || (records && !write_record(undo)) ||
        (planned_count(undo) > 0 && !send_keys(undo)))
        return tool_failed(tool);
    uint64_t kept = undo->overtaken + (undo->replaces ? 0 : changed_count(undo));
    add_number(tool->result, "restored", undo->sent - undo->overtaken);
    add_number(tool->result, "kept", kept);
    tool_say(tool, "Done: restored=%" PRIu64 " kept=%" PRIu64, undo->sent - undo->overtaken, kept);
    if (undo->keys.counts[FATE_DOUBTFUL] > 0)
        return tool_fail(tool, TOOL_ATTENTION,
                         "Some keys were not merged, because this node's history does not show whether an earlier undo "
                         "already restored them. Try another node. If you are sure that they were not restored, pass "
                         "their exact names with --match");
    if ((asks ? undo->overtaken : kept) == 0 || tool_flag(tool, "keep"))
        return TOOL_DONE;
    const char *for_queues = tool_flag(tool, "queue")   ? ". If one of them is a queue, add it with --queue to merge it"
                             : tool_flag(tool, "merge") ? ""
                                                        : ". For job queues, use --merge";
    return tool_fail(tool, TOOL_ATTENTION,
                     "%" PRIu64 " of the keys changed after the flush and were not restored. Use --keep to accept "
                     "that, or --replace to overwrite them with their old values%s",
                     kept, for_queues);
}

static_assert(TOOL_OPTIONS_MAX <= PATTERNS_MAX, "every option may be a pattern");

static bool read_arguments(struct undo *undo)
{
    static const char *const FOR_INDEX[] = {"yes", "keep", "replace", "merge", "queue", "db", "match"};
    struct tool *tool = undo->tool;
    int64_t index = 0, database = -1;
    for (size_t i = 0; tool->count == 0 && i < sizeof FOR_INDEX / sizeof *FOR_INDEX; i++)
        if (tool_flag(tool, FOR_INDEX[i]))
            return error_raise(&tool->err, &CONFIG_ERROR, "--%s needs the INDEX of a flush", FOR_INDEX[i]);
    if (tool->count > 0 && !tool_number(tool, "INDEX", tool->arguments[0], 1, INT64_MAX, &index))
        return false;
    uint32_t databases = 0;
    for (const struct given_option *each = tool->given; each < tool->given + tool->given_count; each++) {
        if (strcmp(each->name, "match") == 0)
            undo->keys.patterns.list[undo->keys.patterns.count++] = text_from(each->value);
        if (strcmp(each->name, "queue") == 0)
            undo->keys.queues.list[undo->keys.queues.count++] = text_from(each->value);
        if (strcmp(each->name, "db") != 0)
            continue;
        if (!tool_number(tool, "--db", each->value, 0, DATABASE_COUNT - 1, &database))
            return false;
        databases |= 1u << database;
    }
    undo->flush.moment.index = (raft_index)index;
    undo->replaces = tool_flag(tool, "replace");
    if (databases == 0)
        databases = tool_flag(tool, "match") ? ALL_DATABASES : ALL_DATABASES | LOST_LIBRARIES;
    undo->keys.databases = databases;
    undo->keys.now_ms = clock_wall_us() / 1000;
    if (undo->replaces && tool_flag(tool, "merge"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--merge and --replace cannot be used together");
    if (tool_flag(tool, "queue") && !tool_flag(tool, "merge"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--queue selects the keys to merge, so it needs --merge");
    undo->keys.merges = tool_flag(tool, "merge");
    snprintf(undo->keys.progress, sizeof undo->keys.progress, MERGER_PROGRESS "%" PRId64, index);
    return !(undo->replaces && tool_flag(tool, "keep")) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--keep and --replace cannot be used together");
}

static int run_undo(struct tool *tool)
{
    struct undo undo = {.tool = tool, .shown_us = clock_now_us()};
    if (!read_arguments(&undo) || contact_find(tool) == NULL || !open_history(&undo))
        return tool_failed(tool);
    tool->contact->settings.timeout_s = SILENCE_S;
    int status = tool->count == 0 ? list_flushes(&undo) : take_back(&undo);
    lost_keys_fini(&undo.keys);
    rewind_close(undo.history);
    return status;
}

const struct subcommand UNDO_COMMAND = {
    .name = "undo",
    .arguments = "[INDEX]",
    .most = 1,
    .summary = "list recent flushes (FLUSHALL, FLUSHDB), or restore the keys deleted by a flush",
    .details =
        "Without INDEX, lists the flushes in the node's point-in-time history, each with its log index. With INDEX,\n"
        "shows which keys would be restored and asks for confirmation. The cluster keeps serving clients.\n"
        "Run this on any node's machine, as a user who can read the node's data directory.\n"
        "\n"
        "Keys that have changed since the flush keep their new values. If there are any, the exit status is 3,\n"
        "unless you confirmed the plan interactively or used --keep.\n",
    .examples = {"sudo mailraft undo", "sudo mailraft undo 4711 --db 0"},
    .options =
        (const struct tool_option[]){
            {"yes", NULL, "do not ask for confirmation"},
            {"keep", NULL, "exit with status 0 even if keys that changed since the flush were not restored"},
            {"replace", NULL, "overwrite keys that changed since the flush with their old values"},
            {"merge", NULL, "for job queues: add the old elements to lists, sets and sorted sets that changed"},
            {"queue", "PATTERN", "with --merge: of the changed keys, merge only those that match; can be repeated"},
            {"db", "NUMBER", "restore only this database; can be repeated"},
            {"match", "PATTERN", "restore only the keys that match PATTERN, as in KEYS; can be repeated"},
            {"data-dir", "DIR", "the node's data directory. Default: data_dir from the config, or ./" REDIS_DIR_FOLDER},
            {.name = NULL},
        },
    .repeatable = {"db", "match", "queue"},
    .run = run_undo,
};
