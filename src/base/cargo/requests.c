#include "base/cargo/requests.h"

#include <assert.h>

#include "base/bytes.h"
#include "base/error.h"

#define LAPS_BYTES (4 * LAP_COUNT)
#define RUN_BYTES  4

static uint32_t laps_size(const struct laps *laps)
{
    if (laps->run_us != 0)
        return LAPS_BYTES + RUN_BYTES;
    for (int lap = 0; lap < LAP_COUNT; lap++)
        if (laps->us[lap] != 0)
            return LAPS_BYTES;
    return 0;
}

/* ---- Writing ---- */

void requests_put(struct mailraft_buffer *body, const struct request *request)
{
    assert(request->size <= UINT32_MAX);
    uint8_t head[REQUEST_HEAD_BYTES];
    bytes_put_u32(head, request->kind);
    bytes_put_u32(head + 4, (uint32_t)request->size);
    bytes_put_u64(head + 8, request->number);
    bytes_put_u64(head + 16, request->index);
    mailraft_buffer_put(body, head, sizeof head);
    mailraft_buffer_put(body, request->bytes, request->size);
}

void replies_put(struct mailraft_buffer *body, const struct reply *reply)
{
    assert(reply->size <= UINT32_MAX);
    uint8_t head[REPLY_HEAD_BYTES], laps[LAPS_BYTES + RUN_BYTES];
    bytes_put_u32(head, reply->outcome);
    bytes_put_u32(head + 4, (uint32_t)reply->size);
    bytes_put_u64(head + 8, reply->number);
    bytes_put_u64(head + 16, reply->index);
    bytes_put_u32(head + 24, (uint32_t)reply->leader_id);
    bytes_put_u32(head + 28, laps_size(&reply->laps));
    for (int lap = 0; lap < LAP_COUNT; lap++)
        bytes_put_u32(laps + 4 * lap, reply->laps.us[lap]);
    bytes_put_u32(laps + LAPS_BYTES, reply->laps.run_us);
    mailraft_buffer_put(body, head, sizeof head);
    mailraft_buffer_put(body, reply->bytes, reply->size);
    mailraft_buffer_put(body, laps, laps_size(&reply->laps));
}

/* ---- Reading ---- */

/* Returns the head of the record at an offset, or NULL if the body does not hold the whole record. */
static const uint8_t *find_record(const struct mailraft_buffer *body, size_t at, size_t head_size)
{
    if (at >= body->size || body->size - at < head_size)
        return NULL;
    const uint8_t *head = body->bytes + at;
    return bytes_get_u32(head + 4) <= body->size - at - head_size ? head : NULL;
}

/* Returns whether a number can be an index. The limit is the same in all messages and entries. */
static bool is_index(uint64_t index)
{
    return index < INT64_MAX;
}

bool requests_next(const struct mailraft_buffer *body, size_t *at, struct request *request)
{
    const uint8_t *head = find_record(body, *at, REQUEST_HEAD_BYTES);
    if (head == NULL)
        return false;
    uint32_t kind = bytes_get_u32(head);
    uint64_t index = bytes_get_u64(head + 16);
    if (kind < REQUEST_COMMAND || kind > REQUEST_KIND_LAST || !is_index(index))
        return false;
    *request = (struct request){
        .kind = (enum request_kind)kind,
        .number = bytes_get_u64(head + 8),
        .index = index,
        .bytes = head + REQUEST_HEAD_BYTES,
        .size = bytes_get_u32(head + 4),
    };
    *at += REQUEST_HEAD_BYTES + request->size;
    return true;
}

bool replies_next(const struct mailraft_buffer *body, size_t *at, struct reply *reply)
{
    const uint8_t *head = find_record(body, *at, REPLY_HEAD_BYTES);
    if (head == NULL)
        return false;
    uint32_t outcome = bytes_get_u32(head);
    raft_id leader_id = (raft_id)bytes_get_u32(head + 24);
    if (outcome > OUTCOME_LAST || !is_index(bytes_get_u64(head + 16)) || (leader_id != NO_ONE && leader_id < 0))
        return false;
    *reply = (struct reply){
        .outcome = (enum outcome)outcome,
        .number = bytes_get_u64(head + 8),
        .index = bytes_get_u64(head + 16),
        .leader_id = leader_id,
        .bytes = head + REPLY_HEAD_BYTES,
        .size = bytes_get_u32(head + 4),
    };
    size_t laps_at = *at + REPLY_HEAD_BYTES + reply->size, announced = bytes_get_u32(head + 28);
    if (announced > body->size - laps_at)
        return false;
    if (announced == LAPS_BYTES + RUN_BYTES)
        reply->laps.run_us = bytes_get_u32(body->bytes + laps_at + LAPS_BYTES);
    if (announced >= LAPS_BYTES)
        for (int lap = 0; lap < LAP_COUNT; lap++)
            reply->laps.us[lap] = bytes_get_u32(body->bytes + laps_at + 4 * lap);
    if (announced != laps_size(&reply->laps))
        return false;
    *at = laps_at + announced;
    return true;
}

bool requests_check(const struct mailraft_buffer *body, struct mailraft_error *err)
{
    struct request request;
    size_t at = 0;
    while (requests_next(body, &at, &request))
        continue;
    return at == body->size ||
           error_raise(err, &PROTOCOL_ERROR, "there is no valid request at offset %zu of %zu", at, body->size);
}

bool replies_check(const struct mailraft_buffer *body, struct mailraft_error *err)
{
    struct reply reply;
    size_t at = 0;
    while (replies_next(body, &at, &reply))
        continue;
    return at == body->size ||
           error_raise(err, &PROTOCOL_ERROR, "there is no valid reply at offset %zu of %zu", at, body->size);
}
