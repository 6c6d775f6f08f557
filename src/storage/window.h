/* window.h - reads the frames of a segment (segment.h) through a part of it that is in memory. That part moves through
 * the file, so reading from front to back reads each byte once.
 *
 * Errors:    STORAGE_ERROR if a read failed, DAMAGED_ERROR if the file ends before window->end.
 * Threads:   only the owner's thread uses a window. */
#ifndef STORAGE_WINDOW_H
#define STORAGE_WINDOW_H

#include "storage/segment.h"

/* A part of a segment. */
struct extent {
    uint64_t file;       /* number of the segment */
    uint64_t begin, end; /* offsets in it; the byte at end does not belong to the extent */
};

/* A frame that was read, and whose checksums match. */
struct log_frame {
    struct frame_head head;
    const uint8_t *entries; /* head.length bytes; valid until the window moves */
    struct extent extent;   /* where the frame is */
};

/* All zeros: no segment is open. */
struct window {
    /* The owner sets these two. */
    uint64_t end;          /* offset in the file where reading stops */
    bool skips_bad_blocks; /* as segment_read() does; otherwise an unreadable block is a failure */

    struct disk_file *file;              /* NULL: none is open */
    const struct segment_header *header; /* of the one that is open */
    struct bad_blocks bad;               /* of that one */
    uint64_t bytes_read;                 /* from all segments */

    char path[DISK_PATH_MAX];
    uint64_t offset; /* in the file, of the first byte in memory */
    size_t size;     /* how many bytes are in memory */
    size_t room;     /* how many bytes fit into the allocated memory */
    uint8_t *bytes;
};

/* Opens a segment for reading and writing, unless it is the open one. header: borrowed, and not read before a frame
 * is. */
bool window_open(struct window *window, const char *path, const struct segment_header *header,
                 struct mailraft_error *err);
void window_close(struct window *window); /* closing twice is harmless */
void window_fini(struct window *window);  /* closes it, too */

/* Returns size bytes at an offset, or NULL after a failure. They are valid until the next call, and must lie before
 * window->end. */
const uint8_t *window_bytes_at(struct window *window, uint64_t offset, size_t size, struct mailraft_error *err);

/* Sets *found to whether there is a valid frame at an offset. If so, fills in *frame. */
bool window_read_frame(struct window *window, uint64_t offset, struct log_frame *frame, bool *found,
                       struct mailraft_error *err);

/* Adds the entries of a run to an empty batch. The run lies in the open segment, and its frames were valid before.
 * Raises DAMAGED_ERROR if they are not any more. Changes window->end. */
bool window_load_run(struct window *window, const struct run *run, struct batch *batch, struct mailraft_error *err);

/* Raises DAMAGED_ERROR for a frame that was valid before, and returns false. */
bool window_refuse_changed(const struct window *window, uint64_t offset, struct mailraft_error *err);

#endif
