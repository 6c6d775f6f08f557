#include "storage/archive.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "storage/snapshot.h"

#define MARGIN_BYTES (1024 * 1024) /* archive_give_way() keeps this much free for the node's small files */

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

bool archive_is_passed(const struct archive *archive, size_t position, raft_index index)
{
    char path[DISK_PATH_MAX];
    uint8_t bytes[ALIGNED_HEAD_BYTES] = {0};
    struct mailraft_error ignored;
    struct frame_head head;
    size_t got;
    if (position + 1 >= archive->segments.count)
        return false;
    struct disk_file *next = archive_open(archive, archive->segments.list[position + 1], path, &ignored);
    bool is_read = next != NULL && disk_read(next, SEGMENT_DATA_OFFSET, bytes, sizeof bytes, &got, &ignored);
    disk_close(next);
    return is_read && frame_head_decode(bytes, &head) && head.first <= index + 1;
}

/* ---- Trimming ---- */

static uint64_t size_of(const struct archive *archive, struct archive_file file)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    uint64_t size;
    struct disk_file *opened = archive_open(archive, file, path, &ignored);
    bool is_known = opened != NULL && disk_size(opened, &size, &ignored);
    disk_close(opened);
    return is_known ? size : 0;
}

/* Notes the size of each retired file, because another thread may remove it first. Returns the sum. */
static uint64_t measure_retired(const struct archive *archive, const struct archive_files *files)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < files->count; i++) {
        files->list[i].bytes = files->list[i].is_retired ? size_of(archive, files->list[i]) : 0;
        bytes += files->list[i].bytes;
    }
    return bytes;
}

/* Returns the position of the first retired file from this one on, or the count. */
static size_t next_retired(const struct archive_files *files, size_t position)
{
    while (position < files->count && !files->list[position].is_retired)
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

static bool has_room(const char *data_dir, uint64_t bytes, uint64_t needed_bytes)
{
    uint64_t left = disk_space(data_dir);
    return left >= needed_bytes && left - needed_bytes >= bytes;
}

/* Each file is only needed for the moments before a certain snapshot, its successor. */
static void remove_oldest(const struct archive *archive, struct archive_limits limits, uint64_t needed_bytes)
{
    const struct archive_files *snapshots = &archive->snapshots, *segments = &archive->segments;
    uint64_t bytes = measure_retired(archive, snapshots) + measure_retired(archive, segments);
    size_t snapshot = next_retired(snapshots, 0), segment = next_retired(segments, 0);
    while (snapshot < snapshots->count || segment < segments->count) {
        bool has_base = snapshot < snapshots->count;
        bool is_segment = segment < segments->count &&
                          (!has_base || archive_is_passed(archive, segment, snapshots->list[snapshot].number));
        size_t successor = !has_base ? snapshots->count - 1 : is_segment ? snapshot : snapshot + 1;
        if (limits.age_us > 0 && bytes <= limits.bytes && has_room(archive->data_dir, bytes, needed_bytes) &&
            !is_older(archive, successor, limits.age_us))
            return;
        struct archive_file file = is_segment ? segments->list[segment++] : snapshots->list[snapshot++];
        char path[DISK_PATH_MAX];
        struct mailraft_error err;
        if (disk_unlink(path_of(archive->data_dir, file, path), &err) || err.os_errno == ENOENT)
            bytes -= file.bytes;
        snapshot = next_retired(snapshots, snapshot);
        segment = next_retired(segments, segment);
    }
}

void archive_trim(const char *data_dir, struct archive_limits limits, uint64_t needed_bytes)
{
    struct archive archive;
    struct mailraft_error ignored;
    if (archive_list(&archive, data_dir, &ignored))
        remove_oldest(&archive, limits, needed_bytes);
    archive_fini(&archive);
}

void archive_clear(const char *data_dir)
{
    archive_trim(data_dir, (struct archive_limits){.age_us = 0}, 0);
}

void archive_give_way(const char *data_dir, uint64_t write_bytes)
{
    uint64_t needed_bytes = write_bytes + MARGIN_BYTES;
    if (disk_space(data_dir) < needed_bytes)
        archive_trim(data_dir, (struct archive_limits){INT64_MAX, UINT64_MAX}, needed_bytes);
}
