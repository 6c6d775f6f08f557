/* end_mark.h - the file DATA_DIR/end_mark, which says how far the log reached. The log itself cannot say that, because
 * a log whose end is zeros, noise or deleted looks like a shorter one with a torn write (segment.h).
 *
 * Meaning:   a mark names a frame that was durable. Numbers of frames only grow, also when a leader replaces entries
 *            or the log begins anew. So a mark stays true however old it is, and losing it costs only knowledge.
 * Final:     the mark of a clean stop also says that no entries were written behind its frame. Both slots must have
 *            lost that flag durably before the next entries are written.
 * Running:   after each frame, the first slot is written without a sync. So the mark is exact after the end of a
 *            process. A power cut leaves an older one, or garbles that slot.
 * Beginning: the file is made when FORMAT_MARKS is committed, because an older program would not take the flag back.
 *            From then on, a node that finds no mark doubts the end of its log (raft/repair/doubt.h).
 * Format:    8192 bytes: two slots, at offset 0 and at 4096. Each begins with a record of 64 bytes. The rest is zero.
 *            Numbers are little-endian, and below 2^63-1.
 *
 *                 0  u32  magic: the bytes "ENDM"
 *                 4  u32  1 if the mark is final; otherwise 0
 *                 8  16   data id of the folder. A new cluster gets a new one, so the marks of the old log do not count
 *                24  u64  number of the frame
 *                32  u64  number of the segment in which the log went on
 *                40  u64  index of the log's last entry, or of its debt if that is more up to date
 *                         (raft/repair/healing.h)
 *                48  u64  term of that entry
 *                56  u64  XXH3-64 of the 56 bytes before it
 *
 *            Of two valid slots, the one with the later frame counts, and then a final one. Only one slot at a time has
 *            a write that is not synced.
 * Errors:    STORAGE_ERROR or FULL_ERROR. Then the caller may only close the file, and must write no more entries.
 * Threads:   only the scribe's. */
#ifndef STORAGE_END_MARK_H
#define STORAGE_END_MARK_H

#include "base/disk.h"
#include "base/letter.h"

#define END_MARK_NAME "end_mark"

/* All zeros: there is none. */
struct end_mark {
    uint64_t frame;
    uint64_t segment;
    struct entry_id owed; /* the last entry that the node may have promised to keep, up to that frame */
    bool is_final;
    int slot; /* from which it was read, 0 or 1 */
};

/* The open file. All zeros: it is closed. */
struct end_mark_file {
    struct disk_file *file;
    struct data_id data_id;
    bool is_final; /* a slot may be final */
};

static inline bool end_mark_exists(const struct end_mark *mark)
{
    return mark->segment > 0;
}

/* Reads the mark of a folder, and changes nothing. There is none if the file is missing, or has no valid slot. */
bool end_mark_read(const char *data_dir, const struct data_id *data_id, struct end_mark *mark,
                   struct mailraft_error *err);

/* Opens the file, or makes it, and makes a mark durable in both slots. mark->slot is written last. After a failure, the
 * file is closed. */
bool end_mark_open(struct end_mark_file *file, const char *data_dir, const struct data_id *data_id,
                   const struct end_mark *mark, struct mailraft_error *err);
void end_mark_close(struct end_mark_file *file); /* closing twice is harmless */

/* Removes the file durably, if there is one. A file that is not kept up to date must go, because a slot may be
 * final. */
bool end_mark_remove(const char *data_dir, struct mailraft_error *err);

/* Makes a mark durable in both slots. Does nothing if the file is closed. */
bool end_mark_save(struct end_mark_file *file, const struct end_mark *mark, struct mailraft_error *err);

/* Writes a mark that is not final to the first slot. It is durable after end_mark_sync(), or when the kernel likes. */
bool end_mark_advance(struct end_mark_file *file, const struct end_mark *mark, struct mailraft_error *err);
bool end_mark_sync(struct end_mark_file *file, struct mailraft_error *err);

#endif
