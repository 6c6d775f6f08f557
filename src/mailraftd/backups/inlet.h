/* inlet.h - reads what a user names as input, once and from its beginning: a file, a pipe, or "-" for standard input.
 * Bytes that are packed with gzip are unpacked.
 *
 * Errors:    reading raises DAMAGED_ERROR, also if packed bytes are cut off, or if anything else follows them. */
#ifndef MAILRAFTD_INLET_H
#define MAILRAFTD_INLET_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

struct inlet;

bool inlet_is_needed(const char *path);   /* the path is "-", a pipe or a packed file */
const char *inlet_name(const char *path); /* for messages */

/* Returns NULL after raising an error of this class. Refuses a folder and a terminal. path: borrowed until the end. */
struct inlet *inlet_open(const char *path, const struct mailraft_error_class *class, struct mailraft_error *err);
void inlet_close(struct inlet *inlet); /* NULL is fine */

uint64_t inlet_size(const struct inlet *inlet); /* of a file that is not packed; otherwise 0 */

/* Reads the next bytes, as `read` of struct snapshot_source does. *got is less than size only at the end. */
bool inlet_read(void *inlet, void *bytes, size_t size, size_t *got, struct mailraft_error *err);

#endif
