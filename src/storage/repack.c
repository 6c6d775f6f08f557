#include "storage/repack.h"

#include <errno.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "base/trash.h"
#include "storage/archive_reader.h"

#define MERGED_BYTES_MAX  (256 * 1024)  /* of a frame that was made of several; its padding is then about 1 % */
#define BYTES_BEFORE_SYNC (1024 * 1024) /* otherwise the scribe's next sync might have to wait for the whole file */

static const uint8_t ZEROS[DISK_PAGE];

struct repacking {
    const char *data_dir;
    bool (*is_interrupted)(void *context);
    void *context;
    struct mailraft_error *err;
    bool has_failed;

    struct disk_file *file; /* the temporary one */
    uint64_t size;          /* of its header and its frames */
    uint64_t synced_size;

    /* The frame that is not written yet, because the next one may be merged into it. */
    struct mailraft_buffer frame; /* room for the head, and the entries; empty: there is no such frame */
    struct frame_head head;
    raft_term last_term; /* of its last entry, or of the entry before it */
};

/* Fails if the work is interrupted. Each use of the temporary name needs this check. A thread that was abandoned while
 * its disk hung may have a successor by now, and then that name is the successor's. */
static bool may_go_on(const struct repacking *work)
{
    return !work->is_interrupted(work->context) || error_raise(work->err, &SERVER_ERROR, "it was interrupted");
}

/* ---- Merging frames ---- */

static bool append(struct repacking *work, const uint8_t *bytes, size_t size)
{
    if (disk_space(work->data_dir) < size + ARCHIVE_MARGIN_BYTES)
        return error_raise(work->err, &FULL_ERROR, "the disk is nearly full");
    if (!disk_write(work->file, work->size, bytes, size, work->err))
        return false;
    work->size += size;
    if (work->size - work->synced_size < BYTES_BEFORE_SYNC)
        return true;
    work->synced_size = work->size;
    return disk_sync(work->file, work->err);
}

static bool write_frame(struct repacking *work)
{
    struct frame_head *head = &work->head;
    struct mailraft_buffer *frame = &work->frame;
    if (frame->size == 0)
        return true;
    head->body_checksum = bytes_checksum(frame->bytes + frame_head_bytes(head), head->length);
    frame_head_encode(frame->bytes, head);
    mailraft_buffer_put(frame, ZEROS, frame_size(head) - frame->size);
    if (head->is_aligned)
        work->size = disk_whole_pages(work->size);
    bool is_written = append(work, frame->bytes, frame->size);
    buffer_clear(frame);
    return is_written;
}

/* A frame that replaces entries, or follows a gap, stays apart. So does one of a new term, as the format demands. */
static bool can_merge(const struct repacking *work, const struct frame_head *next, const struct batch *entries)
{
    const struct frame_head *head = &work->head;
    bool follows = next->first == head->first + head->count && next->term_before == work->last_term;
    bool has_new_term = head->count > 0 && next->count > 0 && entries->list[0]->term != work->last_term;
    return work->frame.size > 0 && follows && !has_new_term && next->is_aligned == head->is_aligned &&
           (next->count == 0 || work->frame.size + next->length <= MERGED_BYTES_MAX);
}

static void begin_frame(struct repacking *work, const struct frame_head *first)
{
    work->head = *first;
    work->head.count = work->head.length = 0;
    work->last_term = first->term_before;
    mailraft_buffer_put(&work->frame, ZEROS, frame_head_bytes(first));
}

static void merge(struct repacking *work, const struct frame_head *next, const struct batch *entries)
{
    struct frame_head *head = &work->head;
    uint8_t mark[FRAME_MARK_BYTES];
    bytes_put_u64(mark, head->salt);
    for (size_t i = 0; i < entries->count; i++) {
        mailraft_buffer_put(&work->frame, mark, frame_mark_bytes(head));
        mailraft_buffer_put(&work->frame, entries->list[i]->bytes, entries->list[i]->size);
        work->last_term = entries->list[i]->term;
    }
    head->number = next->number;
    head->count += next->count;
    head->length += next->length;
    head->debt = next->debt;
    if (next->commit_index > head->commit_index)
        head->commit_index = next->commit_index;
}

static bool add_frame(struct repacking *work, const struct frame_head *head, const struct batch *entries)
{
    if (!may_go_on(work))
        return false;
    if (!can_merge(work, head, entries)) {
        if (!write_frame(work))
            return false;
        begin_frame(work, head);
    }
    merge(work, head, entries);
    return true;
}

static bool take_frame(void *context, const struct frame_head *head, const struct batch *entries)
{
    struct repacking *work = context;
    work->has_failed = !add_frame(work, head, entries);
    return !work->has_failed;
}

/* ---- The file ---- */

/* Ends the file at a whole block, with room for at least one frame, and writes both copies of its header. */
static bool end_file(struct repacking *work, struct segment_header header)
{
    uint8_t *blocks = memory_new(SEGMENT_DATA_OFFSET);
    header.size = disk_whole_pages(work->size > SEGMENT_DATA_OFFSET ? work->size : SEGMENT_DATA_OFFSET + 1);
    segment_header_encode(blocks, &header);
    segment_header_encode(blocks + SEGMENT_HEADER_COPY, &header);
    bool is_ended = disk_write(work->file, 0, blocks, SEGMENT_DATA_OFFSET, work->err) &&
                    disk_truncate(work->file, header.size, work->err) && disk_sync(work->file, work->err);
    memory_free(blocks);
    return is_ended;
}

static void remove_temporary(const struct repacking *work)
{
    if (!work->is_interrupted(work->context))
        archive_remove_temporary(work->data_dir);
}

/* A block that cannot be read is a failure, because a later read may succeed. */
static bool write_temporary(struct repacking *work, struct disk_file *source, const struct segment_header *header)
{
    char path[DISK_PATH_MAX];
    struct segment_header result = {
        .data_id = header->data_id, .number = header->number, .salt = header->salt, .is_aligned = true};
    remove_temporary(work); /* after a power cut in a rename, this may be a second name of a segment */
    if (!may_go_on(work))
        return false;
    work->file = disk_open(archive_temporary_path(work->data_dir, path), DISK_REPLACE, work->err);
    trash_adopt(path);
    bool is_written = work->file != NULL && archive_read_frames(source, header, take_frame, work, work->err) &&
                      !work->has_failed && write_frame(work) && end_file(work, result);
    if (is_written)
        disk_evict(work->file, 0, 0);
    disk_close(work->file);
    buffer_fini(&work->frame);
    return is_written;
}

/* A segment that was trimmed meanwhile must not come back. */
static bool replace(struct repacking *work, const char *path)
{
    char temporary[DISK_PATH_MAX];
    bool exists;
    return disk_exists(path, &exists, work->err) && may_go_on(work) &&
           (!exists || disk_rename(archive_temporary_path(work->data_dir, temporary), path, work->err));
}

bool repack_segment(const struct archive *archive, struct archive_file segment, bool (*is_interrupted)(void *context),
                    void *context, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct segment_header header;
    struct repacking work = {archive->data_dir, is_interrupted, context, err, .size = SEGMENT_DATA_OFFSET};
    struct disk_file *source = archive_open(archive, segment, path, err);
    if (source == NULL)
        return err->os_errno == ENOENT;
    bool good = true;
    if (archive_padding(source) > 0 && segment_header_find(source, &header, err)) {
        good = write_temporary(&work, source, &header) && (work.size >= header.size || replace(&work, path));
        remove_temporary(&work);
    }
    disk_close(source);
    return good;
}
