#include "storage/archive_pins.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/memory.h"

#define PREFIX   "pin-"
#define US_PER_S 1000000

struct pin {
    raft_index index; /* 0: the file is no pin */
    int64_t made_s;
};

static const char *path_of(const char *data_dir, const char *name, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" ARCHIVE_NAME "%s%s", data_dir, name[0] != '\0' ? "/" : "", name);
    return path;
}

static struct pin pin_named(const char *name)
{
    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return (struct pin){0};
    char *rest;
    raft_index index = strtoull(name + strlen(PREFIX), &rest, 10);
    return *rest == '-' ? (struct pin){index, strtoll(rest + 1, NULL, 10)} : (struct pin){0};
}

void archive_pin(const char *data_dir, raft_index index, raft_index *last)
{
    if (index <= *last)
        return;
    *last = index;
    char name[64], path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    snprintf(name, sizeof name, PREFIX "%" PRIu64 "-%" PRId64, index, clock_wall_us() / US_PER_S);
    struct disk_file *file = disk_open(path_of(data_dir, name, path), DISK_CREATE, &ignored);
    if (file != NULL)
        disk_sync_folder(path_of(data_dir, "", path), &ignored);
    disk_close(file);
}

/* Removes the pins for which `keeps` returns false. */
static void filter_pins(const char *data_dir, bool (*keeps)(void *context, struct pin pin), void *context)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct disk_names names;
    if (!disk_list(path_of(data_dir, "", path), &names, &ignored))
        return;
    for (size_t i = 0; i < names.count; i++) {
        struct pin pin = pin_named(names.names[i]);
        if (pin.index != 0 && !keeps(context, pin))
            disk_unlink(path_of(data_dir, names.names[i], path), &ignored);
    }
    disk_names_free(&names);
}

static bool is_later(void *index, struct pin pin)
{
    return pin.index > *(const raft_index *)index;
}

void archive_unpin(const char *data_dir, raft_index index)
{
    filter_pins(data_dir, is_later, &index);
}

/* ---- The files of a pin ---- */

struct marking {
    const struct archive *archive;
    int64_t age_us;
    uint64_t bytes_max;
    struct frame_head *heads; /* of each segment's first frame; NULL until the first pin */
};

/* Returns the newest snapshot before an entry, or NULL. */
static struct archive_file *base_of(const struct archive_files *snapshots, raft_index index)
{
    size_t count = snapshots->count;
    while (count > 0 && snapshots->list[count - 1].number >= index)
        count--;
    return count > 0 ? &snapshots->list[count - 1] : NULL;
}

/* Packed frames have no commit index. */
static bool shows_commit(const struct frame_head *head, raft_index index)
{
    return head->is_aligned ? head->commit_index >= index : head->first > index;
}

static struct frame_head *read_heads(const struct archive *archive)
{
    struct frame_head *heads = memory_new((archive->segments.count + 1) * sizeof *heads);
    for (size_t i = 0; i < archive->segments.count; i++)
        heads[i] = archive_first_head(archive, i);
    return heads;
}

/* Returns whether a snapshot and a run of segments exceed the room, even without padding. Files in use count, too.
 * Otherwise a pin that can never fit would push out the older ones while its files retire. base: may be NULL. */
static bool is_too_large(const struct marking *work, const struct archive_file *base, size_t first, size_t end)
{
    const struct archive *archive = work->archive;
    const struct archive_file *segments = archive->segments.list;
    if (work->bytes_max == UINT64_MAX)
        return false;
    uint64_t whole = base != NULL ? archive_size_of(archive, *base) : 0, repacked = whole;
    for (size_t i = first; i < end; i++)
        whole += segments[i].is_retired ? segments[i].bytes : archive_size_of(archive, segments[i]);
    for (size_t i = first; i < end && whole > work->bytes_max; i++)
        repacked += archive_repacked_size(archive, segments[i]);
    return repacked > work->bytes_max;
}

static bool mark_files(void *context, struct pin pin)
{
    struct marking *work = context;
    if (work->heads == NULL)
        work->heads = read_heads(work->archive);
    const struct archive_files *segments = &work->archive->segments;
    struct archive_file *base = base_of(&work->archive->snapshots, pin.index);
    raft_index next = base != NULL ? base->number + 1 : 1;
    size_t first = 0;
    for (size_t i = 0; i < segments->count && work->heads[i].first <= next; i++)
        first = work->heads[i].first != 0 ? i : first;
    size_t end = first;
    for (bool is_shown = false; end < segments->count && !is_shown; end++)
        is_shown = shows_commit(&work->heads[end], pin.index);
    if (pin.made_s < (clock_wall_us() - work->age_us) / US_PER_S || work->heads[first].first > next ||
        is_too_large(work, base, first, end))
        return false;
    for (size_t i = first; i < end; i++)
        segments->list[i].pin = MAX(segments->list[i].pin, pin.index);
    if (base != NULL)
        base->pin = MAX(base->pin, pin.index);
    return true;
}

void archive_mark_pinned(const struct archive *archive, int64_t age_us, uint64_t bytes_max)
{
    struct marking work = {archive, age_us, bytes_max, .heads = NULL};
    filter_pins(archive->data_dir, mark_files, &work);
    memory_free(work.heads);
}
