#include "storage/archive_reader.h"

#include <errno.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

struct reading {
    struct entry_id shown; /* the last entry that `each` has got, or the base */
    struct batch *pending; /* the entries behind it, which may still be replaced */
    bool (*each)(void *context, struct entry *entry);
    void *context;
    bool has_ended;
    struct entry_id committed; /* as in struct archive */
};

/* ---- From frames to committed entries ---- */

/* Returns whether an entry is the one that was shown last, or is pending. */
static bool is_known(const struct reading *reading, struct entry_id id)
{
    if (id.index < reading->shown.index || id.index - reading->shown.index > reading->pending->count)
        return false;
    size_t distance = (size_t)(id.index - reading->shown.index);
    return id.term == (distance == 0 ? reading->shown.term : reading->pending->list[distance - 1]->term);
}

static void drop_entry(struct batch *batch, size_t position)
{
    batch->bytes -= batch->list[position]->size;
    entry_drop(batch->list[position]);
}

/* Adds an entry behind a known one, and in the place of all later ones. */
static void add_pending(struct reading *reading, struct entry *entry)
{
    struct batch *pending = reading->pending;
    while (reading->shown.index + pending->count >= entry->index)
        drop_entry(pending, --pending->count);
    batch_add(pending, entry_hold(entry));
}

static void show_until(struct reading *reading, raft_index index)
{
    struct batch *pending = reading->pending;
    size_t count = 0;
    for (; reading->shown.index < index && !reading->has_ended; drop_entry(pending, count++)) {
        struct entry *entry = pending->list[count];
        reading->shown = (struct entry_id){entry->index, entry->term};
        reading->has_ended = !reading->each(reading->context, entry);
    }
    pending->count -= count;
    if (count > 0)
        memmove(pending->list, pending->list + count, pending->count * sizeof(struct entry *));
}

/* If the frame ends with a known entry, the node's log then had all known entries before it, too (the paper, 5.3). */
static void take_frame(struct reading *reading, const struct frame_head *head, const struct batch *entries)
{
    struct entry_id last = {head->first - 1, head->term_before};
    for (size_t i = 0; i < entries->count; i++) {
        struct entry_id id = {entries->list[i]->index, entries->list[i]->term};
        if (is_known(reading, last) && !is_known(reading, id))
            add_pending(reading, entries->list[i]);
        last = id;
    }
    if (is_known(reading, last))
        show_until(reading, head->commit_index < last.index ? head->commit_index : last.index);
}

/* A snapshot may be written before any frame says that its last entry is committed. */
static void take_snapshots(struct reading *reading, const struct archive_files *snapshots)
{
    for (size_t i = 0; i < snapshots->count; i++) {
        struct entry_id last = {snapshots->list[i].number, snapshots->list[i].term};
        if (is_known(reading, last))
            show_until(reading, last.index);
    }
}

/* ---- From segments to frames ---- */

struct scan {
    struct disk_file *file;
    uint64_t salt, size;
    struct mailraft_error *err;
    bool has_failed; /* a read has */
};

static bool read_whole(struct scan *scan, uint64_t offset, void *bytes, size_t size)
{
    size_t got;
    bool is_read = disk_read(scan->file, offset, bytes, size, &got, scan->err);
    scan->has_failed = scan->has_failed || !is_read;
    return is_read && got == size;
}

/* Returns the entries of the frame at an offset, or NULL if there is no valid one. */
static struct batch *read_frame(struct scan *scan, uint64_t offset, struct frame_head *head)
{
    uint8_t bytes[ALIGNED_HEAD_BYTES];
    struct mailraft_error ignored;
    if (!read_whole(scan, offset, bytes, sizeof bytes) || !frame_head_decode(bytes, head) || head->salt != scan->salt ||
        frame_size(head) > scan->size - offset)
        return NULL;
    uint8_t *body = memory_resize(NULL, (size_t)head->length + 1);
    bool is_whole = read_whole(scan, offset + frame_head_bytes(head), body, head->length) &&
                    head->body_checksum == bytes_checksum(body, head->length);
    struct batch *entries = is_whole ? frame_decode(head, body, &ignored) : NULL;
    memory_free(body);
    return entries;
}

bool archive_read_frames(struct disk_file *file, const struct segment_header *header,
                         bool (*each)(void *context, const struct frame_head *head, const struct batch *entries),
                         void *context, struct mailraft_error *err)
{
    struct scan scan = {.file = file, .salt = header->salt, .err = err};
    bool goes_on = true;
    if (!disk_size(file, &scan.size, err))
        return false;
    for (uint64_t offset = SEGMENT_DATA_OFFSET; offset < scan.size && goes_on;) {
        struct frame_head head;
        struct batch *entries = read_frame(&scan, offset, &head);
        offset = entries != NULL ? offset + frame_size(&head) : disk_whole_pages(offset + 1);
        goes_on = entries == NULL || each(context, &head, entries);
        batch_free(entries);
    }
    disk_evict(file, 0, 0); /* the node has better uses for the kernel's cache */
    return !scan.has_failed;
}

static bool read_on(void *context, const struct frame_head *head, const struct batch *entries)
{
    struct reading *reading = context;
    take_frame(reading, head, entries);
    if (is_known(reading, reading->committed))
        show_until(reading, reading->committed.index);
    return !reading->has_ended;
}

/* A part that cannot be read leaves a gap. */
static void read_segment(struct reading *reading, struct disk_file *file)
{
    struct segment_header header;
    struct mailraft_error ignored;
    if (segment_header_find(file, &header, &ignored))
        archive_read_frames(file, &header, read_on, reading, &ignored);
}

/* Returns whether the next entry was in a segment that is gone. Reading the rest of the log would then be in vain. */
static bool is_behind_gap(const struct reading *reading, const struct archive *archive, size_t position)
{
    if (!archive_lacks_predecessor(archive, position))
        return false;
    struct frame_head head = archive_first_head(archive, position);
    raft_index next = reading->shown.index + reading->pending->count + 1;
    return head.first > next && head.commit_index >= next;
}

/* The caller frees reading->pending. */
static bool read_archive(const struct archive *archive, struct reading *reading, struct mailraft_error *err)
{
    size_t position = 0;
    bool good = true;
    while (archive_is_passed(archive, position, reading->shown.index))
        position++;
    for (; position < archive->segments.count && good && !reading->has_ended; position++) {
        if (is_behind_gap(reading, archive, position))
            break;
        char path[DISK_PATH_MAX];
        struct disk_file *file = archive_open(archive, archive->segments.list[position], path, err);
        good = file != NULL || err->os_errno == ENOENT;
        if (file != NULL)
            read_segment(reading, file);
        disk_close(file);
    }
    if (good)
        take_snapshots(reading, &archive->snapshots);
    if (good && is_known(reading, archive->committed))
        show_until(reading, archive->committed.index);
    return good;
}

bool archive_read(const struct archive *archive, struct entry_id base, bool (*each)(void *context, struct entry *entry),
                  void *context, struct mailraft_error *err)
{
    struct reading reading = {
        .shown = base, .pending = batch_new(), .each = each, .context = context, .committed = archive->committed};
    bool good = read_archive(archive, &reading, err);
    batch_free(reading.pending);
    return good;
}

/* Ends the reading if the entry at the wanted index has another term. */
static bool look_for(void *wanted, struct entry *entry)
{
    const struct entry_id *id = wanted;
    return entry->index != id->index || entry->term == id->term;
}

bool archive_find_committed(const struct archive *archive, struct entry_id base, raft_index *last_index,
                            struct mailraft_error *err)
{
    struct entry_id wanted = archive->committed;
    struct reading reading = {.shown = base, .pending = batch_new(), .each = look_for, .context = &wanted};
    bool good = read_archive(archive, &reading, err);
    bool is_found = reading.shown.index >= wanted.index && !reading.has_ended;
    *last_index = is_found ? reading.shown.index + reading.pending->count : 0;
    batch_free(reading.pending);
    return good;
}
