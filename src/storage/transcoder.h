/* transcoder.h - reads a snapshot's file through a converter (struct snapshot_converter), in parts of a bounded size.
 *
 * Errors:    those of snapshot.h and of the converter.
 * Threads:   one at a time may use a transcoder. */
#ifndef STORAGE_TRANSCODER_H
#define STORAGE_TRANSCODER_H

#include "storage/snapshot.h"

struct transcoder;

/* Takes over the open file. Returns NULL after a failure. */
struct transcoder *transcoder_open(struct disk_file *file, const char *path, const struct snapshot_converter *converter,
                                   struct mailraft_error *err);
void transcoder_close(struct transcoder *transcoder); /* NULL is fine */

/* Appends at most SNAPSHOT_PART_BYTES to `part`. The work of a call is bounded, too, so a part may be empty before the
 * last one. */
bool transcoder_read(struct transcoder *transcoder, struct mailraft_buffer *part, bool *is_last,
                     struct mailraft_error *err);

/* These describe the output after its last part. The converter's last call must have given at least 8 bytes. */
uint64_t transcoder_size(const struct transcoder *transcoder);
uint64_t transcoder_tail(const struct transcoder *transcoder); /* the last 8 bytes, little-endian */

/* Returns how many bytes are read, but not converted. A call of transcoder_read() ends before it converts a portion of
 * more than SNAPSHOT_PART_BYTES, so that the caller can check its memory. The converter must have `held_bytes`. */
size_t transcoder_held_bytes(const struct transcoder *transcoder);

#endif
