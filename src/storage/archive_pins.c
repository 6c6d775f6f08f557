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

struct pin_file {
    const char *name;
    struct pin pin;
    int64_t made_s;
    bool lacks_size;
    struct archive_file *base; /* the snapshot that it needs, or NULL ... */
    size_t first, end;         /* ... and the positions of its segments */
};

struct pin_files {
    const struct archive *archive;
    struct disk_names names;
    struct pin_file *list;
    size_t count;
};

static const char *path_of(const char *data_dir, const char *name, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" ARCHIVE_NAME "%s%s", data_dir, name[0] != '\0' ? "/" : "", name);
    return path;
}

/* Returns the index 0 if the file is no pin. */
static struct pin_file pin_named(const char *name)
{
    struct pin_file file = {.name = name};
    int count = sscanf(name, PREFIX "%" SCNu64 "-%" SCNd64 "-%" SCNu64, &file.pin.index, &file.made_s, &file.pin.bytes);
    file.lacks_size = count == 2;
    return count >= 2 ? file : (struct pin_file){.name = name};
}

void archive_pin(const char *data_dir, struct pin pin, raft_index *last)
{
    if (pin.index <= *last)
        return;
    *last = pin.index;
    char name[80], path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    snprintf(name, sizeof name, PREFIX "%" PRIu64 "-%" PRId64 "-%" PRIu64, pin.index, clock_wall_us() / US_PER_S,
             pin.bytes);
    struct disk_file *file = disk_open(path_of(data_dir, name, path), DISK_CREATE, &ignored);
    if (file != NULL)
        disk_sync_folder(path_of(data_dir, "", path), &ignored);
    disk_close(file);
}

static struct pin_files list_pins(const struct archive *archive)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct pin_files pins = {.archive = archive};
    if (!disk_list(path_of(archive->data_dir, "", path), &pins.names, &ignored))
        pins.names = (struct disk_names){.count = 0};
    pins.list = memory_new(pins.names.count * sizeof *pins.list);
    for (size_t i = 0; i < pins.names.count; i++) {
        struct pin_file file = pin_named(pins.names.names[i]);
        if (file.pin.index != 0)
            pins.list[pins.count++] = file;
    }
    return pins;
}

static void pins_fini(struct pin_files *pins)
{
    disk_names_free(&pins->names);
    memory_free(pins->list);
}

static void remove_file(const struct archive *archive, const struct pin_file *file)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    disk_unlink(path_of(archive->data_dir, file->name, path), &ignored);
}

/* Removes a pin from the disk and from the list. The last one takes its place. */
static void unpin(struct pin_files *pins, struct pin_file *file)
{
    remove_file(pins->archive, file);
    *file = pins->list[--pins->count];
}

void archive_unpin_all(const char *data_dir)
{
    const struct archive archive = {.data_dir = data_dir};
    struct pin_files pins = list_pins(&archive);
    while (pins.count > 0)
        unpin(&pins, pins.list);
    pins_fini(&pins);
}

/* ---- The files of a pin ---- */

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

/* Finds the files that a pin needs. Returns false if they are gone. heads: of each segment's first frame. */
static bool locate(const struct archive *archive, const struct frame_head *heads, struct pin_file *file)
{
    file->base = base_of(&archive->snapshots, file->pin.index);
    raft_index next = file->base != NULL ? file->base->number + 1 : 1;
    for (size_t i = 0; i < archive->segments.count && heads[i].first <= next; i++)
        file->first = heads[i].first != 0 ? i : file->first;
    file->end = file->first;
    for (bool is_shown = false; file->end < archive->segments.count && !is_shown; file->end++)
        is_shown = shows_commit(&heads[file->end], file->pin.index);
    return heads[file->first].first <= next;
}

static struct pin_files valid_pins(const struct archive *archive, int64_t age_us)
{
    struct pin_files pins = list_pins(archive);
    struct frame_head *heads = pins.count > 0 ? read_heads(archive) : NULL;
    for (size_t i = pins.count; i > 0; i--) {
        struct pin_file *file = &pins.list[i - 1];
        if (file->made_s < (clock_wall_us() - age_us) / US_PER_S || !locate(archive, heads, file))
            unpin(&pins, file);
    }
    memory_free(heads);
    return pins;
}

static void mark(const struct archive *archive, const struct pin_file *file)
{
    for (size_t i = file->first; i < file->end; i++)
        archive->segments.list[i].is_pinned = true;
    if (file->base != NULL)
        file->base->is_pinned = true;
}

void archive_mark_pinned(const struct archive *archive, int64_t age_us)
{
    struct pin_files pins = valid_pins(archive, age_us);
    for (size_t i = 0; i < pins.count; i++)
        mark(archive, &pins.list[i]);
    pins_fini(&pins);
}

/* ---- Sharing the room ---- */

/* Returns whether the files of a pin exceed a size, even without padding. Files in use count, too. Otherwise a pin that
 * can never fit would push out others while its files retire. */
static bool is_too_large(const struct archive *archive, const struct pin_file *file, uint64_t bytes_max)
{
    const struct archive_file *segments = archive->segments.list;
    uint64_t whole = file->base != NULL ? archive_size_of(archive, *file->base) : 0, repacked = whole;
    for (size_t i = file->first; i < file->end; i++)
        whole += segments[i].is_retired ? segments[i].bytes : archive_size_of(archive, segments[i]);
    for (size_t i = file->first; i < file->end && whole > bytes_max; i++)
        repacked += archive_repacked_size(archive, segments[i]);
    return repacked > bytes_max;
}

/* Returns the size of a pin's retired files that are not marked yet. */
static uint64_t cost_of(const struct archive *archive, const struct pin_file *file)
{
    const struct archive_file *segments = archive->segments.list;
    uint64_t bytes = file->base != NULL && !file->base->is_pinned ? file->base->bytes : 0;
    for (size_t i = file->first; i < file->end; i++)
        bytes += segments[i].is_pinned ? 0 : segments[i].bytes;
    return bytes;
}

/* Marks the files of a pin, and takes their cost from *room. Returns false instead if they do not fit. */
static bool admit(const struct archive *archive, const struct pin_file *file, uint64_t *room)
{
    uint64_t bytes = cost_of(archive, file);
    if (bytes > *room)
        return false;
    *room -= bytes;
    mark(archive, file);
    return true;
}

/* The largest comes first, and among equal ones the newest. */
static int compare_pins(const void *one, const void *other)
{
    struct pin first = ((const struct pin_file *)one)->pin, second = ((const struct pin_file *)other)->pin;
    if (first.bytes != second.bytes)
        return first.bytes > second.bytes ? -1 : 1;
    return (first.index < second.index) - (first.index > second.index);
}

/* Returns the newest pin of at least this size. pins: sorted, and the first one has that size. */
static const struct pin_file *newest_of(const struct pin_files *pins, uint64_t bytes)
{
    const struct pin_file *newest = pins->list;
    for (size_t i = 1; i < pins->count && pins->list[i].pin.bytes >= bytes; i++)
        newest = pins->list[i].pin.index > newest->pin.index ? &pins->list[i] : newest;
    return newest;
}

/* See Room in archive_pins.h. */
static void admit_foremost(const struct pin_files *pins, uint64_t *room)
{
    admit(pins->archive, newest_of(pins, pins->list[0].pin.bytes / 2), room);
    for (size_t i = 0; i < pins->count && !admit(pins->archive, &pins->list[i], room); i++)
        continue;
    admit(pins->archive, newest_of(pins, 0), room);
}

static void unmark_all(const struct archive_files *files)
{
    for (size_t i = 0; i < files->count; i++)
        files->list[i].is_pinned = false;
}

/* Unmarks all files, removes the pins that can never fit, and returns the others. A pin whose files are in use may take
 * twice disk_bytes, because disk_bytes grows by half of each file that retires. */
static struct pin_files fitting_pins(const struct archive *archive, struct archive_limits limits, uint64_t disk_bytes)
{
    struct pin_files pins = valid_pins(archive, limits.age_us);
    unmark_all(&archive->snapshots);
    unmark_all(&archive->segments);
    for (size_t i = pins.count; i > 0; i--)
        if (is_too_large(archive, &pins.list[i - 1], MIN(limits.is_soft ? UINT64_MAX : limits.bytes, 2 * disk_bytes)))
            unpin(&pins, &pins.list[i - 1]);
    return pins;
}

void archive_drop_oversized_pins(const struct archive *archive, struct archive_limits limits, uint64_t disk_bytes)
{
    struct pin_files pins = fitting_pins(archive, limits, disk_bytes);
    for (size_t i = 0; i < pins.count; i++)
        mark(archive, &pins.list[i]);
    pins_fini(&pins);
}

uint64_t archive_limit_pins(const struct archive *archive, struct archive_limits limits, uint64_t disk_bytes)
{
    struct pin_files pins = fitting_pins(archive, limits, disk_bytes);
    uint64_t whole = MIN(limits.is_soft ? UINT64_MAX : limits.bytes, disk_bytes), left = whole;
    for (size_t i = 0; i < pins.count; i++)
        if (pins.list[i].lacks_size) /* its files take up to twice the data, and it may have removed all */
            pins.list[i].pin.bytes = cost_of(archive, &pins.list[i]) / 2;
    qsort(pins.list, pins.count, sizeof *pins.list, compare_pins);
    if (pins.count > 0)
        admit_foremost(&pins, &left);
    uint64_t share = MIN(left, limits.bytes) / 2;
    for (size_t i = 0; i < pins.count; i++)
        if (!admit(archive, &pins.list[i], &share))
            remove_file(archive, &pins.list[i]);
    pins_fini(&pins);
    return limits.is_soft ? whole - left : 0;
}
