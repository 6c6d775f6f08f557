#include "store/types/xentry.h"

#include "base/buffer.h"
#include "base/bytes.h"

#define LONG_FIELD      255
#define LONG_NAME_BYTES 8
#define NAME_BYTES_MAX  9
#define LARGE_SEQUENCE  240
#define SHAPE_FIRST     240
#define SHAPES_MAX      (LONG_FIELD - SHAPE_FIRST)
#define SHAPES_ORDER    UINT64_MAX
#define SHAPE_BYTES_MAX 1024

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

static struct text shape_named(const struct collection *stream, uint8_t name)
{
    return tree_get(&stream->side, SHAPES_ORDER, (struct text){&name, 1});
}

struct xfields xentry_fields(struct xentry_reader *reader, struct item entry)
{
    struct text row = entry.value;
    if (is_long(entry) || row.size == 0 || row.bytes[0] < SHAPE_FIRST || row.bytes[0] == LONG_FIELD)
        return (struct xfields){.row = row};
    if (reader->shape_name != row.bytes[0])
        reader->shape = shape_named(reader->stream, reader->shape_name = row.bytes[0]);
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

size_t xentry_shape_count(const struct collection *stream)
{
    size_t rank;
    tree_seek(&stream->side, SHAPES_ORDER, NO_TEXT, &rank);
    return stream->side.tally.count - rank;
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
    uint8_t name = SHAPE_FIRST;
    for (struct text shape; name < SHAPE_FIRST + SHAPES_MAX && (shape = shape_named(stream, name)).size > 0; name++)
        if (has_fields(shape, 1, fields, count))
            return name;
    if (name == SHAPE_FIRST + SHAPES_MAX || !is_worth_a_shape(stream, fields, count))
        return 0;
    struct mailraft_buffer shape = {.bytes = NULL};
    put_row(&shape, fields, 0, count, 2);
    tree_put(stream->forest, &stream->side, (struct item){SHAPES_ORDER, {&name, 1}, {shape.bytes, shape.size}});
    buffer_fini(&shape);
    return name;
}

/* ---- Changing ---- */

void xentry_add(struct collection *stream, xid id, const struct text *fields, size_t count)
{
    bool as_long = !stream->forest->is_compact || is_long_at(stream, xid_ms(id));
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
    size_t shapes = collection_count(stream) == 0 ? xentry_shape_count(stream) : 0;
    if (shapes > 0)
        tree_splice(stream->forest, &stream->side, stream->side.tally.count - shapes, shapes, NULL);
}
