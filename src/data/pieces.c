#include "data/pieces.h"

#include <string.h>
#include <sys/param.h>

#include "base/memory.h"
#include "data/fingerprint.h"

#define STEP_BYTES 4096 /* the room of a piece is a multiple of this, so that a value can grow byte by byte */
#define HEAD_BYTES 32   /* counted for each piece: its head, its place in the row, and malloc's header */

struct piece {
    unsigned references; /* how many rows it belongs to */
    uint64_t fingerprint;
    uint8_t *bytes; /* allocated apart, because PIECE_BYTES fills a size class of malloc exactly */
};

struct pieces {
    unsigned references;
    size_t room; /* of list; a power of two */
    size_t size; /* of the whole value */
    uint64_t fingerprint;
    struct piece *list[];
};

static size_t count_of(size_t size)
{
    return (size + PIECE_BYTES - 1) / PIECE_BYTES;
}

/* Returns how many bytes a value of this size has in its piece number i. */
static size_t size_at(size_t size, size_t i)
{
    return size <= i * PIECE_BYTES ? 0 : MIN(size - i * PIECE_BYTES, PIECE_BYTES);
}

static size_t room_for(size_t size)
{
    return (size + STEP_BYTES - 1) / STEP_BYTES * STEP_BYTES;
}

size_t pieces_memory(size_t size)
{
    return room_for(size) + count_of(size) * HEAD_BYTES;
}

/* ---- References ---- */

struct pieces *pieces_hold(struct pieces *pieces)
{
    pieces->references++;
    return pieces;
}

static void piece_drop(struct piece *piece)
{
    if (--piece->references > 0)
        return;
    memory_free(piece->bytes);
    memory_free(piece);
}

void pieces_drop(struct pieces *pieces)
{
    if (--pieces->references > 0)
        return;
    for (size_t i = 0; i < count_of(pieces->size); i++)
        piece_drop(pieces->list[i]);
    memory_free(pieces);
}

/* ---- Writing ---- */

/* Returns an unshared row with the same value, and with room for `count` pieces. Takes over the caller's reference. */
static struct pieces *own_row(struct pieces *pieces, size_t count)
{
    size_t room = pieces->room;
    while (room < count)
        room *= 2;
    if (pieces->references == 1) {
        if (room > pieces->room)
            pieces = memory_resize(pieces, sizeof *pieces + room * sizeof *pieces->list);
        pieces->room = room;
        return pieces;
    }
    struct pieces *copy = memory_resize(NULL, sizeof *copy + room * sizeof *copy->list);
    *copy = (struct pieces){1, room, pieces->size, pieces->fingerprint};
    for (size_t i = 0; i < count_of(pieces->size); i++) {
        copy->list[i] = pieces->list[i];
        copy->list[i]->references++;
    }
    pieces->references--;
    return copy;
}

/* Returns a piece of the row that no other row has, with room for `size` bytes. Its first `kept` bytes stay. */
static struct piece *own_piece(struct pieces *pieces, size_t i, size_t kept, size_t size)
{
    struct piece **piece = &pieces->list[i];
    if (kept > 0 && (*piece)->references == 1) {
        if (room_for(size) > room_for(kept))
            (*piece)->bytes = memory_resize((*piece)->bytes, room_for(size));
        return *piece;
    }
    struct piece *copy = memory_resize(NULL, sizeof *copy);
    *copy = (struct piece){.references = 1, .bytes = memory_resize(NULL, room_for(size))};
    if (kept > 0) {
        memcpy(copy->bytes, (*piece)->bytes, kept);
        piece_drop(*piece);
    }
    return *piece = copy;
}

/* Writes what belongs into one piece. old_size: of the value before it grew. */
static void write_piece(struct pieces *pieces, size_t i, size_t old_size, size_t offset, struct text part)
{
    size_t begin = i * PIECE_BYTES, kept = size_at(old_size, i), size = size_at(pieces->size, i);
    size_t from = offset > begin ? MIN(offset - begin, size) : 0;
    if (kept > 0)
        pieces->fingerprint -= pieces->list[i]->fingerprint;
    struct piece *piece = own_piece(pieces, i, kept, size);
    if (from > kept)
        memset(piece->bytes + kept, 0, from - kept);
    size_t done = begin + from - offset; /* of the part; meaningless if none of it belongs here */
    if (from < size)
        memcpy(piece->bytes + from, part.bytes + done, MIN(size - from, part.size - done));
    piece->fingerprint = fingerprint_of_piece((struct text){piece->bytes, size}, i);
    pieces->fingerprint += piece->fingerprint;
}

struct pieces *pieces_write(struct pieces *pieces, size_t offset, struct text part)
{
    size_t old_size = pieces->size, end = offset + part.size;
    if (part.size == 0 && end <= old_size)
        return pieces;
    pieces = own_row(pieces, count_of(end));
    if (end > old_size)
        pieces->size = end;
    for (size_t i = MIN(offset, old_size) / PIECE_BYTES; i < count_of(end); i++)
        write_piece(pieces, i, old_size, offset, part);
    return pieces;
}

struct pieces *pieces_new(struct text value)
{
    struct pieces *pieces = memory_new(sizeof *pieces + sizeof *pieces->list);
    pieces->references = 1;
    pieces->room = 1;
    return pieces_write(pieces, 0, value);
}

/* ---- Reading ---- */

struct text pieces_at(const struct pieces *pieces, size_t offset)
{
    size_t i = offset / PIECE_BYTES, skipped = offset % PIECE_BYTES;
    return (struct text){pieces->list[i]->bytes + skipped, size_at(pieces->size, i) - skipped};
}

uint64_t pieces_fingerprint(const struct pieces *pieces)
{
    return pieces->fingerprint;
}
