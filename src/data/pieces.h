/* pieces.h - a large value, as a row of pieces of PIECE_BYTES each. The last piece may be smaller.
 *
 * Copies of a value share its pieces. A change copies only the shared pieces that it changes. So its cost depends on
 * what it changes, and not on how large the value is, even while a snapshot still needs the old value.
 *
 * Ownership: a row has references, and so has each piece. The last pieces_drop() frees the row.
 * Threads:   one at a time may use a row, and all rows that share pieces with it. */
#ifndef DATA_PIECES_H
#define DATA_PIECES_H

#include "resp/text.h"

#define PIECE_BYTES (64 * 1024)

struct pieces;

struct pieces *pieces_new(struct text value); /* a copy of the value, with one reference */
struct pieces *pieces_hold(struct pieces *pieces);
void pieces_drop(struct pieces *pieces);

/* Writes a part of the value, beginning at an offset. A value that is too short grows, with zeros in front of the part.
 * Takes over the caller's reference, and returns one to the changed row. part: must not lie in this value. */
struct pieces *pieces_write(struct pieces *pieces, size_t offset, struct text part);

/* Returns the bytes from an offset, which lies in the value, to the end of its piece. */
struct text pieces_at(const struct pieces *pieces, size_t offset);

/* Returns the fingerprint of the value (fingerprint.h), which is kept up to date with every change. */
uint64_t pieces_fingerprint(const struct pieces *pieces);

/* Returns how much memory a value of this size takes if it shares no pieces. */
size_t pieces_memory(size_t size);

#endif
