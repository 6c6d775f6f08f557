/* flush.c - lists the flushes in a node's history, and brings the keys of one back. */
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/date.h"
#include "move/capacity.h"
#include "store/news.h"
#include "store/store.h"
#include "tool/undo/lost_keys.h"
#include "tool/undo/merger.h"
#include "tool/undo/undo.h"

#define ALL_DATABASES (LOST_LIBRARIES - 1)

struct flush {
    struct rewind_moment moment; /* index 0: none */
    uint32_t databases;          /* a bit for each that had keys, and LOST_LIBRARIES */
    uint64_t keys;
};

struct flush_undo {
    struct undo *undo;
    struct flush flush; /* the newest one in a list, or the one to take back */
    struct json_object *flushes, *spans;

    struct lost_keys keys;
    uint64_t sent, overtaken;      /* keys; the second are those of the first that a client has written meanwhile */
    struct json_object *discarded; /* popped elements that the flush has kept from returning */
};

static const char *time_of(struct rewind_moment moment, char text[DATE_TEXT_MAX])
{
    return date_format(moment.wall_us, DATE_MICROSECONDS, text);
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

/* Says what a flush has removed, and adds it to a JSON object. */
static void report_flush(struct tool *tool, const struct flush *flush, struct json_object *object)
{
    char time[DATE_TEXT_MAX], names[4 * DATABASE_COUNT] = "";
    undo_add_moment(object, flush->moment);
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

static void report_border(struct flush_undo *work, const char *border)
{
    char time[DATE_TEXT_MAX];
    struct json_object *span = json_object_array_get_idx(work->spans, json_object_array_length(work->spans) - 1);
    undo_add_moment(add_object(span, border), work->undo->played);
    tool_say(work->undo->tool, "%s index=%" PRIu64 " the history %s", time_of(work->undo->played, time),
             work->undo->played.index, border);
}

static void list_beginning(void *context, struct rewind_moment moment)
{
    struct flush_undo *work = context;
    if (work->undo->played.index > 0)
        report_border(work, "ends");
    work->undo->played = moment;
    add_item(work->spans);
    report_border(work, "begins");
}

static void list_entry(void *context, struct rewind_moment moment, struct text news)
{
    struct flush_undo *work = context;
    struct flush flush = flush_in(moment, news);
    undo_note_played(work->undo, moment);
    if (flush.databases == 0)
        return;
    work->flush = flush;
    report_flush(work->undo->tool, &flush, add_item(work->flushes));
}

/* If the cluster does not answer, the folder is still worth a look. But it may lack the newest flushes. */
static int list_flushes(struct flush_undo *work)
{
    struct tool *tool = work->undo->tool;
    const struct rewind_observer observer = {list_beginning, list_entry, .context = work};
    work->flushes = add_list(tool->result, "flushes");
    work->spans = add_list(tool->result, "spans");
    bool is_whole = undo_play(work->undo, &observer);
    if (!is_whole && work->undo->played.index == 0 && error_is(&tool->err, &NETWORK_ERROR)) {
        struct mailraft_error cause = tool->err;
        if (rewind_play(work->undo->history, &observer))
            tool->err = cause;
    }
    if (work->undo->played.index > 0)
        report_border(work, "ends");
    if (!is_whole) {
        error_prefix(&tool->err, "The list of flushes is incomplete");
        return tool_failed(tool);
    }
    if (work->flush.moment.index > 0)
        tool_say(tool, "To undo the last flush, %srun: mailraft undo %" PRIu64,
                 tool->given_count > 0 ? "use the same options and " : "", work->flush.moment.index);
    else
        tool_say(tool, "No flush was found in this node's history. The history_ms setting controls how far back the "
                       "history goes.");
    if (json_object_array_length(work->spans) > 1)
        return tool_fail(tool, TOOL_UNKNOWN,
                         "This node's history has a gap, so flushes may be missing from the list. Try another node");
    return TOOL_DONE;
}

/* ---- The plan ---- */

static void note_discarded(struct flush_undo *work, struct text news)
{
    for (struct report report; news_take(&news, &report);) {
        struct rdb_key key = {.database = text_u64(report.body, 1), .name = report.subject};
        if (report.kind != REPORT_DISCARDED || text_u64(report.body, 0) != work->flush.moment.index ||
            !lost_keys_is_chosen(&work->keys, &key))
            continue;
        struct json_object *item = add_item(work->discarded);
        add_number(item, "db", key.database);
        undo_add_name(item, "key", "key_hex", key.name);
        undo_add_name(item, "element", "element_hex", text_behind(report.body, 2 * sizeof(uint64_t)));
    }
}

static void plan_beginning(void *context, struct rewind_moment moment)
{
    struct flush_undo *work = context;
    work->keys.gap_end = moment.index;
    work->undo->played = moment;
}

static void plan_entry(void *context, struct rewind_moment moment, struct text news)
{
    struct flush_undo *work = context;
    undo_note_played(work->undo, moment);
    if (moment.index == work->flush.moment.index)
        work->flush = flush_in(moment, news);
    lost_keys_see(&work->keys, news);
    note_discarded(work, news);
}

static bool seek_flush(struct flush_undo *work)
{
    raft_index index = work->flush.moment.index;
    struct mailraft_error *err = &work->undo->tool->err;
    if (!undo_ask_cluster(work->undo))
        return false;
    if (index > work->undo->newest_index)
        return error_raise(
            err, &SERVER_ERROR,
            "The cluster has no log entry %" PRIu64 ". Run mailraft undo without an index to list the flushes", index);
    return rewind_seek(work->undo->history, index) ||
           (error_is(err, &SERVER_ERROR) && strstr(err->message, REWIND_GAP) == NULL &&
            error_raise(
                err, &SERVER_ERROR,
                "The history in %s does not go back far enough to undo log entry %" PRIu64
                ". Run mailraft undo without an index to see where it begins. Try another node, or restore a backup",
                work->undo->data_dir, index));
}

static bool make_plan(struct flush_undo *work)
{
    work->discarded = add_list(work->undo->tool->result, "discarded");
    if (!seek_flush(work) || !lost_keys_note(&work->keys, work->undo->history) ||
        !undo_play(work->undo, &(struct rewind_observer){plan_beginning, plan_entry, work,
                                                         .restores = lost_keys_restores(&work->keys)}))
        return false;
    if (work->flush.databases == 0)
        return error_raise(&work->undo->tool->err, &SERVER_ERROR,
                           "This node's history has no flush at log entry %" PRIu64
                           ". Run mailraft undo without an index to list the flushes",
                           work->flush.moment.index);
    work->keys.databases &= work->flush.databases;
    work->keys.present_index = work->undo->played.index;
    return lost_keys_compare(&work->keys, work->undo->history) && seek_flush(work) &&
           lost_keys_judge(&work->keys, work->undo->history);
}

static void report_fate(void *context, const struct rdb_key *key, enum fate fate)
{
    static const char *const CHANGES[] = {[FATE_WRITTEN] = "written since",
                                          [FATE_DELETED] = "deleted since",
                                          [FATE_MERGED] = "used since, and gets its old elements, too",
                                          [FATE_DOUBTFUL] = "used since, and perhaps restored"};
    undo_report_key(((struct flush_undo *)context)->undo, key, CHANGES[fate]);
}

static void show_plan(struct flush_undo *work)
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
    struct tool *tool = work->undo->tool;
    struct json_object *plan = add_object(tool->result, "plan");
    work->undo->changed = add_list(tool->result, "changed");
    lost_keys_list(&work->keys, report_fate, work);
    report_flush(tool, &work->flush, add_object(tool->result, "flush"));
    tool_say(tool, "Plan for %s:",
             tool_flag(tool, "db") || tool_flag(tool, "match") ? "the selected keys" : "the flushed keys");
    for (int fate = 0; fate < (tool_flag(tool, "merge") ? FATE_COUNT : FATE_MERGED); fate++) {
        add_number(plan, ROWS[fate].name, work->keys.counts[fate]);
        if (work->keys.counts[fate] > 0 || fate == FATE_MISSING)
            tool_say(tool, "%10" PRIu64 " %s", work->keys.counts[fate],
                     work->undo->replaces && ROWS[fate].replacing != NULL ? ROWS[fate].replacing : ROWS[fate].keeping);
    }
    if (tool_flag(tool, "merge"))
        tool_say(tool, "Progress is recorded in the key %s, so that each element is added only once.",
                 work->keys.progress);
    tool_say(tool, "No other keys will be changed.");
    for (size_t i = 0; i < json_object_array_length(work->discarded); i++)
        tool_warn(tool,
                  "this element was popped before the flush, but reached no client. It will NOT be restored, so "
                  "push it again if you need it: %s",
                  json_object_to_json_string_ext(json_object_array_get_idx(work->discarded, i),
                                                 JSON_C_TO_STRING_NOSLASHESCAPE));
    if (work->keys.counts[FATE_BULL] > 0)
        tool_warn(
            tool,
            "BullMQ queues are not merged, because BullMQ reuses job ids after a flush. See history.md in the manual");
    if (work->undo->played.wall_us - work->flush.moment.wall_us > STORE_FLUSH_MEMORY_MS * 1000 &&
        work->keys.counts[FATE_MISSING] > 0)
        undo_warn_of_scripts(work->undo);
    add_flag(plan, "has_gap", work->keys.gap_end != 0);
    if (work->keys.gap_end == 0)
        return;
    tool_say(tool, "Warning: this node's history has a gap after the flush. Keys that were deliberately deleted during "
                   "that gap will be restored too.");
    if (tool_flag(tool, "merge") && (work->keys.recorded == 0 || (work->keys.mergeable & ~work->keys.recorded) != 0))
        tool_warn(tool, "an earlier undo without --merge cannot be detected, because the history has a gap. If you "
                        "have already run one for this flush, the jobs that it restored will be added twice");
}

static uint64_t changed_count(const struct flush_undo *work)
{
    return work->keys.counts[FATE_WRITTEN] + work->keys.counts[FATE_DELETED] + work->keys.counts[FATE_DOUBTFUL] +
           work->keys.counts[FATE_BULL];
}

static uint64_t planned_count(const struct flush_undo *work)
{
    return work->keys.counts[FATE_MISSING] + work->keys.counts[FATE_MERGED] +
           (work->undo->replaces ? changed_count(work) : 0);
}

/* ---- Carrying it out ---- */

static void note_sent(void *context)
{
    struct flush_undo *work = context;
    undo_show_progress(work->undo, "Restoring key", ++work->sent, planned_count(work));
}

static void note_overtaken(void *context, const struct rdb_key *key)
{
    struct flush_undo *work = context;
    work->overtaken++;
    undo_report_key(work->undo, key, "written meanwhile");
}

static bool send_keys(struct flush_undo *work)
{
    struct tool *tool = work->undo->tool;
    if (!rewind_make_room(work->undo->history, work->keys.bytes + work->keys.buffer_bytes) ||
        !undo_ask_cluster(work->undo)) /* the second call renews an idle connection */
        return false;
    const struct key_delivery delivery = {&tool->contact->remote, work->undo->replaces, note_overtaken, note_sent,
                                          work};
    struct evictions evictions = capacity_evictions(delivery.remote);
    evictions.moved = work->keys.databases & ALL_DATABASES;
    if (!lost_keys_send(&work->keys, work->undo->history, &delivery))
        return error_prefix(&tool->err, "Not all keys were restored. It is safe to run the command again");
    if (!capacity_check_evictions(delivery.remote, &evictions) && !delivery.remote->failed)
        tool_warn(tool, "the cluster is evicting keys, so some of the restored keys may already have been evicted");
    return true;
}

/* If all keys are back already, any failure gets only a warning, because a full node refuses the record. */
static bool write_record(struct flush_undo *work)
{
    struct tool *tool = work->undo->tool;
    if (undo_ask_cluster(work->undo) && lost_keys_record(&work->keys, &tool->contact->remote))
        return true;
    if (planned_count(work) == 0)
        tool_warn(
            tool,
            "no keys needed merging, so your data is unchanged. Only the merge's progress could not be recorded: %s",
            tool->err.message);
    return planned_count(work) == 0;
}

static int take_back(struct flush_undo *work)
{
    struct tool *tool = work->undo->tool;
    if (!make_plan(work))
        return tool_failed(tool);
    /* Only a merge reads the marks that show which jobs are back, and may have been run since. */
    if (!work->keys.merges && !work->undo->replaces && work->keys.has_queues &&
        (work->keys.recorded & work->keys.databases) != 0 && planned_count(work) > 0)
        return tool_fail(tool, TOOL_FAILED,
                         "A merge of this flush has already started, so use --merge again. Without it, finished jobs "
                         "could be restored a second time");
    show_plan(work);
    bool asks = planned_count(work) > 0 && !tool_flag(tool, "yes");
    bool records = work->keys.mergeable != 0 && (asks || tool_flag(tool, "yes"));
    if ((asks && !tool_confirm(tool)) || (records && !write_record(work)) ||
        (planned_count(work) > 0 && !send_keys(work)))
        return tool_failed(tool);
    uint64_t kept = work->overtaken + (work->undo->replaces ? 0 : changed_count(work));
    struct undo_result result = {work->sent - work->overtaken, kept, work->overtaken, asks};
    undo_report_result(work->undo, result);
    if (work->keys.counts[FATE_DOUBTFUL] > 0)
        return tool_fail(tool, TOOL_ATTENTION,
                         "Some keys were not merged, because this node's history does not show whether an earlier undo "
                         "already restored them. Try another node. If you are sure that they were not restored, pass "
                         "their exact names with --match");
    const char *for_queues = tool_flag(tool, "queue")   ? ". If one of them is a queue, add it with --queue to merge it"
                             : tool_flag(tool, "merge") ? ""
                                                        : ". For job queues, use --merge";
    return undo_status(work->undo, result, "the flush", for_queues);
}

int undo_list_flushes(struct undo *undo)
{
    return list_flushes(&(struct flush_undo){.undo = undo});
}

int undo_flush(struct undo *undo, raft_index index, const struct patterns *queues)
{
    uint32_t all = undo->patterns.count > 0 ? ALL_DATABASES : ALL_DATABASES | LOST_LIBRARIES;
    struct flush_undo work = {undo, .flush.moment.index = index,
                              .keys = {undo->patterns, *queues, undo->databases != 0 ? undo->databases : all,
                                       clock_wall_us() / 1000, .merges = tool_flag(undo->tool, "merge")}};
    snprintf(work.keys.progress, sizeof work.keys.progress, MERGER_PROGRESS "%" PRIu64, index);
    int status = take_back(&work);
    lost_keys_fini(&work.keys);
    return status;
}
