/* archivist.h - a thread that keeps the archive (archive.h) small, and finds out how far back it reaches.
 *
 * Segments:  each is repacked (repack.h) about a second after it was retired. If that fails, the archivist tries again
 *            later.
 * Snapshots: a node may write one when its log has grown by a quarter of the data. That counts the padding, so an idle
 *            node writes far more than the repacked log needs. Each dump and each backup leaves one, too. Such a
 *            snapshot is removed if it is larger than the log since the last one that stays. That one must be whole,
 *            and the log must lead from there without a gap, so no moment is lost. But two that stay are at most
 *            the archive's age apart, because otherwise nothing could ever be trimmed.
 * Reach:     is the oldest moment that can be restored: that of the first entry, or of the oldest whole snapshot. It
 *            follows from the files alone, so it is right after a restart, too. Moments before a gap do not count.
 * Letters:   a LETTER_HISTORY reports the reach whenever it was measured: at the start, after files were retired or
 *            removed, and every ten seconds. After archivist_close(), the last letter is LETTER_ARCHIVIST_ENDED.
 * Threads:   any thread may call these functions. Only the archivist's own thread touches the disk, and no other thread
 *            waits for it. */
#ifndef STORAGE_ARCHIVIST_H
#define STORAGE_ARCHIVIST_H

#include "base/log.h"
#include "base/pile.h"

struct archivist;

/* Starts the thread. age_us: how far back the archive should reach; more than 0. answers and log: borrowed until
 * archivist_join() returns, or for ever after archivist_abandon(). Raises SERVER_ERROR if no thread can be started. */
struct archivist *archivist_start(const char *data_dir, int64_t age_us, struct pile *answers, struct log *log,
                                  struct mailraft_error *err);

void archivist_close(struct archivist *archivist);   /* ends the thread; what is not complete is given up */
void archivist_join(struct archivist *archivist);    /* frees the archivist; call it after LETTER_ARCHIVIST_ENDED */
void archivist_abandon(struct archivist *archivist); /* leaves a thread alone that hangs, as scribe_abandon() does */

#endif
