#include "store/types/xentry.h"

#include "base/buffer.h"
#include "base/bytes.h"

#define LONG_FIELD      255
#define LONG_NAME_BYTES 8
#define NAME_BYTES_MAX  9
#define LARGE_SEQUENCE  240
#define SHAPE_FIRST     240
#define SHAPES_ORDER    UINT64_MAX
#define SHAPE_BYTES_MAX 1024

#define SAVED_BYTES 4 /* by the short name of an entry, roughly */

/* Fields become a shape if one of this many last entries has them, too. A shorter stream gets no shape. */
#define NEIGHBOURS 16

static const struct text NO_TEXT;

/* ---- Ids ---- */

xid xid_of(uint64_t ms, uint64_t sequence)
{
    return (xid)ms << 64 | sequence;
}

uint64_t xid_ms(xid id)
{
    return (uint64_t)(id >> 64);
}

static bool is_long(struct item entry)
{
    return entry.name.size == LONG_NAME_BYTES;
}

/* Returns whether the entries of a millisecond are long. If it has none, either form finds their place. */
static bool is_long_at(const struct collection *stream, uint64_t ms)
{
    size_t rank;
    if (!is_long(tree_at(&stream->items, 0)))
        return false;
    tree_seek(&stream->items, ms, NO_TEXT, &rank);
    return is_long(tree_at(&stream->items, rank));
}

/* Returns the name for a sequence number. It lies somewhere in `bytes`. */
static struct text name_for(uint8_t bytes[NAME_BYTES_MAX], uint64_t sequence, bool as_long)
{
    bytes_put_u64(bytes + 1, __builtin_bswap64(sequence));
    size_t size = as_long ? LONG_NAME_BYTES : sequence == 0 ? 0 : 8 - (size_t)__builtin_clzll(sequence) / 8;
    if (!as_long && sequence >= LARGE_SEQUENCE) {
        size += size + 1 == LONG_NAME_BYTES;
        bytes[NAME_BYTES_MAX - 1 - size] = (uint8_t)(LARGE_SEQUENCE + size);
        size++;
    }
    return (struct text){bytes + NAME_BYTES_MAX - size, size};
}

xid xentry_id(struct item entry)
{
    uint64_t sequence = 0;
    for (size_t i = entry.name.size > 1 && !is_long(entry); i < entry.name.size; i++)
        sequence = sequence << 8 | entry.name.bytes[i];
    return xid_of(entry.order, sequence);
}

bool xentry_seek(const struct collection *stream, xid id, size_t *rank)
{
    uint8_t bytes[NAME_BYTES_MAX];
    return tree_seek(&stream->items, xid_ms(id), name_for(bytes, (uint64_t)id, is_long_at(stream, xid_ms(id))), rank);
}

/* ---- Rows ---- */

/* size_max: a larger field gets its size as a u32. */
static void put_field(struct mailraft_buffer *row, struct text field, size_t size_max)
{
    uint8_t head[5] = {field.size <= size_max ? (uint8_t)field.size : LONG_FIELD};
    bytes_put_u32(head + 1, (uint32_t)field.size);
    mailraft_buffer_put(row, head, field.size <= size_max ? 1 : sizeof head);
    mailraft_buffer_put(row, field.bytes, field.size);
}

/* Puts every `step`th one of the fields and values. */
static void put_row(struct mailraft_buffer *row, const struct text *fields, size_t first, size_t count, size_t step)
{
    for (size_t i = first; i < count; i += step)
        put_field(row, fields[i], LONG_FIELD - 1);
}

static inline bool take_field(struct text *row, struct text *field)
{
    size_t head = row->size > 0 && row->bytes[0] == LONG_FIELD ? 5 : 1;
    if (row->size < head)
        return false;
    *field = (struct text){row->bytes + head, head == 1 ? row->bytes[0] : bytes_get_u32(row->bytes + 1)};
    if (field->size > row->size - head)
        return false;
    *row = (struct text){field->bytes + field->size, row->size - head - field->size};
    return true;
}

/* Returns the name of an entry's shape, or 0. */
static uint8_t shape_in(struct item entry)
{
    uint8_t first = is_long(entry) || entry.value.size == 0 ? 0 : entry.value.bytes[0];
    return first >= SHAPE_FIRST && first != LONG_FIELD ? first : 0;
}

struct xfields xentry_fields(struct xentry_reader *reader, struct item entry)
{
    struct text row = entry.value;
    if (shape_in(entry) == 0)
        return (struct xfields){.row = row};
    if (reader->shape_name != row.bytes[0]) {
        reader->shape_name = row.bytes[0];
        reader->shape = tree_get(&reader->stream->side, SHAPES_ORDER, (struct text){row.bytes, 1});
    }
    return (struct xfields){.shape = reader->shape, .row = {row.bytes + 1, row.size - 1}};
}

bool xfields_take(struct xfields *fields, struct text *next)
{
    bool is_in_shape = fields->taken++ % 2 == 0 && fields->shape.size > 0;
    return is_in_shape ? take_field(&fields->shape, next) : take_field(&fields->row, next);
}

size_t xfields_count(struct xfields fields)
{
    size_t count = 0;
    for (struct text next; take_field(&fields.shape, &next) || take_field(&fields.row, &next);)
        count++;
    return count;
}

size_t xfields_bytes(struct xfields fields)
{
    return fields.shape.size + fields.row.size;
}

/* ---- Shapes ---- */

/* Returns the rank of the first shape in the side tree. */
static size_t first_shape(const struct collection *stream)
{
    size_t rank;
    tree_seek(&stream->side, SHAPES_ORDER, NO_TEXT, &rank);
    return rank;
}

size_t xentry_shape_count(const struct collection *stream)
{
    return stream->side.tally.count - first_shape(stream);
}

static uint8_t name_of_shape(struct item shape)
{
    return shape.name.size > 0 ? shape.name.bytes[0] : 0;
}

/* Returns the bit of a shape in a set of shapes, or 0 for no shape. */
static unsigned bit_of(uint8_t name)
{
    return name >= SHAPE_FIRST ? 1u << (name - SHAPE_FIRST) : 0;
}

size_t xentry_shared_bytes(const struct collection *stream)
{
    struct tree_reader entries = {.tree = &stream->items};
    struct xentry_reader shapes = {.stream = stream};
    size_t bytes = 0, count = xentry_shape_count(stream) > 0 ? collection_count(stream) : 0;
    for (size_t i = 0; i < count; i++)
        bytes += xentry_fields(&shapes, tree_read(&entries, i)).shape.size;
    return bytes;
}

/* Returns whether a row has exactly the given fields. step: 1 for a shape, and 2 for a row with values. */
static bool has_fields(struct text row, size_t step, const struct text *fields, size_t count)
{
    struct text next;
    for (size_t i = 0; i < count; i += 2)
        if (!take_field(&row, &next) || !text_equals(next, fields[i]) || (step == 2 && !take_field(&row, &next)))
            return false;
    return row.size == 0;
}

static bool is_worth_a_shape(const struct collection *stream, const struct text *fields, size_t count)
{
    struct xentry_reader reader = {.stream = stream};
    size_t length = collection_count(stream), bytes = 0;
    for (size_t i = 0; i < count; i += 2)
        bytes += 1 + fields[i].size;
    for (size_t back = 1; back <= NEIGHBOURS && length >= NEIGHBOURS && bytes <= SHAPE_BYTES_MAX; back++) {
        struct xfields other = xentry_fields(&reader, tree_at(&stream->items, length - back));
        if (other.shape.size == 0 && has_fields(other.row, 2, fields, count))
            return true;
    }
    return false;
}

/* Returns the name of the shape with these fields, or 0. Makes the shape if that is worthwhile. */
static uint8_t shape_for(struct collection *stream, const struct text *fields, size_t count)
{
    unsigned used = 0;
    for (size_t rank = first_shape(stream); rank < stream->side.tally.count; rank++) {
        struct item shape = tree_at(&stream->side, rank);
        if (has_fields(shape.value, 1, fields, count))
            return name_of_shape(shape);
        used |= bit_of(name_of_shape(shape));
    }
    uint8_t name = (uint8_t)(SHAPE_FIRST + __builtin_ctz(~used));
    if (name < SHAPE_FIRST || name == LONG_FIELD || !is_worth_a_shape(stream, fields, count))
        return 0;
    struct mailraft_buffer shape = {.bytes = NULL};
    put_row(&shape, fields, 0, count, 2);
    tree_put(stream->forest, &stream->side, (struct item){SHAPES_ORDER, {&name, 1}, {shape.bytes, shape.size}});
    buffer_fini(&shape);
    return name;
}

/* Removes the shapes that no entry uses, unless they take less than the short names have saved. So only a stream of a
 * few thousand entries is ever searched. */
static void drop_unused_shapes(struct collection *stream)
{
    size_t first = first_shape(stream), bytes = 0;
    unsigned unused = 0;
    for (size_t rank = first; rank < stream->side.tally.count; rank++) {
        struct item shape = tree_at(&stream->side, rank);
        bytes += tree_item_bytes(shape);
        unused |= bit_of(name_of_shape(shape));
    }
    if (bytes <= SAVED_BYTES * collection_count(stream))
        return;
    struct tree_reader reader = {.tree = &stream->items};
    for (size_t rank = collection_count(stream); rank > 0 && unused != 0; rank--)
        unused &= ~bit_of(shape_in(tree_read(&reader, rank - 1)));
    for (size_t rank = stream->side.tally.count; rank > first; rank--)
        if ((unused & bit_of(name_of_shape(tree_at(&stream->side, rank - 1)))) != 0)
            tree_splice(stream->forest, &stream->side, rank - 1, 1, NULL);
}

/* ---- Changing ---- */

/* A very large sequence number is shorter in the long form. That form may go on until the first short entry. */
static bool needs_long_form(const struct collection *stream, xid id)
{
    size_t count = collection_count(stream);
    return !stream->forest->is_compact || is_long_at(stream, xid_ms(id)) ||
           ((uint64_t)id >> 48 != 0 && (count == 0 || is_long(tree_at(&stream->items, count - 1))));
}

void xentry_add(struct collection *stream, xid id, const struct text *fields, size_t count)
{
    bool as_long = needs_long_form(stream, id);
    uint8_t name[NAME_BYTES_MAX], shape = as_long || count == 0 ? 0 : shape_for(stream, fields, count);
    struct mailraft_buffer row = {.bytes = NULL};
    if (shape != 0)
        mailraft_buffer_put(&row, &shape, 1);
    else if (count > 0)
        put_field(&row, fields[0], as_long ? LONG_FIELD - 1 : SHAPE_FIRST - 1);
    put_row(&row, fields, 1, count, shape != 0 ? 2 : 1);
    collection_splice(stream, SIZE_MAX, 0,
                      &(struct item){xid_ms(id), name_for(name, (uint64_t)id, as_long), {row.bytes, row.size}});
    buffer_fini(&row);
}

void xentry_remove(struct collection *stream, size_t rank, size_t count)
{
    collection_splice(stream, rank, count, NULL);
    drop_unused_shapes(stream);
}
