#include "storage/archive.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "storage/archive_pins.h"
#include "storage/snapshot.h"

#define SAMPLES               128 /* about this many blocks of a segment are read to estimate its padding */
#define DISCOUNTED_MAX        8   /* segments; so the limits still hold roughly if repacking fails */
#define DISCOUNTED_PINNED_MAX 32
#define THINNING_US           60000000 /* the archivist has judged a retired snapshot after this time */

/* Returns the folder that has log/ and snapshot/ in it. */
static const char *root_of(const char *data_dir, bool is_retired, char root[DISK_PATH_MAX])
{
    snprintf(root, DISK_PATH_MAX, "%s%s", data_dir, is_retired ? "/" ARCHIVE_NAME : "");
    return root;
}

static const char *path_of(const char *data_dir, struct archive_file file, char path[DISK_PATH_MAX])
{
    char root[DISK_PATH_MAX];
    root_of(data_dir, file.is_retired, root);
    return file.term == 0 ? segment_path(root, file.number, path) : snapshot_path(root, file.number, file.term, path);
}

bool archive_prepare(const char *data_dir, struct archive_limits limits)
{
    char root[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    bool exists;
    root_of(data_dir, true, root);
    if (limits.age_us > 0 && disk_make_folder(segment_folder(root, path), &ignored))
        disk_make_folder(snapshot_folder(root, path), &ignored);
    return disk_exists(root, &exists, &ignored) && exists;
}

/* The old name is always removed. After a power cut, a file may have both names, and then a rename does nothing. */
bool archive_retire(const char *data_dir, const char *path, struct mailraft_error *err)
{
    char retired[DISK_PATH_MAX];
    snprintf(retired, sizeof retired, "%s/" ARCHIVE_NAME "%s", data_dir, path + strlen(data_dir));
    bool is_moved = disk_rename(path, retired, err);
    return disk_unlink(path, err) || (is_moved && err->os_errno == ENOENT);
}

void archive_sync(const char *data_dir)
{
    char root[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    disk_sync_folder(root_of(data_dir, true, root), &ignored);
    disk_sync_folder(segment_folder(root, path), &ignored);
    disk_sync_folder(snapshot_folder(root, path), &ignored);
}

/* ---- Finding files ---- */

static void add_file(struct archive_files *files, struct archive_file file)
{
    files->list = memory_resize(files->list, (files->count + 1) * sizeof file);
    files->list[files->count++] = file;
}

static bool list_folder(struct archive *archive, const char *path, bool is_retired, struct mailraft_error *err)
{
    struct disk_names names;
    if (!disk_list(path, &names, err))
        return is_retired && err->os_errno == ENOENT;
    for (size_t i = 0; i < names.count; i++) {
        struct archive_file file = {.is_retired = is_retired};
        if (segment_number(names.names[i], &file.number))
            add_file(&archive->segments, file);
        else if (snapshot_name_read(names.names[i], &file.number, &file.term))
            add_file(&archive->snapshots, file);
    }
    disk_names_free(&names);
    return true;
}

static int compare_files(const void *one, const void *other)
{
    const struct archive_file *first = one, *second = other;
    if (first->number != second->number)
        return first->number < second->number ? -1 : 1;
    return second->is_retired - first->is_retired;
}

static void sort_files(struct archive_files *files)
{
    if (files->count > 0)
        qsort(files->list, files->count, sizeof *files->list, compare_files);
}

/* The files in use come first. So a file that is retired meanwhile may be listed twice, but is never missed. */
bool archive_list(struct archive *archive, const char *data_dir, struct mailraft_error *err)
{
    char root[DISK_PATH_MAX], path[DISK_PATH_MAX];
    *archive = (struct archive){.data_dir = data_dir};
    for (int is_retired = 0; is_retired <= 1; is_retired++) {
        root_of(data_dir, is_retired, root);
        if (!list_folder(archive, snapshot_folder(root, path), is_retired, err) ||
            !list_folder(archive, segment_folder(root, path), is_retired, err))
            return false;
    }
    sort_files(&archive->snapshots);
    sort_files(&archive->segments);
    return true;
}

void archive_fini(struct archive *archive)
{
    memory_free(archive->snapshots.list);
    memory_free(archive->segments.list);
}

struct disk_file *archive_open(const struct archive *archive, struct archive_file file, char path[DISK_PATH_MAX],
                               struct mailraft_error *err)
{
    struct disk_file *opened = disk_open(path_of(archive->data_dir, file, path), DISK_READ, err);
    if (opened != NULL || file.is_retired || err->os_errno != ENOENT)
        return opened;
    file.is_retired = true;
    return disk_open(path_of(archive->data_dir, file, path), DISK_READ, err);
}

bool archive_read_head(const struct archive *archive, struct archive_file file, struct snapshot *head,
                       struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct disk_file *opened = archive_open(archive, file, path, err);
    *head = (struct snapshot){.index = 0};
    if (opened == NULL)
        return false;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    bool good = snapshot_reader_open(reader, opened, path, "", head, err);
    snapshot_reader_close(reader);
    memory_free(reader);
    return good;
}

struct frame_head archive_first_head(const struct archive *archive, size_t position)
{
    char path[DISK_PATH_MAX];
    uint8_t bytes[ALIGNED_HEAD_BYTES] = {0};
    struct mailraft_error ignored;
    struct frame_head head;
    size_t got;
    if (position >= archive->segments.count)
        return (struct frame_head){0};
    struct disk_file *file = archive_open(archive, archive->segments.list[position], path, &ignored);
    bool is_read = file != NULL && disk_read(file, SEGMENT_DATA_OFFSET, bytes, sizeof bytes, &got, &ignored);
    disk_close(file);
    return is_read && frame_head_decode(bytes, &head) ? head : (struct frame_head){0};
}

bool archive_is_passed(const struct archive *archive, size_t position, raft_index index)
{
    raft_index next = archive_first_head(archive, position + 1).first;
    return next > 0 && next <= index + 1;
}

bool archive_lacks_predecessor(const struct archive *archive, size_t position)
{
    const struct archive_file *list = archive->segments.list;
    return position > 0 && list[position].number > list[position - 1].number + 1;
}

bool archive_has_first_entry(const struct archive *archive)
{
    return archive_first_head(archive, 0).first == 1;
}

bool archive_remove(const struct archive *archive, struct archive_file file)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err;
    return disk_unlink(path_of(archive->data_dir, file, path), &err) || err.os_errno == ENOENT;
}

/* ---- Sizes ---- */

uint64_t archive_size_of(const struct archive *archive, struct archive_file file)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    uint64_t size;
    struct disk_file *opened = archive_open(archive, file, path, &ignored);
    bool is_known = opened != NULL && disk_size(opened, &size, &ignored);
    disk_close(opened);
    return is_known ? size : 0;
}

/* Trimming needs the size of each file, because another thread may remove it first. */
uint64_t archive_retired_bytes(const struct archive *archive, const struct archive_files *files)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < files->count; i++) {
        files->list[i].bytes = files->list[i].is_retired ? archive_size_of(archive, files->list[i]) : 0;
        bytes += files->list[i].bytes;
    }
    return bytes;
}

/* Each frame begins in exactly one block, and its head tells its padding. Zeros only count at the end of the file,
 * because values may consist of zeros, too. */
uint64_t archive_padding(struct disk_file *segment)
{
    struct mailraft_error ignored;
    uint64_t size, padding = 0, unused = 0;
    if (!disk_size(segment, &size, &ignored))
        return 0;
    uint64_t stride = size / DISK_PAGE / SAMPLES | 1; /* in blocks; odd, so that it does not meet only witnesses */
    for (uint64_t offset = SEGMENT_DATA_OFFSET; offset < size; offset += stride * DISK_PAGE) {
        uint8_t bytes[ALIGNED_HEAD_BYTES] = {0};
        struct frame_head head;
        size_t got;
        if (!disk_read(segment, offset, bytes, sizeof bytes, &got, &ignored))
            return 0;
        if (frame_head_decode(bytes, &head))
            padding += frame_size(&head) - frame_head_bytes(&head) - head.length;
        unused = bytes_are_zero(bytes, sizeof bytes) ? unused + DISK_PAGE : 0;
    }
    uint64_t estimate = (padding + unused) * stride;
    return estimate < size / 2 ? 0 : estimate < size ? estimate : size;
}

uint64_t archive_repacked_size(const struct archive *archive, struct archive_file segment)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct disk_file *file = archive_open(archive, segment, path, &ignored);
    uint64_t size = 0, bytes = file != NULL && disk_size(file, &size, &ignored) ? size - archive_padding(file) : 0;
    disk_close(file);
    return bytes;
}

/* ---- The other files ---- */

const char *archive_temporary_path(const char *data_dir, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" ARCHIVE_NAME "/log/repacking.tmp", data_dir);
    return path;
}

void archive_remove_temporary(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    disk_unlink(archive_temporary_path(data_dir, path), &ignored);
}

static const char *cut_short_path(const char *data_dir, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" ARCHIVE_NAME "/cut-short", data_dir);
    return path;
}

bool archive_was_cut_short(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    bool exists;
    return disk_exists(cut_short_path(data_dir, path), &exists, &ignored) && exists;
}

void archive_note_cut_short(const char *data_dir, bool is_cut_short)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    if (is_cut_short == archive_was_cut_short(data_dir))
        return;
    if (is_cut_short)
        disk_close(disk_open(cut_short_path(data_dir, path), DISK_CREATE, &ignored));
    else
        disk_unlink(cut_short_path(data_dir, path), &ignored);
    disk_sync_folder(root_of(data_dir, true, path), &ignored);
}

static const char *gap_path(const char *data_dir, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" ARCHIVE_NAME "/gap", data_dir);
    return path;
}

void archive_note_gap(const char *data_dir, raft_index index)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    uint8_t bytes[sizeof index];
    bytes_put_u64(bytes, index);
    disk_unlink(gap_path(data_dir, path), &ignored);
    struct disk_file *file = index > 0 ? disk_open(path, DISK_CREATE, &ignored) : NULL;
    if (file != NULL && disk_write(file, 0, bytes, sizeof bytes, &ignored))
        disk_sync(file, &ignored);
    disk_close(file);
}

raft_index archive_end_of_gaps(const struct archive *archive)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    uint8_t bytes[sizeof(raft_index)] = {0};
    size_t got, position = archive->segments.count;
    struct disk_file *file = disk_open(gap_path(archive->data_dir, path), DISK_READ, &ignored);
    raft_index noted =
        file != NULL && disk_read(file, 0, bytes, sizeof bytes, &got, &ignored) ? bytes_get_u64(bytes) : 0;
    disk_close(file);
    const struct archive_files *snapshots = &archive->snapshots;
    if (snapshots->count == 0 || noted > snapshots->list[snapshots->count - 1].number) /* the file is damaged */
        noted = 0;
    while (position > 0 && !archive_lacks_predecessor(archive, position - 1))
        position--;
    raft_index first = position > 0 ? archive_first_head(archive, position - 1).first : 0;
    return MAX(noted + 1, first) - 1;
}

/* ---- Trimming ---- */

/* Lets the newest retired segments count as if they were repacked already. Otherwise the padding of one could push out
 * days of older moments. The search ends at the first dense segment, except for pinned ones. Returns how many bytes
 * that makes, and adds the share of the pinned segments to *pinned_bytes. */
static uint64_t discount_padding(const struct archive *archive, uint64_t *pinned_bytes)
{
    uint64_t bytes = 0;
    for (size_t i = archive->segments.count, left = DISCOUNTED_MAX, pinned = 0; i > 0; i--) {
        struct archive_file *segment = &archive->segments.list[i - 1];
        if (!segment->is_retired || (left == 0 && (!segment->is_pinned || ++pinned > DISCOUNTED_PINNED_MAX)))
            continue;
        uint64_t counted = archive_repacked_size(archive, *segment),
                 saved = segment->bytes - MIN(segment->bytes, counted);
        bytes += saved;
        *pinned_bytes += segment->is_pinned ? saved : 0;
        segment->bytes -= saved;
        left = saved > 0 && left > 0 ? left - 1 : 0;
    }
    return bytes;
}

/* Returns the position of the first retired file without a pin from this one on, or the count. */
static size_t next_unpinned(const struct archive_files *files, size_t position)
{
    while (position < files->count && (!files->list[position].is_retired || files->list[position].is_pinned))
        position++;
    return position;
}

/* Returns whether the snapshot at this position was begun more than age_us ago. */
static bool is_older(const struct archive *archive, size_t position, int64_t age_us)
{
    struct mailraft_error ignored;
    struct snapshot head;
    if (position >= archive->snapshots.count)
        return false;
    bool is_read = archive_read_head(archive, archive->snapshots.list[position], &head, &ignored);
    snapshot_fini(&head);
    return is_read && head.written_us < clock_wall_us() - age_us;
}

/* Lets the newest retired snapshots count as if the archivist had removed them already, if hardly any log lies before
 * them. Otherwise a burst of backups could push out the oldest moment. Returns how many bytes that makes. */
static uint64_t discount_snapshots(const struct archive *archive)
{
    struct archive_file *list = archive->snapshots.list;
    size_t segment = archive->segments.count;
    uint64_t bytes = 0;
    for (size_t next = archive->snapshots.count; next-- > 2 && !is_older(archive, next, THINNING_US);) {
        while (segment > 0 && !archive_is_passed(archive, segment - 1, list[next - 2].number))
            segment--;
        if (list[next - 1].is_pinned || archive_is_passed(archive, segment, list[next - 1].number))
            break;
        bytes += list[next - 1].bytes;
        list[next - 1].bytes = 0;
    }
    return bytes;
}

struct trimming {
    const struct archive *archive;
    struct archive_limits limits;
    uint64_t needed_bytes;
    uint64_t bytes;        /* of the retired files that are left */
    uint64_t exempt_bytes; /* the part of them that does not count against limits.bytes */
    bool is_cut_short;     /* a file has gone before its time */
};

static bool fits(const struct trimming *work)
{
    uint64_t left = disk_space(work->archive->data_dir);
    return work->bytes - work->exempt_bytes <= work->limits.bytes && left >= work->needed_bytes &&
           left - work->needed_bytes >= work->bytes;
}

/* Decides which pins stay in an archive that is too large. The padding of their files still takes space on the disk.
 * Oversized pins go first. Otherwise their files would use up DISCOUNTED_PINNED_MAX, and the padding of an older pin
 * would count against it. */
static void share_room(struct trimming *work)
{
    uint64_t space = disk_space(work->archive->data_dir), pinned_padding = 0;
    space += MIN(work->bytes, UINT64_MAX - space);
    archive_drop_oversized_pins(work->archive, work->limits, (space - MIN(space, work->needed_bytes)) / 2);
    work->bytes -= discount_padding(work->archive, &pinned_padding) + discount_snapshots(work->archive);
    space -= pinned_padding;
    work->exempt_bytes = archive_limit_pins(work->archive, work->limits, (space - MIN(space, work->needed_bytes)) / 2);
}

/* Returns whether the snapshot at this position has been the newest one for the archive's age, whatever its date. */
static bool has_stayed(const struct trimming *work, size_t position)
{
    const struct archive_files *snapshots = &work->archive->snapshots;
    const struct first_sight *sight = work->limits.first_sight;
    return sight != NULL && position < snapshots->count && snapshots->list[position].number == sight->index &&
           sight->seen_us < clock_now_us() - work->limits.age_us;
}

/* Removes files that have no pin. Each is only needed for the moments before a certain snapshot, its successor. */
static void remove_oldest(struct trimming *work)
{
    const struct archive *archive = work->archive;
    const struct archive_files *snapshots = &archive->snapshots, *segments = &archive->segments;
    size_t snapshot = next_unpinned(snapshots, 0), segment = next_unpinned(segments, 0);
    while (snapshot < snapshots->count || segment < segments->count) {
        bool has_base = snapshot < snapshots->count;
        bool is_segment = segment < segments->count &&
                          (!has_base || archive_is_passed(archive, segment, snapshots->list[snapshot].number));
        size_t successor = !has_base ? snapshots->count - 1 : is_segment ? snapshot : snapshot + 1;
        bool is_wanted = work->limits.age_us > 0 && !is_older(archive, successor, work->limits.age_us) &&
                         !has_stayed(work, successor);
        if (is_wanted && fits(work))
            break;
        struct archive_file file = is_segment ? segments->list[segment++] : snapshots->list[snapshot++];
        if (archive_remove(archive, file))
            work->bytes -= file.bytes;
        work->is_cut_short |= is_wanted;
        snapshot = next_unpinned(snapshots, snapshot);
        segment = next_unpinned(segments, segment);
    }
}

/* Returns whether a file has gone before its time. */
static bool trim(const struct archive *archive, struct archive_limits limits, uint64_t needed_bytes)
{
    const struct archive_files *snapshots = &archive->snapshots, *segments = &archive->segments;
    struct trimming work = {archive, limits, needed_bytes,
                            .bytes =
                                archive_retired_bytes(archive, snapshots) + archive_retired_bytes(archive, segments)};
    raft_index newest = snapshots->count > 0 ? snapshots->list[snapshots->count - 1].number : 0;
    if (limits.first_sight != NULL && limits.first_sight->index != newest)
        *limits.first_sight = (struct first_sight){newest, clock_now_us()};
    if (limits.age_us > 0)
        archive_mark_pinned(archive, limits.age_us);
    if (limits.age_us > 0 && !fits(&work))
        share_room(&work);
    remove_oldest(&work);
    return work.is_cut_short;
}

void archive_trim(const char *data_dir, struct archive_limits limits, uint64_t needed_bytes)
{
    struct archive archive;
    struct mailraft_error ignored;
    if (archive_list(&archive, data_dir, &ignored) && trim(&archive, limits, needed_bytes))
        archive_note_cut_short(data_dir, true);
    archive_fini(&archive);
    if (limits.age_us > 0)
        return;
    archive_unpin_all(data_dir);
    archive_note_gap(data_dir, 0);
    archive_remove_temporary(data_dir);
    archive_note_cut_short(data_dir, false);
}

void archive_clear(const char *data_dir)
{
    archive_trim(data_dir, (struct archive_limits){.age_us = 0}, 0);
}

void archive_give_way(const char *data_dir, uint64_t write_bytes)
{
    uint64_t needed_bytes = write_bytes + ARCHIVE_MARGIN_BYTES;
    if (disk_space(data_dir) < needed_bytes)
        archive_trim(data_dir, (struct archive_limits){INT64_MAX, .bytes = UINT64_MAX}, needed_bytes);
}
