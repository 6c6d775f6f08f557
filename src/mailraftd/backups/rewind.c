#include "mailraftd/backups/rewind.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/bytes.h"
#include "base/date.h"
#include "base/line.h"
#include "base/memory.h"
#include "mailraftd/config.h"
#include "config/config_path.h"
#include "mailraftd/backups/draft.h"
#include "mailraftd/backups/memory_share.h"
#include "mailraftd/backups/spill.h"
#include "raft/members/rebuild.h"
#include "resp/number.h"
#include "storage/archive_reader.h"
#include "storage/identity.h"
#include "store/exporter.h"
#include "store/feature.h"
#include "store/news.h"
#include "store/store.h"

#define US_PER_S      1000000
#define PORTION_BYTES (64 * 1024)

struct rewinding {
    struct archive archive;
    struct identity identity;
    struct store *store;
    struct mailraft_machine machine;
    struct rebuild state;
    struct mailraft_error *err;
    bool has_failed; /* an entry could not be applied, or memory has run out */
    struct memory_share memory;
    void *held; /* the snapshot of rewind_hold(); NULL: none */
    bool is_last_show;
    FILE *spill; /* holds the state after rewind_make_room(); NULL: the store does */

    /* For rewind_play(). */
    const struct rewind_observer *observer;
    struct mailraft_buffer news;
    raft_index played_index; /* that of the state, unless a later snapshot has failed to load */

    /* For seeking: the state gets the entries below both bounds. */
    raft_index before_index;
    int64_t before_us;
    bool is_reached; /* the next entry is not below them */
};

/* ---- Times ---- */

static int64_t wall_us_of(const struct snapshot *head)
{
    return head->time_us + head->wall_offset_us;
}

bool rewind_read_time(const char *text, int64_t *wall_us)
{
    struct tm date = {.tm_sec = 0}, zone = {.tm_sec = 0};
    int64_t fraction_us = 0;
    const char *rest = strptime(text, strchr(text, 'T') != NULL ? "%Y-%m-%dT%H:%M:%S" : "%Y-%m-%d %H:%M:%S", &date);
    if (rest != NULL && *rest == '.')
        for (int64_t unit_us = US_PER_S / 10; isdigit((unsigned char)*++rest); unit_us /= 10)
            fraction_us += (*rest - '0') * unit_us;
    rest = rest != NULL ? strptime(rest, "%z", &zone) : NULL;
    int day = date.tm_mday; /* timegm() moves a day that the month lacks */
    *wall_us = ((int64_t)timegm(&date) - zone.tm_gmtoff) * US_PER_S + fraction_us;
    return rest != NULL && *rest == '\0' && date.tm_mday == day;
}

static bool read_moment(const char *text, raft_index *before_index, int64_t *before_us, struct mailraft_error *err)
{
    int64_t index;
    *before_index = UINT64_MAX;
    *before_us = INT64_MAX;
    if (!number_read(text_from(text), &index) || index < 1)
        return rewind_read_time(text, before_us) ||
               error_raise(err, &CONFIG_ERROR,
                           "--before \"%.80s\" is invalid; expected a log index from the --history listing, or a time "
                           "such as 2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00",
                           text);
    *before_index = (raft_index)index;
    return true;
}

/* ---- The state ---- */

static bool refuse_for_memory(struct rewinding *work, struct mailraft_error *err)
{
    work->has_failed = true;
    return error_raise(
        err, &FULL_ERROR,
        "Not enough of the %" PRIu64
        " MiB of memory is free to replay the history. Add as much memory as the dataset used, or copy the data "
        "directory to a larger machine. On that machine, list the flushes with mailraftd --history COPY, save the data "
        "by adding --before INDEX --backup FILE, and restore the keys with mailraft-move --keep --db N FILE URL",
        work->memory.limit.bytes >> 20);
}

static bool check_memory(void *context, struct mailraft_error *err)
{
    struct rewinding *work = context;
    return memory_share_lasts(&work->memory) || refuse_for_memory(work, err);
}

static void end_held(struct rewinding *work)
{
    if (work->held != NULL)
        work->machine.snapshot_end(work->machine.context, work->held);
    work->held = NULL;
}

/* Begins with the empty state, which is the one before the first entry. */
static void begin_state(struct rewinding *work)
{
    end_held(work);
    rebuild_fini(&work->state);
    store_free(work->store);
    malloc_trim(0);
    work->store = store_new(CONFIG_CACHE_BYTES_MAX, FEATURE_HIGHEST);
    store_report_changes(work->store, true);
    store_report_absent(work->store);
    work->machine = store_machine(work->store);
    work->state = (struct rebuild){&work->machine, .head.cluster_uuid = work->identity.cluster_uuid,
                                   .may_go_on = check_memory, .context = work};
}

/* Returns whether the log reaches back to the empty state. One that was lost and has healed begins in a later file. */
static bool has_first_segment(const struct rewinding *work)
{
    const struct archive_files *segments = &work->archive.segments;
    return (segments->count > 0 && segments->list[0].number == 1) || archive_has_first_entry(&work->archive);
}

/* Begins with a snapshot. One that cannot be used is no failure, because another one may do. */
static bool load_state(struct rewinding *work, struct archive_file snapshot)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err;
    struct disk_file *file = archive_open(&work->archive, snapshot, path, &err);
    begin_state(work);
    if (file != NULL && rebuild_load(&work->state, &(struct snapshot_source){.path = path}, file, &err))
        return true;
    if (work->has_failed)
        *work->err = err;
    else if (file != NULL || err.os_errno != ENOENT) /* a busy node trims its history meanwhile */
        line_print(stderr, "%s: warning: %s", program_invocation_short_name, err.message);
    begin_state(work);
    return false;
}

static bool replay(struct rewinding *work, bool (*each)(void *context, struct entry *entry))
{
    struct entry_id base = {work->state.head.index, work->state.head.term};
    if (archive_read(&work->archive, base, each, work, work->err))
        return !work->has_failed;
    work->err->class = &DAMAGED_ERROR;
    return false;
}

/* ---- Opening ---- */

static bool refuse_folder(struct mailraft_error *err)
{
    err->class = &DAMAGED_ERROR;
    return error_prefix(err, "Reading the history needs a node's data directory, and permission to read it");
}

bool rewind_refresh(struct rewinding *work, struct entry_id committed)
{
    const char *data_dir = work->archive.data_dir;
    archive_fini(&work->archive);
    bool good = archive_list(&work->archive, data_dir, work->err) || refuse_folder(work->err);
    work->archive.committed = committed;
    return good;
}

static bool open_folder(struct rewinding *work, const char *data_dir)
{
    char path[DISK_PATH_MAX];
    if (strlen(data_dir) > CONFIG_PATH_MAX)
        return error_raise(work->err, &CONFIG_ERROR, "the path of the data directory is too long");
    snprintf(path, sizeof path, "%s/identity", data_dir);
    return (identity_read(path, &work->identity, work->err) && archive_list(&work->archive, data_dir, work->err)) ||
           refuse_folder(work->err);
}

struct rewinding *rewind_open(const char *data_dir, struct mailraft_error *err)
{
    struct rewinding *work = memory_new(sizeof *work);
    work->err = err;
    if (!open_folder(work, data_dir)) {
        rewind_close(work);
        return NULL;
    }
    memory_share_init(&work->memory, data_dir);
    begin_state(work);
    return work;
}

struct rewinding *rewind_new(struct mailraft_error *err)
{
    struct rewinding *work = memory_new(sizeof *work);
    work->err = err;
    memory_share_init(&work->memory, NULL);
    begin_state(work);
    return work;
}

struct rebuild *rewind_state(struct rewinding *work)
{
    return &work->state;
}

void rewind_free(struct rewinding *work)
{
    store_free(work->store);
    work->store = NULL;
    rewind_close(work);
    malloc_trim(0);
}

void rewind_close(struct rewinding *work)
{
    if (work == NULL)
        return;
    end_held(work);
    rebuild_fini(&work->state);
    store_abandon(work->store);
    if (work->spill != NULL)
        fclose(work->spill);
    archive_fini(&work->archive);
    buffer_fini(&work->news);
    memory_free(work);
}

const struct cluster_uuid *rewind_cluster(const struct rewinding *work)
{
    return &work->identity.cluster_uuid;
}

raft_index rewind_index(const struct rewinding *work)
{
    return work->state.head.index;
}

/* ---- Playing ---- */

static struct rewind_moment present_moment(const struct rewinding *work)
{
    return (struct rewind_moment){work->state.head.index, wall_us_of(&work->state.head), false};
}

static bool is_played(const struct rewinding *work)
{
    return work->observer->last_index != 0 && work->played_index >= work->observer->last_index;
}

static bool play_entry(void *context, struct entry *entry)
{
    struct rewinding *work = context;
    const struct rewind_observer *observer = work->observer;
    bool had_functions = store_has_functions(work->store);
    buffer_clear(&work->news);
    store_show_restores(work->store, observer->restores);
    work->has_failed = !rebuild_apply(&work->state, entry, &work->news, work->err);
    work->played_index = entry->index;
    struct rewind_moment moment = present_moment(work);
    moment.ends_functions = had_functions && !store_has_functions(work->store);
    if (entry->index == 1)
        observer->begin(observer->context, moment);
    observer->see(observer->context, moment, (struct text){work->news.bytes, work->news.size});
    return !work->has_failed && !is_played(work);
}

bool rewind_play(struct rewinding *work, const struct rewind_observer *observer)
{
    const struct archive_files *snapshots = &work->archive.snapshots;
    work->observer = observer;
    bool has_base = work->played_index == 0 ? has_first_segment(work) : work->played_index == rewind_index(work);
    if (has_base && !is_played(work) && !replay(work, play_entry))
        return false;
    for (size_t i = 0; i < snapshots->count && !work->has_failed && !is_played(work); i++) {
        if (snapshots->list[i].number <= work->played_index || !load_state(work, snapshots->list[i]))
            continue;
        work->played_index = rewind_index(work);
        observer->begin(observer->context, present_moment(work));
        if (!replay(work, play_entry))
            return false;
    }
    return !work->has_failed;
}

/* ---- Showing ---- */

void rewind_hold(struct rewinding *work)
{
    work->held = work->machine.snapshot_begin(work->machine.context);
}

bool rewind_show_key(struct rewinding *work, uint64_t database, struct text name, struct rdb_sink sink)
{
    return store_show_key(work->store, database, name, &sink, work->err);
}

/* Passes the state to an exporter, or else to a file. */
static bool pass_state(struct rewinding *work, struct exporter *exporter, FILE *file)
{
    const struct mailraft_machine *machine = &work->machine;
    struct mailraft_buffer portion = {.bytes = NULL};
    struct sync_steps steps = {.unsynced_bytes = 0};
    if (work->held == NULL)
        rewind_hold(work);
    bool good = true;
    for (bool more = true; good && more; buffer_clear(&portion)) {
        good = check_memory(work, work->err) &&
               (work->spill != NULL
                    ? spill_read(work->spill, work->is_last_show, &portion, &more, work->err)
                    : machine->snapshot_write(machine->context, work->held, PORTION_BYTES, &portion, &more, work->err));
        if (good && (portion.size > 0 || !more))
            good = exporter != NULL ? exporter_read(exporter, portion.bytes, portion.size, !more, work->err)
                                    : spill_write(file, &steps, &portion, more, work->err);
    }
    end_held(work);
    buffer_fini(&portion);
    return good;
}

bool rewind_show(struct rewinding *work, struct rdb_sink sink)
{
    struct exporter *exporter = exporter_new(sink);
    bool good = pass_state(work, exporter, NULL);
    exporter_free(exporter);
    return good;
}

void rewind_expect_last_show(struct rewinding *work)
{
    work->is_last_show = true;
}

uint64_t rewind_bytes(const struct rewinding *work)
{
    return work->machine.memory_bytes(work->machine.context);
}

bool rewind_make_room(struct rewinding *work, uint64_t bytes)
{
    if (memory_share_left(&work->memory) >= rewind_bytes(work) + MAX(bytes, rewind_bytes(work)))
        return true;
    FILE *file = spill_create(work->archive.data_dir, rewind_bytes(work), work->err);
    bool good = file != NULL && pass_state(work, NULL, file);
    work->spill = file;
    begin_state(work);
    return good && (memory_share_left(&work->memory) >= bytes || refuse_for_memory(work, work->err));
}

/* ---- Seeking ---- */

static bool is_wanted(const struct rewinding *work, raft_index index, int64_t wall_us)
{
    return index < work->before_index && wall_us < work->before_us;
}

static bool is_before_moment(const struct rewinding *work, struct archive_file snapshot)
{
    struct snapshot head;
    struct mailraft_error ignored;
    bool is_read = archive_read_head(&work->archive, snapshot, &head, &ignored);
    snapshot_fini(&head);
    return is_read && is_wanted(work, head.index, wall_us_of(&head));
}

/* Begins with the newest state that lies before the moment. Returns false if there is none. */
static bool load_base(struct rewinding *work)
{
    const struct archive_files *snapshots = &work->archive.snapshots;
    for (size_t i = snapshots->count; i > 0 && !work->has_failed; i--)
        if (is_before_moment(work, snapshots->list[i - 1]) && load_state(work, snapshots->list[i - 1]))
            return true;
    begin_state(work);
    return !work->has_failed && has_first_segment(work);
}

static bool apply_wanted(void *context, struct entry *entry)
{
    struct rewinding *work = context;
    int64_t offset_us = work->state.head.wall_offset_us;
    entry_wall_offset(entry, &offset_us);
    work->is_reached = !is_wanted(work, entry->index, entry->time_us + offset_us);
    work->has_failed = !work->is_reached && !rebuild_apply(&work->state, entry, NULL, work->err);
    return !work->is_reached && !work->has_failed;
}

/* Returns whether the state is that of the moment. A time may lie behind the last entry, but not in a gap. */
static bool has_moment(const struct rewinding *work)
{
    const struct archive_files *snapshots = &work->archive.snapshots;
    raft_index index = work->state.head.index;
    bool is_newest = snapshots->count == 0 || snapshots->list[snapshots->count - 1].number <= index;
    return index > 0 &&
           (work->is_reached || index + 1 == work->before_index || (work->before_us != INT64_MAX && is_newest));
}

/* Fails if the state ends at a gap, and names that. */
static bool check_gap(const struct rewinding *work)
{
    const struct archive_files *snapshots = &work->archive.snapshots;
    const struct snapshot *last = &work->state.head;
    for (size_t i = 0; i < snapshots->count && last->index > 0; i++) {
        char from[DATE_TEXT_MAX], to[DATE_TEXT_MAX];
        struct snapshot next;
        bool is_read = archive_read_head(&work->archive, snapshots->list[i], &next, &(struct mailraft_error){0});
        snapshot_fini(&next);
        if (is_read && !is_wanted(work, next.index, wall_us_of(&next)))
            return error_raise(work->err, &SERVER_ERROR,
                               "The history in %s " REWIND_GAP ", from %s index=%" PRIu64 " to %s index=%" PRIu64
                               ". Try another node",
                               work->archive.data_dir, date_format(wall_us_of(last), DATE_MICROSECONDS, from),
                               last->index, date_format(wall_us_of(&next), DATE_MICROSECONDS, to), next.index);
    }
    return true;
}

static bool reach_moment(struct rewinding *work)
{
    work->is_reached = false;
    if ((load_base(work) && !replay(work, apply_wanted)) || work->has_failed)
        return false;
    work->played_index = rewind_index(work);
    if (has_moment(work))
        return true;
    return check_gap(work) && error_raise(work->err, &SERVER_ERROR,
                                          "The history in %s does not cover that point in time. Run the command "
                                          "without --before and --backup to see what it covers, or try another node",
                                          work->archive.data_dir);
}

bool rewind_seek(struct rewinding *work, raft_index index)
{
    work->before_index = index;
    work->before_us = INT64_MAX;
    return reach_moment(work);
}

bool rewind_seek_time(struct rewinding *work, int64_t wall_us)
{
    work->before_index = UINT64_MAX;
    work->before_us = wall_us;
    return reach_moment(work);
}

/* ---- The list of --history ---- */

struct history_list {
    const char *key;
    struct rewind_moment last; /* zeros: nothing is listed yet */
};

/* Begins a line about the last entry. */
static void print_entry(const struct history_list *list, const char *event)
{
    char time[DATE_TEXT_MAX];
    printf("%s index=%" PRIu64 " %s", date_format(list->last.wall_us, DATE_MICROSECONDS, time), list->last.index,
           event);
}

static void print_beginning(void *context, struct rewind_moment moment)
{
    struct history_list *list = context;
    if (list->last.index > 0)
        print_entry(list, "ends\n");
    list->last = moment;
    print_entry(list, "begins\n");
}

/* An entry may change a key many times. Only the last change in each database is listed. */
static void print_changes(void *context, struct rewind_moment moment, struct text news)
{
    struct history_list *list = context;
    const char *events[DATABASE_COUNT] = {NULL};
    list->last = moment;
    for (struct report report; news_take(&news, &report);) {
        if (report.kind == REPORT_FLUSHED) {
            print_entry(list, "flushed");
            printf(" db=%d keys=%" PRIu64 "\n", report.body.bytes[0], bytes_get_u64(report.subject.bytes));
            events[report.body.bytes[0]] = NULL;
        } else if (report.kind == REPORT_CHANGED && list->key != NULL &&
                   text_equals(report.subject, text_from(list->key))) {
            enum key_event event = report.body.bytes[1];
            events[report.body.bytes[0]] = event == KEY_REMOVED   ? "deleted"
                                           : event == KEY_EXPIRED ? "expired"
                                           : event == KEY_EVICTED ? "evicted"
                                                                  : "wrote";
        }
    }
    for (int database = 0; database < DATABASE_COUNT; database++)
        if (events[database] != NULL) {
            print_entry(list, events[database]);
            printf(" db=%d\n", database);
        }
}

bool rewind_list(const struct rewind_settings *settings, struct mailraft_error *err)
{
    struct history_list list = {.key = settings->key};
    struct rewinding *work = rewind_open(settings->data_dir, err);
    bool good =
        work != NULL && rewind_play(work, &(struct rewind_observer){print_beginning, print_changes, .context = &list});
    rewind_close(work);
    if (good && list.last.index == 0)
        return error_raise(
            err, &SERVER_ERROR,
            "%s has no usable history, because no log entry is known to be committed. History needs feature level 5",
            settings->data_dir);
    if (good)
        print_entry(&list, "ends\n");
    return good;
}

/* ---- The backup of --history ---- */

/* The node may have been idle since its last entry. But it may also have been down or cut off, or have a damaged
 * log. */
static void warn_if_history_ends_early(const struct rewinding *work)
{
    char time[DATE_TEXT_MAX];
    if (work->before_us != INT64_MAX && !work->is_reached)
        fprintf(stderr,
                "mailraftd: warning: this node's history ends at %s, before the requested time. Any writes after that "
                "are missing from the backup\n",
                date_format(wall_us_of(&work->state.head), DATE_MICROSECONDS, time));
}

static bool write_backup(struct rewinding *work, const char *path)
{
    char time[DATE_TEXT_MAX];
    struct snapshot *head = &work->state.head;
    struct draft draft;
    if (!draft_open(&draft, path, 0600, work->err))
        return false;
    bool good = (!draft.is_stream || error_raise(work->err, &CONFIG_ERROR, "with --history, --backup needs a file")) &&
                reach_moment(work);
    head->written_us = wall_us_of(head);
    good = good && rebuild_write(&work->state, draft.temporary, work->err) && draft_publish(&draft, work->err);
    draft_close(&draft);
    if (!good)
        return false;
    warn_if_history_ends_early(work);
    printf("%s: good backup index=%" PRIu64 " time=%s\n", path, head->index,
           date_format(wall_us_of(head), DATE_MICROSECONDS, time));
    return true;
}

/* Reads the value of --committed. Without one, the id is zeros. */
static bool read_entry_id(const char *text, struct entry_id *id, struct mailraft_error *err)
{
    struct text rest = text_from(text != NULL ? text : "");
    int64_t index = 0, term = 0;
    bool is_read = number_read(text_take_until(&rest, ':'), &index) && number_read(rest, &term);
    *id = (struct entry_id){(raft_index)index, (raft_term)term};
    return text == NULL || (is_read && index > 0 && term > 0) ||
           error_raise(err, &CONFIG_ERROR,
                       "--committed \"%.80s\" is invalid; expected the index and entry_term from the crash report, "
                       "such as 4711:3",
                       text);
}

/* Checks that the log has the entry of --committed, and finds the log's last index. Applies nothing. */
static bool find_committed(struct rewinding *work, raft_index *last_index)
{
    const struct archive *archive = &work->archive;
    struct entry_id base = {0}, wanted = archive->committed;
    if (archive->snapshots.count > 0) {
        struct archive_file newest = archive->snapshots.list[archive->snapshots.count - 1];
        base = (struct entry_id){newest.number, newest.term};
    }
    if (base.index >= wanted.index)
        return error_raise(
            work->err, &SERVER_ERROR,
            "The snapshot in %s includes entry %" PRIu64
            ", so a node has already applied that entry. A backup from before it could be missing acknowledged writes",
            archive->data_dir, wanted.index);
    return archive_find_committed(archive, base, last_index, work->err) &&
           (*last_index != 0 ||
            error_raise(work->err, &SERVER_ERROR,
                        "The log in %s does not contain entry %" PRIu64 " of term %" PRIu64
                        ". Use the data directory of another node, preferably one whose crash report names that entry",
                        archive->data_dir, wanted.index, wanted.term));
}

bool rewind_write(const struct rewind_settings *settings, const char *path, struct mailraft_error *err)
{
    raft_index before_index, last_index = 0;
    int64_t before_us;
    struct entry_id committed;
    if (!read_moment(settings->before, &before_index, &before_us, err) ||
        !read_entry_id(settings->committed, &committed, err))
        return false;
    struct rewinding *work = rewind_open(settings->data_dir, err);
    if (work == NULL)
        return false;
    work->before_index = before_index;
    work->before_us = before_us;
    work->archive.committed = committed;
    bool good = (committed.index == 0 || find_committed(work, &last_index)) && write_backup(work, path);
    if (good && last_index > rewind_index(work))
        printf("The backup omits entry %" PRIu64 ", and the %" PRIu64 " entries that follow it in this log.\n",
               rewind_index(work) + 1, last_index - rewind_index(work) - 1);
    rewind_close(work);
    return good;
}
