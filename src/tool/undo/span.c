/* span.c - returns the keys that have changed in a span of time to their earlier state.
 *
 * The history is replayed once, from the beginning of the span, and stays in step with the cluster while the keys are
 * written. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "move/report.h"
#include "move/sender.h"
#include "tool/undo/guarded_writes.h"
#include "tool/undo/span_keys.h"

#define TYPE_COUNT     (RDB_STREAM + 1)
#define EXAMPLES_MAX   3
#define LOCAL_TIME_MAX 80

struct span_undo {
    struct undo *undo;
    struct span_end until;
    struct rewind_moment first, last; /* of the span; zeros: it has no entry */
    bool has_ended, has_failed;
    struct mailraft_error failure; /* with has_failed; the replay goes on, and reuses the tool's error */
    struct rewind_observer observer;
    struct span_keys keys;

    struct fate_count {
        uint64_t count, by_type[TYPE_COUNT];
        const struct span_key *examples[EXAMPLES_MAX];
    } tallies[SPAN_FATE_COUNT];
    uint64_t planned;         /* keys that are to be written or deleted */
    raft_index planned_index; /* of the state that the plan describes */

    struct undo_result result;
    struct guarded_writes writes;
    struct sender sender;
    bool is_sent;       /* the present key of the spool */
    size_t built_bytes; /* of the temporary keys that wait for the batch */
};

/* ---- The replay ---- */

static void end_span(struct span_undo *work)
{
    work->keys.began_ms = work->first.wall_us / 1000;
    work->has_ended = true;
    if (!work->has_failed && (work->has_failed = !span_keys_save_old(&work->keys)))
        work->failure = work->undo->tool->err;
}

static void see_gap(void *context, struct rewind_moment moment)
{
    struct span_undo *work = context;
    work->has_failed =
        work->has_failed || !error_raise(&work->failure, &SERVER_ERROR,
                                         "The history in %s has a gap from log entry %" PRIu64 " to %" PRIu64
                                         ", so it does not show which keys were written. Try another node",
                                         work->undo->data_dir, work->undo->played.index, moment.index);
}

/* The span ends at the latest with the cluster's last entry when undo began. */
static void see_entry(void *context, struct rewind_moment moment, struct text news)
{
    struct span_undo *work = context;
    undo_note_played(work->undo, moment);
    if (!work->has_ended && (moment.index > work->until.index || moment.wall_us > work->until.wall_us))
        end_span(work);
    if (work->has_ended) {
        span_keys_see_later(&work->keys, moment.index, news);
        return;
    }
    work->first = work->first.index == 0 ? moment : work->first;
    work->last = moment;
    span_keys_see_inside(&work->keys, news);
}

static bool check_replay(const struct span_undo *work)
{
    if (work->has_failed)
        work->undo->tool->err = work->failure;
    return !work->has_failed;
}

static bool seek_beginning(struct undo *undo, struct span_end since)
{
    struct mailraft_error *err = &undo->tool->err;
    return (since.index != 0 ? rewind_seek(undo->history, since.index)
                             : rewind_seek_time(undo->history, since.wall_us)) ||
           (error_is(err, &SERVER_ERROR) && strstr(err->message, REWIND_GAP) == NULL &&
            error_raise(err, &SERVER_ERROR,
                        "The history in %s does not cover the beginning of the span. Run mailraft undo without "
                        "arguments to see what it covers. Try another node, or restore a backup",
                        undo->data_dir));
}

static bool make_plan(struct span_undo *work, struct span_end since, struct span_end until)
{
    struct undo *undo = work->undo;
    if (!guarded_find_leader(undo))
        return false;
    if (since.index > undo->newest_index || until.index > undo->newest_index)
        return error_raise(&undo->tool->err, &SERVER_ERROR, "The cluster's log ends at entry %" PRIu64,
                           undo->newest_index);
    work->until = (struct span_end){until.index != 0 ? until.index : undo->newest_index,
                                    until.index != 0 ? INT64_MAX : until.wall_us};
    work->keys.replaced_max = undo->replaces ? undo->newest_index : 0;
    if (!seek_beginning(undo, since))
        return false;
    undo->played.index = rewind_index(undo->history);
    rewind_hold(undo->history);
    if (!undo_play(undo, &work->observer))
        return false;
    if (!work->has_ended)
        end_span(work);
    if (!check_replay(work))
        return false;
    if (work->first.index != 0 && work->first.wall_us < since.wall_us)
        return error_raise(&undo->tool->err, &NETWORK_ERROR, "This node's history was behind. Run the command again");
    work->planned_index = undo->played.index;
    return span_keys_judge(&work->keys);
}

/* ---- The plan ---- */

static void say_end(struct tool *tool, const char *option, struct rewind_moment moment)
{
    char date[LOCAL_TIME_MAX], zone[LOCAL_TIME_MAX];
    struct tm local;
    localtime_r(&(time_t){moment.wall_us / 1000000}, &local);
    strftime(date, sizeof date, "%F %T", &local);
    strftime(zone, sizeof zone, "%Z (%z)", &local);
    undo_add_moment(add_object(tool->result, option), moment);
    tool_say(tool, "%s %s.%03d %s index=%" PRIu64, option, date, (int)(moment.wall_us / 1000 % 1000), zone,
             moment.index);
}

static void count_fates(struct span_undo *work)
{
    work->undo->changed = add_list(work->undo->tool->result, "changed");
    for (size_t i = 0; i < work->keys.count; i++) {
        const struct span_key *key = work->keys.list[i];
        struct fate_count *tally = &work->tallies[key->fate];
        if (tally->count < EXAMPLES_MAX)
            tally->examples[tally->count] = key;
        tally->count++;
        tally->by_type[key->type]++;
        work->planned += key->fate <= SPAN_EXPIRED;
        if (key->fate == SPAN_KEPT)
            undo_report_key(work->undo, &(struct rdb_key){key->database, .name = key->name},
                            "written or deleted after the span");
    }
}

static void say_details(struct span_undo *work, const struct fate_count *tally, struct json_object *details)
{
    struct tool *tool = work->undo->tool;
    struct mailraft_buffer line = {};
    struct json_object *types = add_object(details, "types"), *examples = add_list(details, "examples");
    for (enum rdb_type type = 0; type < TYPE_COUNT; type++)
        if (tally->by_type[type] > 0) {
            add_number(types, rdb_type_name(type), tally->by_type[type]);
            buffer_print(&line, "%s%s: %" PRIu64, line.size > 0 ? ", " : "", rdb_type_name(type), tally->by_type[type]);
        }
    tool_say(tool, "%10s (%.*s)", "", (int)line.size, (const char *)line.bytes);
    for (size_t i = 0; i < tally->count && i < EXAMPLES_MAX; i++) {
        char name[REPORT_NAME_MAX];
        const struct span_key *key = tally->examples[i];
        struct json_object *example = add_item(examples);
        add_number(example, "db", key->database);
        undo_add_name(example, "key", "key_hex", key->name);
        tool_say(tool, "%10s %s %s", "", i == 0 ? "such as" : "       ", report_name(key->database, key->name, name));
    }
    buffer_fini(&line);
}

/* A password in a URL must not be printed. */
static void advise_repetition(const struct span_undo *work)
{
    static char word[TOOL_QUOTED_MAX];
    struct tool *tool = work->undo->tool;
    struct mailraft_buffer line = {};
    for (const struct given_option *each = tool->given; each < tool->given + tool->given_count; each++) {
        bool is_flag = strcmp(each->name, "keep") == 0 || strcmp(each->name, "replace") == 0;
        bool has_secret = strcmp(each->name, "url") == 0 && strchr(each->value, '@') != NULL;
        if (is_flag)
            buffer_print(&line, " --%s", each->name);
        else if (strcmp(each->name, "since") != 0 && strcmp(each->name, "until") != 0 &&
                 (each->value[0] != '\0' || strcmp(each->name, "match") == 0))
            buffer_print(&line, " --%s %s", each->name,
                         has_secret || strlen(each->value) >= DISK_PATH_MAX ? "..." : tool_quote(each->value, word));
    }
    tool_say(tool, "To repeat this for the same span:");
    tool_advise(tool, "mailraft undo --since %" PRIu64 " --until %" PRIu64 "%.*s", work->first.index, work->last.index,
                (int)line.size, (const char *)line.bytes);
    buffer_fini(&line);
}

static void show_plan(struct span_undo *work)
{
    static const char *const ROWS[SPAN_FATE_COUNT][2] = {
        [SPAN_CHANGED] = {"changed", "changed: will get their old value and expiry"},
        [SPAN_DELETED] = {"deleted", "deleted: will be restored"},
        [SPAN_CREATED] = {"created", "created: will be DELETED"},
        [SPAN_EXPIRED] = {"expired", "changed, but their old value would have expired by now: will be DELETED"},
        [SPAN_PRESENT] = {"present", "are already as they were: will be skipped"},
        [SPAN_KEPT] = {"written", "written or deleted after the span: will stay as they are"},
        [SPAN_LOCK] = {"locks", "belong to mailraft lock: will be skipped"},
    };
    struct tool *tool = work->undo->tool;
    struct json_object *plan = add_object(tool->result, "plan"), *details = add_object(tool->result, "details");
    count_fates(work);
    if (work->first.index == 0) {
        tool_warn(tool, "nothing at all was written in this span. Check the times and their zone");
    } else {
        say_end(tool, "since", work->first);
        say_end(tool, "until", work->last);
        tool_say(tool, "Plan for the selected keys that changed in this span:");
    }
    for (enum span_fate fate = 0; fate < SPAN_FATE_COUNT; fate++) {
        const struct fate_count *tally = &work->tallies[fate];
        add_number(plan, ROWS[fate][0], tally->count);
        if (tally->count > 0 || (fate == SPAN_CHANGED && work->first.index != 0))
            tool_say(tool, "%10" PRIu64 " %s", tally->count, ROWS[fate][1]);
        if (tally->count > 0 && fate <= SPAN_EXPIRED)
            say_details(work, tally, add_object(details, ROWS[fate][0]));
    }
    if (work->planned == 0)
        return;
    tool_say(tool, "No other keys will be changed.");
    tool_say(tool, "Warning: counters go backwards, and restored job queues run their jobs again.");
    if (work->tallies[SPAN_DELETED].count > 0)
        undo_warn_of_scripts(work->undo);
    if (work->undo->replaces)
        tool_say(tool, "Warning: --replace OVERWRITES what was written after the span. Run it only once, because a "
                       "repeat also overwrites what is written until then.");
    advise_repetition(work);
}

/* ---- Carrying it out ---- */

/* A gap could hide a write, so it stops all further ones. */
static bool is_overtaken(void *context, const struct rdb_key *key)
{
    const struct span_undo *work = context;
    const struct span_key *known = span_keys_find(&work->keys, key->database, key->name);
    return work->has_failed || span_keys_written_index(&work->keys, known) > work->planned_index;
}

static void note_outcome(void *context, const struct rdb_key *key, bool is_written)
{
    struct span_undo *work = context;
    if (work->has_failed)
        return;
    work->result.restored += is_written;
    work->result.overtaken += !is_written;
    if (!is_written)
        undo_report_key(work->undo, key, "written meanwhile");
    undo_show_progress(work->undo, "Restoring key", work->result.restored + work->result.overtaken, work->planned);
}

static bool commit(struct span_undo *work)
{
    sender_flush(&work->sender);
    pipeline_finish(work->sender.pipeline);
    work->sender.pipeline->has_selected = false;
    work->built_bytes = 0;
    return guarded_commit(&work->writes) && check_replay(work) && !work->sender.pipeline->remote->failed;
}

/* Deletions come first, because they make room on a full node. */
static bool delete_keys(struct span_undo *work)
{
    for (size_t i = 0; i < work->keys.count; i++) {
        const struct span_key *key = work->keys.list[i];
        if (key->fate == SPAN_CREATED || key->fate == SPAN_EXPIRED)
            guarded_add(&work->writes, &(struct rdb_key){key->database, key->name, .expiry_ms = RDB_STAYS},
                        (struct text[]){text_from("DEL"), key->name}, 2);
        if (guarded_are_full(&work->writes) && !commit(work))
            return false;
    }
    return commit(work);
}

static bool begin_key(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    struct span_undo *work = context;
    work->is_sent = span_keys_find(&work->keys, key->database, key->name)->fate <= SPAN_DELETED;
    return !work->is_sent || sender_sink(&work->sender).begin(&work->sender, key, err);
}

static bool send_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    struct span_undo *work = context;
    return !work->is_sent || sender_sink(&work->sender).part(&work->sender, part, err);
}

/* Temporary keys cannot be evicted, so only a few wait at a time. */
static bool end_key(void *context, struct mailraft_error *err)
{
    struct span_undo *work = context;
    struct sender *sender = &work->sender;
    if (!work->is_sent)
        return true;
    if (!sender_sink(sender).end(sender, err))
        return false;
    work->built_bytes += sender->is_large ? sender->key_bytes : 0;
    bool is_due = work->built_bytes > (sender->has_room ? 32 : 1) * SENDER_SMALL_BYTES;
    return (!is_due && !guarded_are_full(&work->writes)) || commit(work);
}

static bool write_keys(struct span_undo *work)
{
    static const struct plan EVERYTHING;
    struct tool *tool = work->undo->tool;
    if (!guarded_find_leader(work->undo)) /* also renews an idle connection */
        return false;
    struct pipeline pipeline = {.remote = &tool->contact->remote};
    struct choice choice = {&EVERYTHING, {work, begin_key, send_part, end_key, NULL}, .now_ms = work->keys.now_ms};
    work->writes = (struct guarded_writes){
        work->undo, &work->observer, is_overtaken, note_outcome, work, .capacity.server = &tool->contact->settings};
    work->sender = (struct sender){&pipeline, .has_room = capacity_is_ample(pipeline.remote), .place = guarded_add,
                                   .context = &work->writes};
    sender_learn_rights(&work->sender);
    bool good = delete_keys(work) && spool_read(&work->keys.spool, "Restoring", &choice, &tool->err) && commit(work);
    pipeline.remote->failed |= !good;
    sender_clean_up(&work->sender, &tool->contact->settings);
    commit(work); /* after a failure, this only deletes temporary keys */
    sender_fini(&work->sender);
    guarded_fini(&work->writes);
    return good || error_prefix(&tool->err, "Not all keys were restored. %s",
                                work->undo->replaces ? "A repeat with --replace also overwrites newer writes"
                                                     : "It is safe to run the command again");
}

static int take_back(struct span_undo *work, struct span_end since, struct span_end until)
{
    struct tool *tool = work->undo->tool;
    if (!make_plan(work, since, until))
        return tool_failed(tool);
    show_plan(work);
    work->result.has_asked = work->planned > 0 && !tool_flag(tool, "yes");
    if ((work->result.has_asked && !tool_confirm(tool)) || (work->planned > 0 && !write_keys(work)))
        return tool_failed(tool);
    work->result.kept = work->tallies[SPAN_KEPT].count + work->result.overtaken;
    undo_report_result(work->undo, work->result);
    return undo_status(work->undo, work->result, "the span", "");
}

int undo_span(struct undo *undo, struct span_end since, struct span_end until)
{
    struct span_undo work = {undo, .observer = {see_gap, see_entry, .context = &work},
                             .keys = {.undo = undo, .now_ms = clock_wall_us() / 1000}};
    undo->is_in_step = true;
    int status = take_back(&work, since, until);
    span_keys_fini(&work.keys);
    return status;
}
