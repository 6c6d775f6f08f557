#include "rdb/rdb_writer.h"

#include <sys/param.h>

#include "base/bytes.h"
#include "rdb/format.h"

/* A stream's node ends beyond either limit, as in Redis. If the count is known, all nodes get equally many entries. */
#define NODE_ENTRIES 100
#define NODE_BYTES   4096

/* ---- Numbers and strings ---- */

static void put_number(struct mailraft_buffer *out, uint64_t number, size_t size)
{
    uint8_t bytes[8];
    bytes_put_u64(bytes, number);
    mailraft_buffer_put(out, bytes, size);
}

static void put_length(struct mailraft_buffer *out, uint64_t length)
{
    if (length < 1 << 6) {
        put_number(out, length, 1);
    } else if (length < 1 << 14) {
        put_number(out, __builtin_bswap16((uint16_t)(length | 1 << 14)), 2);
    } else {
        size_t size = length <= UINT32_MAX ? 4 : 8;
        put_number(out, size == 4 ? RDB_LENGTH32 : RDB_LENGTH64, 1);
        put_number(out, __builtin_bswap64(length) >> (64 - 8 * size), size);
    }
}

static void insert_count(struct mailraft_buffer *out, struct rdb_count count)
{
    uint8_t length[9];
    size_t end = out->size;
    put_length(out, count.count);
    size_t size = out->size - end;
    memcpy(length, out->bytes + end, size);
    memmove(out->bytes + count.at + size, out->bytes + count.at, end - count.at);
    memcpy(out->bytes + count.at, length, size);
}

static void put_string(struct mailraft_buffer *out, struct text text)
{
    put_length(out, text.size);
    mailraft_buffer_put(out, text.bytes, text.size);
}

static void put_id(struct mailraft_buffer *out, rdb_id id)
{
    put_length(out, (uint64_t)(id >> 64));
    put_length(out, (uint64_t)id);
}

static void put_raw_id(struct mailraft_buffer *out, rdb_id id)
{
    put_number(out, __builtin_bswap64((uint64_t)(id >> 64)), 8);
    put_number(out, __builtin_bswap64((uint64_t)id), 8);
}

/* ---- The entries of streams (stream_reader.h) ---- */

/* The node's usual names are those of its first entry. But every entry repeats its own. */
static void end_node(struct rdb_writer *writer)
{
    struct listpack head = {.count = 0};
    if (writer->node_length == 0)
        return;
    listpack_put_integer(&head, (int64_t)writer->node_length);
    listpack_put_integer(&head, 0);
    mailraft_buffer_put(&head.bytes, writer->names.bytes.bytes, writer->names.bytes.size);
    head.count += writer->names.count;
    put_length(&writer->out, sizeof(rdb_id));
    put_raw_id(&writer->out, writer->node_id);
    size_t at = writer->out.size;
    listpack_join(&head, &writer->entries, &writer->out);
    insert_count(&writer->out, (struct rdb_count){at, writer->out.size - at});
    buffer_fini(&head.bytes);
    writer->node_length = 0;
    writer->items.count++;
}

static void begin_node(struct rdb_writer *writer, const struct rdb_part *entry)
{
    buffer_clear(&writer->names.bytes);
    writer->names.count = 0;
    writer->names.has_short_form = writer->entries.has_short_form = writer->has_short_form;
    listpack_put_integer(&writer->names, (int64_t)entry->count / 2);
    for (size_t i = 0; i < entry->count; i += 2)
        listpack_put(&writer->names, entry->fields[i]);
    listpack_put_integer(&writer->names, 0);
    writer->node_id = entry->id;
}

bool rdb_is_disputed(const struct rdb_part *part)
{
    for (size_t i = 0; part->kind == RDB_ENTRY && i < part->count; i++)
        if (listpack_is_disputed(part->fields[i]))
            return true;
    return false;
}

static void put_entry(struct rdb_writer *writer, const struct rdb_part *entry)
{
    struct listpack *entries = &writer->entries;
    if (writer->length++ == 0)
        writer->first_id = entry->id;
    if (writer->node_length++ == 0)
        begin_node(writer, entry);
    listpack_put_integer(entries, 0);
    listpack_put_integer(entries, (int64_t)((uint64_t)(entry->id >> 64) - (uint64_t)(writer->node_id >> 64)));
    listpack_put_integer(entries, (int64_t)((uint64_t)entry->id - (uint64_t)writer->node_id));
    listpack_put_integer(entries, (int64_t)entry->count / 2);
    for (size_t i = 0; i < entry->count; i++)
        listpack_put(entries, entry->fields[i]);
    listpack_put_integer(entries, (int64_t)entry->count + 4);
    if (writer->node_length == writer->node_entries || (!writer->is_counted && entries->bytes.size > NODE_BYTES))
        end_node(writer);
}

static void put_head(struct rdb_writer *writer, const struct rdb_part *head)
{
    struct mailraft_buffer *out = &writer->out;
    end_node(writer);
    if (!writer->is_counted)
        insert_count(out, writer->items);
    put_length(out, writer->length);
    put_id(out, head->id);
    put_id(out, writer->first_id);
    put_id(out, head->deleted_id);
    put_length(out, head->count < INT64_MAX ? head->count : INT64_MAX); /* as XSETID takes it */
    writer->items = (struct rdb_count){out->size, 0};
}

/* ---- The groups of streams ---- */

static void end_consumer(struct rdb_writer *writer)
{
    if (writer->consumer_count > 0)
        insert_count(&writer->consumers, writer->owned);
}

static void end_group(struct rdb_writer *writer)
{
    if (writer->items.count == 0)
        return;
    end_consumer(writer);
    insert_count(&writer->out, writer->pending);
    put_length(&writer->out, writer->consumer_count);
    mailraft_buffer_put(&writer->out, writer->consumers.bytes, writer->consumers.size);
    buffer_clear(&writer->consumers);
    writer->consumer_count = 0;
}

static void put_group(struct rdb_writer *writer, const struct rdb_part *group)
{
    end_group(writer);
    writer->items.count++;
    put_string(&writer->out, group->name);
    put_id(&writer->out, group->id);
    put_length(&writer->out, group->count);
    writer->pending = (struct rdb_count){writer->out.size, 0};
}

static void put_consumer(struct rdb_writer *writer, const struct rdb_part *consumer)
{
    end_consumer(writer);
    writer->consumer_count++;
    put_string(&writer->consumers, consumer->name);
    put_number(&writer->consumers, consumer->time_ms, 8);
    writer->owned = (struct rdb_count){writer->consumers.size, 0};
}

static void put_pending(struct rdb_writer *writer, const struct rdb_part *pending)
{
    put_raw_id(&writer->out, pending->id);
    put_number(&writer->out, pending->time_ms, 8);
    put_length(&writer->out, pending->count);
    put_raw_id(&writer->consumers, pending->id);
    writer->pending.count++;
    writer->owned.count++;
}

/* ---- Keys ---- */

static void put_element(struct rdb_writer *writer, const struct rdb_part *element)
{
    uint64_t score;
    memcpy(&score, &element->score, sizeof score);
    if (writer->has_expiring_fields && writer->dialect != RDB_FOR_VALKEY)
        put_length(&writer->out, element->time_ms < RDB_FIELD_EXPIRY_MAX ? element->time_ms : RDB_FIELD_EXPIRY_MAX);
    if (writer->type != RDB_STRING || !writer->is_counted)
        put_length(&writer->out, element->name.size);
    mailraft_buffer_put(&writer->out, element->name.bytes, element->name.size);
    if (writer->type == RDB_HASH)
        put_string(&writer->out, element->value);
    if (writer->has_expiring_fields && writer->dialect == RDB_FOR_VALKEY)
        put_number(&writer->out, element->time_ms != 0 ? element->time_ms : UINT64_MAX, 8);
    if (writer->type == RDB_ZSET)
        put_number(&writer->out, score, 8);
    writer->items.count++;
}

static void put_place(struct rdb_writer *writer, const struct rdb_key *key)
{
    if (key->database != writer->database) {
        put_number(&writer->out, RDB_SELECT, 1);
        put_length(&writer->out, writer->database = key->database);
    }
    if (key->expiry_ms != RDB_STAYS) {
        put_number(&writer->out, RDB_EXPIRY_MS, 1);
        put_number(&writer->out, (uint64_t)key->expiry_ms, 8);
    }
}

static bool begin(void *context, const struct rdb_key *key, struct mailraft_error *err)
{
    static const uint8_t ENCODINGS[] = {[RDB_STRING] = RDB_AS_STRING, [RDB_LIST] = RDB_AS_LIST,
                                        [RDB_SET] = RDB_AS_SET,       [RDB_HASH] = RDB_AS_HASH,
                                        [RDB_ZSET] = RDB_AS_ZSET_2,   [RDB_STREAM] = RDB_AS_STREAM_2};
    struct rdb_writer *writer = context;
    (void)err;
    writer->began = writer->out.size;
    writer->is_in_key = true;
    writer->is_counted = key->count > 0;
    writer->has_expiring_fields = key->has_expiring_fields;
    writer->database_before = writer->database;
    if (key->database == RDB_LIBRARIES) {
        put_number(&writer->out, RDB_FUNCTION, 1);
        writer->type = RDB_STRING;
        return true;
    }
    if (writer->is_file)
        put_place(writer, key);
    uint8_t expiring = writer->dialect == RDB_FOR_VALKEY ? RDB_AS_HASH_EXPIRING : RDB_AS_HASH_EXPIRING_2;
    put_number(&writer->out, key->has_expiring_fields ? expiring : ENCODINGS[key->type], 1);
    if (writer->is_file)
        put_string(&writer->out, key->name);
    if (key->has_expiring_fields && expiring == RDB_AS_HASH_EXPIRING_2)
        put_number(&writer->out, 1, 8); /* as the earliest expiry, so that those of the fields are plain dates */
    writer->type = key->type;
    writer->node_entries =
        writer->is_counted ? MIN(NODE_BYTES * key->count / key->bytes + 1, NODE_ENTRIES) : NODE_ENTRIES;
    if (writer->is_counted)
        put_length(&writer->out, key->type == RDB_STREAM ? howmany(key->count, writer->node_entries) : key->count);
    writer->items = (struct rdb_count){writer->out.size, 0};
    writer->length = 0;
    writer->first_id = 0;
    return true;
}

static bool put_part(void *context, const struct rdb_part *part, struct mailraft_error *err)
{
    static void (*const PUT[])(struct rdb_writer *, const struct rdb_part *) = {
        [RDB_ELEMENT] = put_element, [RDB_ENTRY] = put_entry,       [RDB_HEAD] = put_head,
        [RDB_GROUP] = put_group,     [RDB_CONSUMER] = put_consumer, [RDB_PENDING] = put_pending};
    (void)err;
    PUT[part->kind](context, part);
    return true;
}

/* Adds the bytes from `began` on to the checksum. */
static void sum(struct rdb_writer *writer)
{
    const struct mailraft_buffer *out = &writer->out;
    writer->checksum =
        rdb_checksum(writer->is_file ? writer->checksum : 0, out->bytes + writer->began, out->size - writer->began);
}

static bool end(void *context, struct mailraft_error *err)
{
    struct rdb_writer *writer = context;
    (void)err;
    writer->is_in_key = false;
    if (writer->type == RDB_STREAM)
        end_group(writer);
    if (writer->type == RDB_STREAM || (writer->type != RDB_STRING && !writer->is_counted))
        insert_count(&writer->out, writer->items);
    if (!writer->is_file)
        put_number(&writer->out, writer->has_expiring_fields ? RDB_VERSION_FIELDS : RDB_VERSION_WRITTEN, 2);
    sum(writer);
    if (!writer->is_file)
        put_number(&writer->out, writer->checksum, 8);
    return true;
}

static bool forget_key(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err)
{
    struct rdb_writer *writer = context;
    (void)key, (void)what, (void)err;
    if (!writer->is_in_key)
        return true;
    writer->is_in_key = false;
    writer->out.size = writer->began;
    writer->database = writer->database_before;
    writer->node_length = writer->consumer_count = writer->entries.count = 0;
    buffer_clear(&writer->entries.bytes);
    buffer_clear(&writer->consumers);
    return true;
}

struct rdb_sink rdb_writer_sink(struct rdb_writer *writer)
{
    return (struct rdb_sink){.context = writer, .begin = begin, .part = put_part, .end = end, .lack = forget_key};
}

void rdb_writer_begin_file(struct rdb_writer *writer)
{
    writer->is_file = true;
    writer->began = writer->out.size;
    writer->database = UINT64_MAX;
    if (writer->dialect == RDB_FOR_VALKEY)
        buffer_print(&writer->out, "VALKEY%03d", RDB_VERSION_VALKEY);
    else if (writer->has_short_form)
        buffer_print(&writer->out, "REDIS%04d", RDB_VERSION_REDIS);
    else
        buffer_print(&writer->out, "REDIS%04d",
                     writer->dialect == RDB_FOR_REDIS ? RDB_VERSION_FIELDS : RDB_VERSION_WRITTEN);
    if (writer->has_origin)
        buffer_print(&writer->out, RDB_ORIGIN);
    sum(writer);
}

void rdb_writer_end_file(struct rdb_writer *writer)
{
    writer->began = writer->out.size;
    put_number(&writer->out, RDB_EOF, 1);
    sum(writer);
    put_number(&writer->out, writer->checksum, 8);
}

struct mailraft_buffer rdb_writer_take(struct rdb_writer *writer)
{
    struct mailraft_buffer out = writer->out;
    if (writer->is_in_key)
        sum(writer);
    writer->out = (struct mailraft_buffer){.bytes = NULL};
    writer->began = 0;
    return out;
}

void rdb_writer_fini(struct rdb_writer *writer)
{
    buffer_fini(&writer->out);
    buffer_fini(&writer->names.bytes);
    buffer_fini(&writer->entries.bytes);
    buffer_fini(&writer->consumers);
}

void rdb_put_library(struct mailraft_buffer *payload, struct text code)
{
    put_number(payload, RDB_FUNCTION, 1);
    put_string(payload, code);
}

void rdb_put_footer(struct mailraft_buffer *payload)
{
    put_number(payload, RDB_VERSION_WRITTEN, 2);
    put_number(payload, rdb_checksum(0, payload->bytes, payload->size), 8);
}
