#include "mailraftd/rewind.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "mailraftd/config.h"
#include "config/config_path.h"
#include "mailraftd/draft.h"
#include "raft/members/rebuild.h"
#include "resp/number.h"
#include "storage/archive_reader.h"
#include "storage/identity.h"
#include "store/feature.h"
#include "store/news.h"
#include "store/store.h"

#define US_PER_S      1000000
#define TIME_TEXT_MAX 40

struct rewinding {
    struct archive archive;
    struct identity identity;
    struct store *store;
    struct mailraft_machine machine;
    struct rebuild state;
    struct mailraft_error *err;
    bool has_failed; /* an entry could not be applied */

    /* For a list. */
    const char *key;
    struct mailraft_buffer news;

    /* For a backup: it gets the entries below both bounds. */
    raft_index before_index;
    int64_t before_us;
    bool is_reached; /* the next entry is not below them */
};

/* ---- Times ---- */

static int64_t wall_us_of(const struct snapshot *head)
{
    return head->time_us + head->wall_offset_us;
}

static const char *format_time(int64_t wall_us, char text[TIME_TEXT_MAX])
{
    time_t seconds = (time_t)(wall_us / US_PER_S);
    struct tm date;
    size_t length = strftime(text, TIME_TEXT_MAX, "%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &date));
    snprintf(text + length, TIME_TEXT_MAX - length, ".%06dZ", (int)(wall_us % US_PER_S));
    return text;
}

/* Reads a time of RFC 3339. The zone is needed, because a guess could be wrong by hours. */
static bool read_time(const char *text, int64_t *wall_us)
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

static bool read_moment(struct rewinding *work, const char *text)
{
    int64_t index;
    work->before_index = UINT64_MAX;
    work->before_us = INT64_MAX;
    if (!number_read(text_from(text), &index) || index < 1)
        return read_time(text, &work->before_us) ||
               error_raise(work->err, &CONFIG_ERROR,
                           "--before \"%.80s\" is not right; write an index from the list, or a time such as "
                           "2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00",
                           text);
    work->before_index = (raft_index)index;
    return true;
}

/* ---- The state ---- */

/* If the machine runs out of memory, the kernel should end this process, and not the node beside it. */
static void offer_to_die_first(void)
{
    FILE *file = fopen("/proc/self/oom_score_adj", "we");
    if (file == NULL)
        return;
    fputs("1000", file);
    fclose(file);
}

static bool open_folder(struct rewinding *work, const char *data_dir)
{
    char path[DISK_PATH_MAX];
    if (strlen(data_dir) > CONFIG_PATH_MAX)
        return error_raise(work->err, &CONFIG_ERROR, "the path of the data_dir is too long");
    snprintf(path, sizeof path, "%s/identity", data_dir);
    if (!identity_read(path, &work->identity, work->err) || !archive_list(&work->archive, data_dir, work->err)) {
        work->err->class = &DAMAGED_ERROR;
        return error_prefix(work->err, "--history needs the data_dir of a node, and the right to read it");
    }
    offer_to_die_first();
    return true;
}

static void forget_state(struct rewinding *work)
{
    rebuild_fini(&work->state);
    store_free(work->store);
    work->store = NULL;
}

/* Begins with the empty state, which is the one before the first entry. */
static void begin_state(struct rewinding *work)
{
    forget_state(work);
    work->store = store_new(CONFIG_CACHE_BYTES_MAX, FEATURE_HIGHEST);
    store_report_changes(work->store, true);
    work->machine = store_machine(work->store);
    work->state = (struct rebuild){&work->machine, .head.cluster_uuid = work->identity.cluster_uuid};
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
    fprintf(stderr, "mailraftd: warning: %s\n", err.message);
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

static bool end_work(struct rewinding *work, bool good)
{
    forget_state(work);
    archive_fini(&work->archive);
    buffer_fini(&work->news);
    return good;
}

/* ---- The list ---- */

/* Begins a line about the entry that was applied last. */
static void print_entry(const struct rewinding *work, const char *event)
{
    char time[TIME_TEXT_MAX];
    printf("%s index=%" PRIu64 " %s", format_time(wall_us_of(&work->state.head), time), work->state.head.index, event);
}

static void print_border(const struct rewinding *work, const char *event)
{
    print_entry(work, event);
    putchar('\n');
}

/* An entry may change a key many times. Only the last change in each database is listed. */
static void print_changes(const struct rewinding *work)
{
    const char *events[DATABASE_COUNT] = {NULL};
    struct report report;
    for (struct text row = {work->news.bytes, work->news.size}; news_take(&row, &report);) {
        if (report.kind == REPORT_FLUSHED) {
            print_entry(work, "flushed");
            printf(" db=%d keys=%" PRIu64 "\n", report.body.bytes[0], bytes_get_u64(report.subject.bytes));
            events[report.body.bytes[0]] = NULL;
        } else if (report.kind == REPORT_CHANGED && work->key != NULL &&
                   text_equals(report.subject, text_from(work->key))) {
            enum key_event event = report.body.bytes[1];
            events[report.body.bytes[0]] = event == KEY_REMOVED   ? "deleted"
                                           : event == KEY_EXPIRED ? "expired"
                                                                  : "wrote";
        }
    }
    for (int database = 0; database < DATABASE_COUNT; database++)
        if (events[database] != NULL) {
            print_entry(work, events[database]);
            printf(" db=%d\n", database);
        }
}

static bool list_entry(void *context, struct entry *entry)
{
    struct rewinding *work = context;
    buffer_clear(&work->news);
    work->has_failed = !rebuild_apply(&work->state, entry, &work->news, work->err);
    if (entry->index == 1)
        print_border(work, "begins");
    print_changes(work);
    return !work->has_failed;
}

/* Lists the entries behind the present state, as far as they have no gap. *listed: gets the index of the last one. */
static bool list_span(struct rewinding *work, raft_index *listed)
{
    if (work->state.head.index > 0)
        print_border(work, "begins");
    if (!replay(work, list_entry))
        return false;
    *listed = work->state.head.index;
    if (*listed > 0)
        print_border(work, "ends");
    return true;
}

static bool list_spans(struct rewinding *work)
{
    const struct archive_files *snapshots = &work->archive.snapshots;
    raft_index listed = 0;
    begin_state(work);
    if (has_first_segment(work) && !list_span(work, &listed))
        return false;
    for (size_t i = 0; i < snapshots->count; i++)
        if (snapshots->list[i].number > listed && load_state(work, snapshots->list[i]) && !list_span(work, &listed))
            return false;
    return listed > 0 || error_raise(work->err, &SERVER_ERROR,
                                     "%s has no history: no entry is known to be committed. That needs feature level 5",
                                     work->archive.data_dir);
}

bool rewind_list(const struct rewind_settings *settings, struct mailraft_error *err)
{
    struct rewinding work = {.err = err, .key = settings->key};
    return end_work(&work, open_folder(&work, settings->data_dir) && list_spans(&work));
}

/* ---- The backup ---- */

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
    for (size_t i = snapshots->count; i > 0; i--)
        if (is_before_moment(work, snapshots->list[i - 1]) && load_state(work, snapshots->list[i - 1]))
            return true;
    begin_state(work);
    return has_first_segment(work);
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

static bool reach_moment(struct rewinding *work)
{
    if (load_base(work) && !replay(work, apply_wanted))
        return false;
    return has_moment(work) ||
           error_raise(work->err, &SERVER_ERROR,
                       "The history in %s does not hold that moment. Without --before and --backup, the command lists "
                       "where it begins and ends. Another node may have more",
                       work->archive.data_dir);
}

/* The node may have been idle since its last entry. But it may also have been down or cut off, or have a damaged
 * log. */
static void warn_if_history_ends_early(const struct rewinding *work)
{
    char time[TIME_TEXT_MAX];
    if (work->before_us != INT64_MAX && !work->is_reached)
        fprintf(stderr,
                "mailraftd: warning: this node's history ends at %s, before that time. If the cluster has written "
                "since, the backup lacks those writes\n",
                format_time(wall_us_of(&work->state.head), time));
}

static bool write_backup(struct rewinding *work, const char *path)
{
    char time[TIME_TEXT_MAX];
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
    printf("%s: good backup index=%" PRIu64 " time=%s\n", path, head->index, format_time(wall_us_of(head), time));
    return true;
}

bool rewind_write(const struct rewind_settings *settings, const char *path, struct mailraft_error *err)
{
    struct rewinding work = {.err = err};
    return end_work(&work, read_moment(&work, settings->before) && open_folder(&work, settings->data_dir) &&
                               write_backup(&work, path));
}
