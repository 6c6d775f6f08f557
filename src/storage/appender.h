/* appender.h - writes frames to the segments of the log (segment.h), one after the other.
 *
 * Order:     a frame is durable when appender_write() or appender_write_witness() returns. So only one write is in
 *            flight at a time, and each frame builds on a durable one.
 * Pages:     writes bypass the kernel's cache. Otherwise the kernel would have to read a page before changing it,
 *            if the page has left the cache. A write consists of whole pages, so that of a packed frame repeats the end
 *            of earlier frames. That of an aligned frame does not.
 * Segments:  if an entry does not fit into the current segment, the caller has the next one made (file_maker.h), and
 *            then calls appender_seal() and appender_begin_file().
 * Errors:    STORAGE_ERROR or FULL_ERROR if a write or sync failed. Then nobody knows what the segment holds, and the
 *            caller may only close the appender.
 * Threads:   only the scribe's. */
#ifndef STORAGE_APPENDER_H
#define STORAGE_APPENDER_H

#include "storage/recovery.h"

struct appender {
    struct tail tail; /* where the next frame goes */
    uint8_t *memory;  /* holds the buffer for a write, which begins at disk_align(memory) */
    size_t room;      /* size of that buffer */
    bool has_page;    /* the buffer begins with a copy of the segment's present page, up to tail.offset */
};

void appender_open(struct appender *appender, const struct tail *tail); /* takes over the tail's file */
void appender_close(struct appender *appender); /* harmless if it is closed already, or all zeros */

/* Sets what the next frames say about the whole log. Nothing is written. */
void appender_set_standing(struct appender *appender, struct log_standing standing);

/* Returns how many of the entries, from the first one on, fit into the current segment as one frame. An empty segment
 * has room for one entry of the size that segment_size() was given. */
size_t appender_count_fitting(const struct appender *appender, struct entry *const *entries, size_t count);

/* Lets the log begin anew: the next entry follows one of this index and term. Nothing is written. */
void appender_begin_anew(struct appender *appender, raft_index index, raft_term term);

/* Writes entries as one frame, and syncs it. There is at least one, their indexes are consecutive, and they fit. If the
 * log ends with entry N, the first index is N+1. A smaller one means that the frame replaces the entry with that index
 * and all after it. Sets *place to where the frame is. */
bool appender_write(struct appender *appender, struct entry *const *entries, size_t count, struct run *place,
                    struct mailraft_error *err);

/* Lets an aligned segment count as full if it has been cut short. Called before each frame. A write would fill the lost
 * part with zeros. If that write were torn, recovery would take the zeros for a part that was never used. */
bool appender_check_size(struct appender *appender, struct mailraft_error *err);

/* Writes a witness, and syncs it. There is room for one unless the segment is full. */
bool appender_is_full(const struct appender *appender);
bool appender_write_witness(struct appender *appender, struct mailraft_error *err);

/* Returns the mark for the log as it is now. Nothing is written. */
struct end_mark appender_end_mark(const struct appender *appender, bool is_final);

/* Gives the next segment version 3, unless it has it or cannot be read. It has been made, and is empty. */
bool appender_promote_next(const struct appender *appender, const char *data_dir, struct mailraft_error *err);

/* Seals the current segment if it has version 3 and is not full. */
bool appender_seal(const struct appender *appender, struct mailraft_error *err);

/* Continues in the next segment, which has been made and is empty. Raises DAMAGED_ERROR if the file of that name is not
 * the next segment of this log. After a failure, the current segment stays the same. */
bool appender_begin_file(struct appender *appender, const char *data_dir, struct mailraft_error *err);

#endif
