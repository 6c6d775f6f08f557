#include "storage/archivist.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "storage/archive_pins.h"
#include "storage/archive_reader.h"
#include "storage/repack.h"
#include "storage/snapshot.h"

#define LOOK_EVERY_US    1000000   /* for files that were retired or removed */
#define MEASURE_EVERY_US 10000000  /* even if there were none */
#define RETRY_US         60000000  /* after a segment could not be repacked */
#define CHECK_EVERY_US   600000000 /* the oldest snapshot is read as a whole at most this often */

struct archivist {
    char data_dir[DISK_PATH_MAX];
    int64_t age_us;
    struct pile *pile;    /* its own; it only ever gets LETTER_NO_MORE */
    struct pile *answers; /* the server's */
    struct log *log;
    struct thread thread;

    /* Only its own thread uses the rest. */
    size_t retired_count;     /* of files, at the last look */
    int64_t measure_us;       /* when the next measurement is due */
    uint64_t repacked_number; /* the segments up to this one have been tried ... */
    int64_t retry_us;         /* ... and then all are tried again, because one has failed; CLOCK_NEVER: none has */
    raft_index thinned_index; /* the snapshots up to this one were found to be needed, or are gone */
    raft_index whole_index;   /* this snapshot was found to be whole ... */
    raft_index damaged_index; /* ... and all up to this one to be damaged ... */
    int64_t check_us;         /* ... and another one may be checked from then on */
    bool is_cut_short;        /* as it was logged last */
};

static bool is_closed(void *context)
{
    struct archivist *archivist = context;
    int64_t now_us;
    struct letter *letter = pile_try(archivist->pile, LANE_CONTROL, &now_us);
    if (letter != NULL)
        pile_put_back(archivist->pile, LANE_CONTROL, letter);
    return letter != NULL;
}

/* Reads a snapshot to its end. Returns false if it is damaged or gone, or if the archivist was closed meanwhile. */
static bool is_whole(struct archivist *archivist, const struct archive *archive, struct archive_file snapshot)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct snapshot head = {.index = 0};
    struct disk_file *file = archive_open(archive, snapshot, path, &ignored);
    if (file == NULL)
        return false;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    const uint8_t *bytes;
    size_t size;
    bool good = snapshot_reader_open(reader, file, path, "", &head, &ignored), is_last = false;
    while (good && !is_last)
        good = !is_closed(archivist) && snapshot_reader_next(reader, &bytes, &size, &is_last, &ignored);
    if (good)
        disk_evict(reader->file, 0, 0);
    snapshot_fini(&head);
    snapshot_reader_close(reader);
    memory_free(reader);
    return good;
}

/* ---- Repacking segments ---- */

/* The log retires its newest files first. So the place is only noted up to the first segment that is still in use. */
static void repack_segments(struct archivist *archivist, const struct archive *archive)
{
    bool is_in_order = true;
    if (clock_now_us() >= archivist->retry_us) {
        archivist->repacked_number = 0;
        archivist->retry_us = CLOCK_NEVER;
    }
    for (size_t i = 0; i < archive->segments.count && !is_closed(archivist); i++) {
        struct archive_file segment = archive->segments.list[i];
        struct mailraft_error err;
        is_in_order = is_in_order && segment.is_retired;
        if (!segment.is_retired || segment.number <= archivist->repacked_number)
            continue;
        if (!repack_segment(archive, segment, is_closed, archivist, &err) && !is_closed(archivist)) {
            log_warn(archivist->log, "Couldn't repack a file of the history: %s", err.message);
            archivist->retry_us = clock_now_us() + RETRY_US;
        }
        if (is_in_order)
            archivist->repacked_number = segment.number;
    }
}

/* ---- Thinning out snapshots ---- */

/* Both narrow a view of an archive to the segments that hold the entries behind an index, or up to it. */
static struct archive view_behind(struct archive view, raft_index index)
{
    while (archive_is_passed(&view, 0, index))
        view.segments = (struct archive_files){view.segments.list + 1, view.segments.count - 1};
    return view;
}

static struct archive view_up_to(struct archive view, raft_index index)
{
    size_t last = 0;
    while (archive_is_passed(&view, last, index))
        last++;
    view.segments.count = last + 1;
    return view;
}

struct walk {
    struct archivist *archivist;
    struct entry_id goal;
    bool is_reached;
};

static bool walk_on(void *context, struct entry *entry)
{
    struct walk *walk = context;
    walk->is_reached = entry->index == walk->goal.index && entry->term == walk->goal.term;
    return entry->index < walk->goal.index && !is_closed(walk->archivist);
}

/* Returns whether the log has all entries from one snapshot to another, and shows that they are committed. */
static bool leads_to(struct archivist *archivist, const struct archive *log, struct archive_file from,
                     struct archive_file to)
{
    struct walk walk = {archivist, .goal = {to.number, to.term}};
    struct mailraft_error ignored;
    struct archive alone = *log;
    alone.snapshots.count = 0; /* they may go, and so prove nothing here */
    return archive_read(&alone, (struct entry_id){from.number, from.term}, walk_on, &walk, &ignored) && walk.is_reached;
}

/* Returns when a snapshot was begun, or 0 if its head cannot be read. */
static int64_t written_us_of(const struct archive *archive, struct archive_file snapshot)
{
    struct snapshot head;
    struct mailraft_error ignored;
    int64_t written_us = archive_read_head(archive, snapshot, &head, &ignored) ? head.written_us : 0;
    snapshot_fini(&head);
    return written_us;
}

/* Trimming may remove the base at any time once its successor has the archive's age. So only a young one may go. */
static bool is_young(const struct archivist *archivist, int64_t written_us)
{
    return written_us > clock_wall_us() - archivist->age_us / 2;
}

/* Estimates the size of a log after repacking. The first segment does not count, because most of it may be older. */
static uint64_t size_of_log(const struct archivist *archivist, const struct archive *log)
{
    uint64_t bytes = 0;
    for (size_t i = 1; i < log->segments.count; i++) {
        struct archive_file segment = log->segments.list[i];
        bytes += segment.number > archivist->repacked_number ? archive_repacked_size(log, segment)
                                                             : archive_size_of(log, segment);
    }
    return bytes;
}

/* Returns whether the log since the snapshot before is too small to have caused this one. After a dense log it is not,
 * so at most one segment of such a log is read. */
static bool is_early(const struct archivist *archivist, const struct archive *log, struct archive_file snapshot)
{
    struct archive last = view_behind(*log, archivist->thinned_index);
    return size_of_log(archivist, &last) < archive_size_of(log, snapshot) / 4;
}

/* Returns whether an older snapshot and the log behind it can take the place of a snapshot. The reads may take long, so
 * the last checks look whether trimming has come close meanwhile. */
static bool is_redundant(struct archivist *archivist, const struct archive *log, struct archive_file base,
                         struct archive_file snapshot, struct archive_file next)
{
    int64_t written_us = written_us_of(log, snapshot);
    return is_early(archivist, log, snapshot) && size_of_log(archivist, log) < archive_size_of(log, snapshot) &&
           is_young(archivist, written_us) && written_us_of(log, next) - archivist->age_us < written_us_of(log, base) &&
           leads_to(archivist, log, base, snapshot) && is_whole(archivist, log, base) &&
           is_young(archivist, written_us) && archive_size_of(log, base) > 0;
}

/* Judges each retired snapshot once, even if the log before it is in use. With few writes, that can last for days. */
static void thin_snapshots(struct archivist *archivist, const struct archive *archive)
{
    const struct archive_file *list = archive->snapshots.list;
    struct archive rest = *archive;
    if (archive->segments.count == 0)
        return;
    archive_mark_pinned(archive, archivist->age_us);
    for (size_t base = 0, i = 1; i + 1 < archive->snapshots.count && list[i].is_retired; i++) {
        if (list[i].number <= archivist->thinned_index) {
            base = i;
            continue;
        }
        rest = view_behind(rest, list[base].number);
        struct archive log = view_up_to(rest, list[i].number);
        if (is_closed(archivist))
            return;
        if (list[i].is_pinned || !is_redundant(archivist, &log, list[base], list[i], list[i + 1]) ||
            !archive_remove(archive, list[i]))
            base = i;
        archivist->thinned_index = list[i].number;
    }
}

/* ---- Measuring the reach ---- */

static bool note_time(void *context, struct entry *entry)
{
    int64_t offset_us = 0;
    entry_wall_offset(entry, &offset_us);
    *(int64_t *)context = entry->time_us + offset_us;
    return false;
}

/* Returns the time of the log's very first entry, or 0 if that cannot be restored. Reads at most two segments, because
 * a log of an old format never shows that the entry is committed. */
static int64_t first_entry_us(const struct archive *archive)
{
    struct archive view = *archive;
    struct mailraft_error ignored;
    int64_t wall_us = 0;
    if (!archive_has_first_entry(archive))
        return 0;
    view.segments.count = view.segments.count < 2 ? view.segments.count : 2;
    archive_read(&view, (struct entry_id){0}, note_time, &wall_us, &ignored);
    return wall_us;
}

/* Under load, the oldest snapshot changes as often as one is written. Reading each would double the disk's work, so
 * most are taken on trust then. The snapshot in use is left to the scrub. */
static bool is_usable(struct archivist *archivist, const struct archive *archive, struct archive_file snapshot)
{
    if (!snapshot.is_retired || snapshot.number == archivist->whole_index)
        return true;
    if (snapshot.number <= archivist->damaged_index)
        return false;
    if (clock_now_us() < archivist->check_us)
        return true;
    if (!is_whole(archivist, archive, snapshot)) {
        archivist->damaged_index = snapshot.number;
        return false;
    }
    archivist->whole_index = snapshot.number;
    archivist->check_us = clock_now_us() + CHECK_EVERY_US;
    return true;
}

/* Returns the oldest moment that no gap follows, by the wall clock, or 0 if there is none. */
static int64_t oldest_moment_us(struct archivist *archivist, const struct archive *archive)
{
    raft_index gap_end = archive_end_of_gaps(archive);
    int64_t wall_us = gap_end == 0 ? first_entry_us(archive) : 0;
    for (size_t i = 0; wall_us == 0 && i < archive->snapshots.count; i++) {
        struct archive_file snapshot = archive->snapshots.list[i];
        struct snapshot head = {.index = 0};
        struct mailraft_error ignored;
        if (snapshot.number >= gap_end && is_usable(archivist, archive, snapshot) &&
            archive_read_head(archive, snapshot, &head, &ignored))
            wall_us = head.time_us + head.wall_offset_us;
        snapshot_fini(&head);
    }
    return wall_us;
}

static bool measure(struct archivist *archivist, struct history_status *history)
{
    struct archive archive;
    struct mailraft_error ignored;
    bool is_listed = archive_list(&archive, archivist->data_dir, &ignored);
    if (is_listed)
        *history = (struct history_status){.wanted_us = archivist->age_us,
                                           .oldest_us = oldest_moment_us(archivist, &archive),
                                           .bytes = archive_retired_bytes(&archive, &archive.snapshots) +
                                                    archive_retired_bytes(&archive, &archive.segments)};
    archive_fini(&archive);
    return is_listed && !is_closed(archivist);
}

static bool is_short(const struct history_status *history)
{
    return history_reach_us(history, clock_wall_us()) < history->wanted_us;
}

/* Ends the note that files went early, as soon as the archive is long enough again. Another thread may trim files just
 * then, and its note would be lost. So the archive is measured once more afterwards. */
static bool is_cut_short(struct archivist *archivist, struct history_status *history)
{
    if (is_short(history))
        return true;
    archive_note_cut_short(archivist->data_dir, false);
    if (!measure(archivist, history) || !is_short(history))
        return false;
    archive_note_cut_short(archivist->data_dir, true);
    return true;
}

static void log_change(struct archivist *archivist, const struct history_status *history)
{
    int64_t reach_s = history_reach_us(history, clock_wall_us()) / 1000000;
    if (history->is_cut_short && !archivist->is_cut_short)
        log_warn(archivist->log,
                 "The history is shorter than history_ms: it lacks space reach_s=%" PRId64 " wanted_s=%" PRId64
                 " bytes=%" PRIu64,
                 reach_s, history->wanted_us / 1000000, history->bytes);
    if (!history->is_cut_short && archivist->is_cut_short)
        log_info(archivist->log, "The history is as long as history_ms again reach_s=%" PRId64, reach_s);
    archivist->is_cut_short = history->is_cut_short;
}

static void report(struct archivist *archivist)
{
    struct history_status history;
    if (!measure(archivist, &history))
        return;
    bool is_cut = archive_was_cut_short(archivist->data_dir) && is_cut_short(archivist, &history);
    history.is_cut_short = is_cut;
    log_change(archivist, &history);
    struct letter *letter = letter_new(LETTER_HISTORY);
    letter->history = history;
    pile_put(archivist->answers, LANE_INNER, letter);
}

/* ---- The thread ---- */

static size_t count_retired(const struct archive_files *files)
{
    size_t count = 0;
    for (size_t i = 0; i < files->count; i++)
        count += files->list[i].is_retired;
    return count;
}

static void look(struct archivist *archivist)
{
    struct archive archive;
    struct mailraft_error ignored;
    bool is_listed = archive_list(&archive, archivist->data_dir, &ignored);
    size_t count = count_retired(&archive.snapshots) + count_retired(&archive.segments);
    if (count != archivist->retired_count)
        archive_sync(archivist->data_dir);
    if (is_listed && (count != archivist->retired_count || clock_now_us() >= archivist->measure_us)) {
        repack_segments(archivist, &archive);
        thin_snapshots(archivist, &archive);
        report(archivist);
        archivist->retired_count = count;
        archivist->measure_us = clock_now_us() + MEASURE_EVERY_US;
    }
    archive_fini(&archive);
}

/* The first report does not wait for the repacking, because an older program may have left many segments. */
static void archivist_main(void *context)
{
    struct archivist *archivist = context;
    struct letter *last;
    int64_t now_us;
    archive_remove_temporary(archivist->data_dir);
    report(archivist);
    while ((last = pile_take(archivist->pile, LANE_CONTROL, clock_now_us() + LOOK_EVERY_US, &now_us)) == NULL)
        look(archivist);
    letter_free(last);
    pile_put(archivist->answers, LANE_CONTROL, letter_new(LETTER_ARCHIVIST_ENDED));
}

/* ---- Called by others ---- */

static void archivist_free(struct archivist *archivist)
{
    pile_free(archivist->pile);
    memory_free(archivist);
}

struct archivist *archivist_start(const char *data_dir, int64_t age_us, struct pile *answers, struct log *log,
                                  struct mailraft_error *err)
{
    struct archivist *archivist = memory_new(sizeof *archivist);
    snprintf(archivist->data_dir, sizeof archivist->data_dir, "%s", data_dir);
    archivist->age_us = age_us;
    archivist->pile = pile_new();
    archivist->answers = answers;
    archivist->log = log;
    archivist->retry_us = CLOCK_NEVER;
    if (thread_start(&archivist->thread, "archivist", archivist_main, archivist, err))
        return archivist;
    archivist_free(archivist);
    return NULL;
}

void archivist_close(struct archivist *archivist)
{
    pile_put(archivist->pile, LANE_CONTROL, letter_new(LETTER_NO_MORE));
}

void archivist_join(struct archivist *archivist)
{
    thread_join(&archivist->thread);
    archivist_free(archivist);
}

void archivist_abandon(struct archivist *archivist)
{
    thread_abandon(&archivist->thread);
    /* The struct, its pile and its open files are never freed, because the thread may go on and use them. */
}
