/* file_maker.h - a thread that makes the next segment of the log (segment.h) before the scribe needs it. Filling one
 * with zeros takes long, and clients would have to wait for it.
 *
 * Letters:   each LETTER_MAKE_FILE is answered by a LETTER_FILE_MADE with the same number. It carries an error if the
 *            segment could not be made (STORAGE_ERROR, FULL_ERROR). Then the scribe may ask again. After
 *            file_maker_close() the last letter is LETTER_FILE_MAKER_ENDED. All go to the control lane of `answers`.
 * Space:     a segment is only made if the disk has free space for two of its size, and for the next snapshot.
 *            Otherwise the node could never recover from a full disk, because only a snapshot shortens the log.
 *            Each answer reports the *surplus*: the free space beyond what another such segment needs. On a small disk,
 *            segments are smaller, because the log can only shrink by whole ones.
 * Late:      the zeros compete with the log for the disk's throughput, and lose during a bulk load. So if the scribe
 *            calls file_maker_hurry(), the rest of that segment is only reserved. Syncs in that part take longer. The
 *            maker never returns to a segment, because the scribe may be writing to it.
 * Archive:   the maker trims it (archive.h) before each segment, and every ten seconds after the first one.
 *            The archive keeps whole segments. So if its limit is small and strict, they are small, too.
 * Threads:   any thread may call these functions. Only the maker's own thread touches the disk. */
#ifndef STORAGE_FILE_MAKER_H
#define STORAGE_FILE_MAKER_H

#include "base/pile.h"
#include "storage/archive.h"

struct file_maker;

/* Starts the thread. segment_bytes: the largest size of a segment, as in scribe.h. answers: borrowed until
 * file_maker_join() returns, or for ever after file_maker_abandon(). Raises SERVER_ERROR if no thread can be
 * started. */
struct file_maker *file_maker_start(const char *data_dir, uint64_t segment_bytes, struct archive_limits archive,
                                    struct pile *answers, struct mailraft_error *err);

/* Returns the free space that a segment needs, given the size of the next snapshot. */
static inline uint64_t file_maker_needed(uint64_t segment_bytes, uint64_t spare_bytes, bool is_last_resort)
{
    return segment_bytes + (is_last_resort ? ARCHIVE_MARGIN_BYTES : segment_bytes) + spare_bytes;
}

struct file_needs {
    size_t entry_bytes;   /* an entry of this size must fit into the segment */
    uint64_t least_bytes; /* a lack of space makes the segment no smaller than this */
    uint64_t spare_bytes; /* of the disk, which must be left for the next snapshot */
    bool is_last_resort;  /* no space has to be left for a second segment */
    size_t waiting_bytes; /* of the last entry that did not fit; replaces entry_bytes for a small archive */
    bool is_quiet;        /* the log does not fill its segments, so the smallest size will do */
};

/* Asks for a segment with the number, data id and version of this header. */
void file_maker_make(struct file_maker *maker, const struct segment_header *header, struct file_needs needs);

/* Says that the segment which was asked for last is late. Does nothing if it is finished. */
void file_maker_hurry(struct file_maker *maker);

void file_maker_close(struct file_maker *maker);   /* ends the thread after all that was asked for; twice is harmless */
void file_maker_join(struct file_maker *maker);    /* frees the maker; call it after LETTER_FILE_MAKER_ENDED */
void file_maker_abandon(struct file_maker *maker); /* leaves a thread alone that hangs, as scribe_abandon() does */

#endif
