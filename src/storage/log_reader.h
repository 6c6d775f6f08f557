/* log_reader.h - a thread that reads old entries from the segments of the log (segment.h), and removes the segments
 * that nobody needs any more. Followers that are far behind need old entries, and so does a state machine that has just
 * started. The thread reads frames that the catalog lists as durable, while the scribe writes new ones.
 *
 * Letters:   each LETTER_READ_ENTRIES is answered by a LETTER_ENTRIES_READ with the same number, in the inner lane of
 *            `answers`. The first failure is reported by a LETTER_FAILED in the control lane (DAMAGED_ERROR if the log
 *            is not as it was written, STORAGE_ERROR if a read failed). After that, nothing is answered. After
 *            log_reader_close() the last letter is LETTER_LOG_READER_ENDED, in the control lane. It may therefore be
 *            taken before the last answers.
 * Salvage:   for a request that allows it, damage is no failure. The answer reports it, and has the wanted entries as
 *            far as they are whole, even if their frame is not.
 * Scrub:     a LETTER_SCRUB comes back as a LETTER_SCRUBBED, in the inner lane. Its run is read from the disk, and
 *            stays neither in this cache nor in the kernel's. No error of the scrub is a failure of the reader.
 * Cache:     the runs of frames that were read last stay in memory: at most LOG_READER_RUNS_MAX of them, with at most
 *            LOG_READER_BYTES_MAX of entries. The last one always stays, however large it is. So several followers, who
 *            each get a run in small portions, do not cause a read for each portion.
 * Threads:   any thread may call these functions. Only the reader's own thread touches the disk. */
#ifndef STORAGE_LOG_READER_H
#define STORAGE_LOG_READER_H

#include "base/cargo/catalog.h"
#include "base/disk.h"
#include "base/pile.h"

#define LOG_READER_RUNS_MAX  4
#define LOG_READER_BYTES_MAX (8u * 1024 * 1024)

struct log_reader;

/* Starts the thread. answers: borrowed until log_reader_join() returns, or for ever after log_reader_abandon(). Raises
 * SERVER_ERROR if no thread can be started. */
struct log_reader *log_reader_start(const char *data_dir, struct pile *answers, struct mailraft_error *err);

/* Asks for the entries place->first to place->last. The rest of *place is the run from the catalog that holds them. The
 * answer contains the first of them, and as many of the next ones as fit into bytes_max bytes together with it. */
void log_reader_read(struct log_reader *reader, uint64_t number, const struct run *place, size_t bytes_max,
                     bool salvages);

/* Takes over a LETTER_SCRUB, and checks the run that it names. */
void log_reader_scrub(struct log_reader *reader, struct letter *step);

/* Retires all segments before this one (archive.h), after all reads that were asked for earlier. A segment that cannot
 * be removed stays, and the next start of the node removes it. */
void log_reader_remove(struct log_reader *reader, uint64_t first_kept);

void log_reader_close(struct log_reader *reader);   /* ends the thread after all that was asked for */
void log_reader_join(struct log_reader *reader);    /* frees the reader; call it after LETTER_LOG_READER_ENDED */
void log_reader_abandon(struct log_reader *reader); /* leaves a thread alone that hangs, as scribe_abandon() does */

/* Reads the entries place->first to place->last in the calling thread, without a reader. The caller frees them. Returns
 * NULL after a failure. */
struct batch *log_reader_read_now(const char *data_dir, const struct run *place, struct mailraft_error *err);

#endif
