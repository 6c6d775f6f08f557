#include "base/cargo/entry.h"

#include <assert.h>
#include <inttypes.h>
#include <stdalign.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

/* Offsets in an encoded entry. */
enum { AT_CHECKSUM = 0, AT_LENGTH = 8, AT_KIND = 12, AT_TERM = 16, AT_INDEX = 24, AT_TIME = 32 };

#define SHARED_BLOCK_BYTES (32 * 1024)
#define SHARED_ENTRY_BYTES (4 * 1024) /* a larger payload gets its own block, because it could waste much of one */

/* ---- Blocks ---- */

/* Returns how much of a block an entry of this size takes. */
static size_t room_for(size_t size)
{
    return (sizeof(struct entry) + size + alignof(struct entry) - 1) / alignof(struct entry) * alignof(struct entry);
}

static struct entry_block *block_new(size_t room)
{
    struct entry_block *block = memory_resize(NULL, sizeof *block + room);
    *block = (struct entry_block){.references = 1, .used = sizeof *block, .room = sizeof *block + room};
    return block;
}

void entry_block_drop(struct entry_block *block)
{
    if (block != NULL && __atomic_fetch_sub(&block->references, 1, __ATOMIC_ACQ_REL) == 1)
        memory_free(block);
}

/* Allocates an entry in `shared`, which must have room, and sets only its kind and size. If `shared` is NULL or the
 * entry is a CONFIG, the entry gets its own block. */
static struct entry *allocate(struct entry_block *shared, enum entry_kind kind, uint32_t size)
{
    bool is_alone = shared == NULL || kind == ENTRY_CONFIG;
    struct entry_block *block = is_alone ? block_new(room_for(size)) : shared;
    struct entry *entry = (void *)((uint8_t *)block + block->used);
    block->used += room_for(size);
    assert(block->used <= block->room);
    *entry = (struct entry){.block = block, .kind = kind, .size = size};
    return is_alone ? entry : entry_hold(entry);
}

/* ---- Entries ---- */

static struct entry *encode(struct entry_block *shared, enum entry_kind kind, raft_term term, raft_index index,
                            int64_t time_us, const void *payload, size_t payload_size)
{
    assert(payload_size <= ENTRY_BYTES_MAX - ENTRY_HEAD_BYTES);
    /* The limits of check_numbers(): otherwise nobody could decode the entry. */
    assert(term > 0 && term < INT64_MAX && index > 0 && index < INT64_MAX);
    assert(time_us >= 0 && time_us < INT64_MAX);
    struct entry *entry = allocate(shared, kind, (uint32_t)(ENTRY_HEAD_BYTES + payload_size));
    entry->term = term;
    entry->index = index;
    entry->time_us = time_us;
    bytes_put_u32(entry->bytes + AT_LENGTH, entry->size);
    bytes_put_u32(entry->bytes + AT_KIND, (uint32_t)kind);
    bytes_put_u64(entry->bytes + AT_TERM, term);
    bytes_put_u64(entry->bytes + AT_INDEX, index);
    bytes_put_u64(entry->bytes + AT_TIME, (uint64_t)time_us);
    if (payload_size > 0)
        memcpy(entry->bytes + ENTRY_HEAD_BYTES, payload, payload_size);
    bytes_put_u64(entry->bytes + AT_CHECKSUM, bytes_checksum(entry->bytes + AT_LENGTH, entry->size - AT_LENGTH));
    return entry;
}

struct entry *entry_new(enum entry_kind kind, raft_term term, raft_index index, int64_t time_us, const void *payload,
                        size_t payload_size)
{
    return encode(NULL, kind, term, index, time_us, payload, payload_size);
}

struct entry *entry_new_in(struct entry_block **shared, enum entry_kind kind, raft_term term, raft_index index,
                           int64_t time_us, const void *payload, size_t payload_size)
{
    if (payload_size > SHARED_ENTRY_BYTES)
        return entry_new(kind, term, index, time_us, payload, payload_size);
    if (*shared == NULL || (*shared)->room - (*shared)->used < room_for(ENTRY_HEAD_BYTES + payload_size)) {
        entry_block_drop(*shared);
        *shared = block_new(SHARED_BLOCK_BYTES);
    }
    return encode(*shared, kind, term, index, time_us, payload, payload_size);
}

/* Checks the numbers in a head whose checksum is right. They can be wrong nevertheless, for example if another version
 * of mailraft has encoded them. */
static bool check_numbers(const uint8_t *bytes, struct mailraft_error *err)
{
    uint32_t kind = bytes_get_u32(bytes + AT_KIND);
    uint64_t term = bytes_get_u64(bytes + AT_TERM), index = bytes_get_u64(bytes + AT_INDEX);
    if (kind == 0 || kind > ENTRY_KIND_LAST)
        return error_raise(err, &PROTOCOL_ERROR, "an entry has the unknown kind %" PRIu32, kind);
    if (term == 0 || term >= INT64_MAX || index == 0 || index >= INT64_MAX)
        return error_raise(err, &PROTOCOL_ERROR,
                           "the index or the term of an entry is out of range: %" PRIu64 "@%" PRIu64, index, term);
    if (bytes_get_u64(bytes + AT_TIME) >= INT64_MAX)
        return error_raise(err, &PROTOCOL_ERROR, "the time of entry %" PRIu64 " is out of range", index);
    return true;
}

static bool check(const uint8_t *bytes, size_t size, size_t bytes_max, struct mailraft_error *err)
{
    if (size < ENTRY_HEAD_BYTES)
        return error_raise(err, &PROTOCOL_ERROR, "an entry of %zu bytes is too short", size);
    uint32_t length = bytes_get_u32(bytes + AT_LENGTH);
    if (length < ENTRY_HEAD_BYTES || length > size)
        return error_raise(err, &PROTOCOL_ERROR, "an entry has the wrong length: %" PRIu32 ", and %zu bytes are left",
                           length, size);
    if (length > bytes_max)
        return error_raise(err, &PROTOCOL_ERROR, "an entry of %" PRIu32 " bytes is over the limit of %zu", length,
                           bytes_max);
    if (bytes_get_u64(bytes + AT_CHECKSUM) != bytes_checksum(bytes + AT_LENGTH, length - AT_LENGTH))
        return error_raise(err, &PROTOCOL_ERROR, "the checksum of an entry does not match");
    return check_numbers(bytes, err);
}

/* Copies an entry that has passed check(). */
static struct entry *decode(struct entry_block *shared, const uint8_t *bytes)
{
    enum entry_kind kind = (enum entry_kind)bytes_get_u32(bytes + AT_KIND);
    struct entry *entry = allocate(shared, kind, bytes_get_u32(bytes + AT_LENGTH));
    entry->term = bytes_get_u64(bytes + AT_TERM);
    entry->index = bytes_get_u64(bytes + AT_INDEX);
    entry->time_us = (int64_t)bytes_get_u64(bytes + AT_TIME);
    memcpy(entry->bytes, bytes, entry->size);
    return entry;
}

struct entry *entry_decode(const uint8_t *bytes, size_t size, size_t bytes_max, struct mailraft_error *err)
{
    return check(bytes, size, bytes_max, err) ? decode(NULL, bytes) : NULL;
}

struct entry *entry_hold(struct entry *entry)
{
    __atomic_fetch_add(&entry->block->references, 1, __ATOMIC_RELAXED);
    return entry;
}

void entry_drop(struct entry *entry)
{
    if (entry != NULL)
        entry_block_drop(entry->block);
}

const uint8_t *entry_payload(const struct entry *entry)
{
    return entry->bytes + ENTRY_HEAD_BYTES;
}

size_t entry_payload_size(const struct entry *entry)
{
    return entry->size - ENTRY_HEAD_BYTES;
}

uint64_t entry_checksum(const struct entry *entry)
{
    return bytes_get_u64(entry->bytes + AT_CHECKSUM);
}

bool entry_wall_offset(const struct entry *entry, int64_t *wall_offset_us)
{
    if ((entry->kind != ENTRY_NO_OP && entry->kind != ENTRY_TIME) || entry_payload_size(entry) != 8)
        return false;
    int64_t offset_us = (int64_t)bytes_get_u64(entry_payload(entry));
    if (offset_us > WALL_OFFSET_US_MAX || offset_us < -WALL_OFFSET_US_MAX)
        return false;
    *wall_offset_us = offset_us;
    return true;
}

/* ---- Batches ---- */

struct batch *batch_new(void)
{
    return memory_new(sizeof(struct batch));
}

void batch_free(struct batch *batch)
{
    if (batch == NULL)
        return;
    for (size_t i = 0; i < batch->count; i++)
        entry_drop(batch->list[i]);
    memory_free(batch->list);
    memory_free(batch);
}

void batch_add(struct batch *batch, struct entry *entry)
{
    const struct entry *last = batch->count > 0 ? batch->list[batch->count - 1] : NULL;
    assert(last == NULL || entry->index == last->index + 1);
    assert(last == NULL || entry->term >= last->term);
    if (batch->count == batch->room) {
        batch->room = batch->room == 0 ? 4 : 2 * batch->room;
        batch->list = memory_resize(batch->list, batch->room * sizeof *batch->list);
    }
    batch->list[batch->count++] = entry;
    batch->bytes += entry->size;
}

void batch_move(struct batch *to, struct batch *from)
{
    for (size_t i = 0; i < from->count; i++)
        batch_add(to, from->list[i]);
    from->count = 0;
    from->bytes = 0;
}

static bool check_follows(const struct batch *batch, const struct entry *entry, struct mailraft_error *err)
{
    if (batch->count == 0)
        return true;
    const struct entry *last = batch->list[batch->count - 1];
    if (entry->index == last->index + 1 && entry->term >= last->term)
        return true;
    return error_raise(err, &PROTOCOL_ERROR,
                       "entry %" PRIu64 " of term %" PRIu64 " cannot follow entry %" PRIu64 " of term %" PRIu64,
                       entry->index, entry->term, last->index, last->term);
}

struct batch *batch_decode(const uint8_t *bytes, size_t size, size_t entry_bytes_max, struct mailraft_error *err)
{
    size_t room = 0;
    for (size_t at = 0; at < size; at += bytes_get_u32(bytes + at + AT_LENGTH)) {
        if (!check(bytes + at, size - at, entry_bytes_max, err))
            return NULL;
        room += room_for(bytes_get_u32(bytes + at + AT_LENGTH));
    }
    struct entry_block *shared = block_new(room);
    struct batch *batch = batch_new();
    while (batch->bytes < size) {
        struct entry *entry = decode(shared, bytes + batch->bytes);
        if (!check_follows(batch, entry, err)) {
            entry_drop(entry);
            batch_free(batch);
            batch = NULL;
            break;
        }
        batch_add(batch, entry);
    }
    entry_block_drop(shared);
    return batch;
}
