/* spill.h - keeps the portions of a snapshot in a nameless file.
 *
 * Errors:    STORAGE_ERROR. */
#ifndef MAILRAFTD_SPILL_H
#define MAILRAFTD_SPILL_H

#include <stdio.h>

#include "base/buffer.h"
#include "base/error.h"
#include "mailraftd/backups/sync_steps.h"

/* Makes the file in $TMPDIR or /var/tmp, or else in another folder. The folder must be on a disk, and have well over
 * this many bytes free. Returns NULL after an error. The caller closes the file. */
FILE *spill_create(const char *other_folder, uint64_t bytes, struct mailraft_error *err);

/* After the last portion, the next read returns the first one. frees: the portion is not needed again. */
bool spill_write(FILE *file, struct sync_steps *steps, const struct mailraft_buffer *portion, bool more,
                 struct mailraft_error *err);
bool spill_read(FILE *file, bool frees, struct mailraft_buffer *portion, bool *more, struct mailraft_error *err);

#endif
