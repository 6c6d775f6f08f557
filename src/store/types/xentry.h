/* xentry.h - the entries of a stream, as items of its collection (xstream.h).
 *
 * The order of an item is the time of the entry's id. The name is its sequence number. The value is a *row* of the
 * fields and their values, each behind its size: one byte, or 255 and a u32. An entry has one of two forms:
 *
 *     long    The sequence number is a big-endian u64. All entries have this form below FEATURE_COMPACT.
 *     short   The sequence number is empty for 0, and one byte below 240. A larger one is 240 + N, and its last N
 *             bytes, big-endian. N is never 7, so only a long name has 8 bytes. The row may leave out the fields.
 *
 * Order:     long entries come before short ones, and all entries of one millisecond have the same form.
 * Shapes:    most entries of a stream have the same fields. A *shape* is a row of such fields, without values. If a
 *            short entry begins with a byte from 240 to 254, that is the name of a shape, and only the values follow.
 *            Shapes are the last items of the side tree. An unused one stays only in a long stream. */
#ifndef STORE_XENTRY_H
#define STORE_XENTRY_H

#include "data/collection.h"

__extension__ typedef unsigned __int128 xid; /* of an entry: its time in ms, and below it 64 bits of sequence number */

xid xid_of(uint64_t ms, uint64_t sequence);
uint64_t xid_ms(xid id);

/* The fields and values of an entry that were not taken yet. They are borrowed until the stream changes. */
struct xfields {
    struct text shape, row; /* the shape is empty if the entry has none */
    size_t taken;
};

void xentry_add(struct collection *stream, xid id, const struct text *fields, size_t count); /* id: the highest yet */
void xentry_remove(struct collection *stream, size_t rank, size_t count);

/* Sets *rank to the number of entries before an id, and returns whether there is one with this id. */
bool xentry_seek(const struct collection *stream, xid id, size_t *rank);

xid xentry_id(struct item entry);

/* Reads the fields of entries, and remembers the last shape. Set `stream` and leave the rest zero. A reader is valid
 * until the stream changes. */
struct xentry_reader {
    const struct collection *stream;
    uint8_t shape_name;
    struct text shape;
};

struct xfields xentry_fields(struct xentry_reader *reader, struct item entry);
bool xfields_take(struct xfields *fields, struct text *next); /* a field, then its value; false at the end */
size_t xfields_count(struct xfields fields);                  /* of all fields and values */
size_t xfields_bytes(struct xfields fields);                  /* roughly their size */

size_t xentry_shape_count(const struct collection *stream);
size_t
xentry_shared_bytes(const struct collection *stream); /* that the entries leave to their shapes; reads them all */

#endif
