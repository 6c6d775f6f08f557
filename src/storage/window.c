#include "storage/window.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

#define WINDOW_BYTES (256 * 1024) /* read at once, unless a frame is larger */

bool window_open(struct window *window, const char *path, const struct segment_header *header,
                 struct mailraft_error *err)
{
    if (window->file != NULL && window->header == header)
        return true;
    window_close(window);
    snprintf(window->path, sizeof window->path, "%s", path);
    window->header = header;
    window->offset = 0;
    window->size = 0;
    window->bad = (struct bad_blocks){{0}};
    window->file = disk_open(path, DISK_OPEN, err);
    return window->file != NULL;
}

void window_close(struct window *window)
{
    disk_close(window->file);
    window->file = NULL;
}

void window_fini(struct window *window)
{
    window_close(window);
    memory_free(window->bytes);
}

/* Moves the window to an offset. Keeps what is already in memory, and reads as much as there is room for, but at least
 * size bytes. */
static bool move_window(struct window *window, uint64_t offset, size_t size, struct mailraft_error *err)
{
    uint64_t old_end = window->offset + window->size;
    size_t kept = offset >= window->offset && offset < old_end ? (size_t)(old_end - offset) : 0;
    if (size > window->room) {
        window->room = size > WINDOW_BYTES ? size : WINDOW_BYTES;
        window->bytes = memory_resize(window->bytes, window->room);
    }
    if (kept > 0)
        memmove(window->bytes, window->bytes + window->size - kept, kept);
    window->offset = offset;
    window->size = kept;
    uint64_t left = window->end - offset;
    size_t wanted = left < window->room ? (size_t)left : window->room, got;
    uint8_t *bytes = window->bytes + kept;
    if (window->skips_bad_blocks
            ? !segment_read(window->file, offset + kept, bytes, wanted - kept, &got, &window->bad, err)
            : !disk_read(window->file, offset + kept, bytes, wanted - kept, &got, err))
        return false;
    window->size += got;
    window->bytes_read += got;
    return window->size >= size ||
           error_raise(err, &DAMAGED_ERROR, "%s became shorter while it was being read", window->path);
}

const uint8_t *window_bytes_at(struct window *window, uint64_t offset, size_t size, struct mailraft_error *err)
{
    assert(offset + size <= window->end);
    bool in_memory = offset >= window->offset && offset + size <= window->offset + window->size;
    if (!in_memory && !move_window(window, offset, size, err))
        return NULL;
    return window->bytes + (offset - window->offset);
}

bool window_read_frame(struct window *window, uint64_t offset, struct log_frame *frame, bool *found,
                       struct mailraft_error *err)
{
    const struct segment_header *segment = window->header;
    const uint8_t *bytes = window_bytes_at(window, offset, FRAME_BORDER, err);
    if (bytes == NULL)
        return false;
    *found = frame_head_decode(bytes, &frame->head) && frame->head.salt == segment->salt &&
             frame_size(&frame->head) <= window->end - offset;
    if (!*found)
        return true;
    size_t size = (size_t)frame_size(&frame->head);
    bytes = window_bytes_at(window, offset, size, err);
    if (bytes == NULL)
        return false;
    frame->entries = bytes + frame_head_bytes(&frame->head);
    frame->extent = (struct extent){.file = segment->number, .begin = offset, .end = offset + size};
    *found = frame->head.body_checksum == bytes_checksum(frame->entries, frame->head.length);
    return true;
}

bool window_refuse_changed(const struct window *window, uint64_t offset, struct mailraft_error *err)
{
    return error_raise(err, &DAMAGED_ERROR, "%s has changed at offset %" PRIu64 " while it was being read",
                       window->path, offset);
}

/* Adds the entries of a frame to a batch, which has the first entries of the run. Leaves out entries after the end of
 * the run, because a later frame has replaced them. */
static bool load_frame(const struct log_frame *frame, const struct run *run, struct batch *batch,
                       struct mailraft_error *err)
{
    struct batch *entries = frame_decode(&frame->head, frame->entries, err);
    for (size_t i = 0; entries != NULL && i < entries->count; i++)
        if (entries->list[i]->index == run->first + batch->count && entries->list[i]->index <= run->last)
            batch_add(batch, entry_hold(entries->list[i]));
    batch_free(entries);
    return entries != NULL;
}

bool window_load_run(struct window *window, const struct run *run, struct batch *batch, struct mailraft_error *err)
{
    uint64_t offset = run->offset;
    window->end = run->offset + run->bytes;
    while (offset < window->end) {
        struct log_frame frame;
        bool found;
        if (!window_read_frame(window, offset, &frame, &found, err))
            return false;
        if (found ? !load_frame(&frame, run, batch, err) : offset % DISK_PAGE == 0)
            return window_refuse_changed(window, offset, err);
        offset = found ? frame.extent.end : disk_whole_pages(offset); /* the first aligned frame may leave a gap */
    }
    return batch->count == run->last - run->first + 1 || window_refuse_changed(window, run->offset, err);
}
