#include "base/cargo/requests.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/memory.h"
#include "check.h"

static struct mailraft_error err;
static struct mailraft_buffer body;

static void clear_body(void)
{
    buffer_fini(&body);
}

TestSuite(requests, .fini = clear_body);

static struct request some_request(enum request_kind kind)
{
    return (struct request){
        .kind = kind,
        .number = UINT64_MAX - kind,
        .index = kind == REQUEST_REPLICAS ? INT64_MAX - 1 : 0,
        .bytes = (const uint8_t *)"what it wants",
        .size = (size_t)kind, /* a different size for each kind */
    };
}

static struct reply some_reply(enum outcome outcome)
{
    return (struct reply){
        .outcome = outcome,
        .number = UINT64_MAX - outcome,
        .index = INT64_MAX - 1,
        .leader_id = outcome % 2 == 0 ? NO_ONE : INT32_MAX,
        .bytes = (const uint8_t *)"what became of it",
        .size = (size_t)outcome,
    };
}

/* Copies the bytes into memory of exactly their size, so that the address sanitizer would report a read beyond it. */
static struct mailraft_buffer exact_copy(const uint8_t *bytes, size_t size)
{
    struct mailraft_buffer copy = {.bytes = memory_new(size + (size == 0)), .size = size, .room = size};
    if (size > 0)
        memcpy(copy.bytes, bytes, size);
    return copy;
}

Test(requests, every_kind_of_request_is_read_as_it_was_written)
{
    size_t at = 0;
    struct request request;
    for (int kind = REQUEST_COMMAND; kind <= REQUEST_KIND_LAST; kind++) {
        request = some_request((enum request_kind)kind);
        requests_put(&body, &request);
    }
    for (int kind = REQUEST_COMMAND; kind <= REQUEST_KIND_LAST; kind++) {
        const struct request put = some_request((enum request_kind)kind);
        cr_assert(requests_next(&body, &at, &request));
        cr_assert_eq(request.kind, put.kind);
        cr_assert_eq(request.number, put.number);
        cr_assert_eq(request.index, put.index);
        cr_assert_eq(request.size, put.size);
        cr_assert_arr_eq(request.bytes, put.bytes, put.size);
    }
    cr_assert_not(requests_next(&body, &at, &request));
    cr_assert_eq(at, body.size);
    cr_assert(requests_check(&body, &err));
}

Test(requests, a_request_may_have_no_bytes)
{
    const struct request put = {.kind = REQUEST_REPLICAS, .number = 1, .index = 2};
    size_t at = 0;
    requests_put(&body, &put);
    cr_assert_eq(body.size, (size_t)REQUEST_HEAD_BYTES);
    struct request request;
    cr_assert(requests_next(&body, &at, &request));
    cr_assert_eq(request.size, 0u);
    cr_assert(requests_check(&body, &err));
}

Test(requests, a_request_has_the_documented_format)
{
    const struct request put = {.kind = REQUEST_QUERY, .number = 0x0102, .bytes = (const uint8_t *)"ab", .size = 2};
    static const uint8_t BYTES[] = {2, 0, 0, 0, 2, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 'a', 'b'};
    requests_put(&body, &put);
    cr_assert_eq(body.size, sizeof BYTES);
    cr_assert_arr_eq(body.bytes, BYTES, sizeof BYTES);
}

Test(requests, every_outcome_is_read_as_it_was_written)
{
    size_t at = 0;
    struct reply reply;
    for (int outcome = 0; outcome <= OUTCOME_LAST; outcome++) {
        reply = some_reply((enum outcome)outcome);
        replies_put(&body, &reply);
    }
    for (int outcome = 0; outcome <= OUTCOME_LAST; outcome++) {
        const struct reply put = some_reply((enum outcome)outcome);
        cr_assert(replies_next(&body, &at, &reply));
        cr_assert_eq(reply.outcome, put.outcome);
        cr_assert_eq(reply.number, put.number);
        cr_assert_eq(reply.index, put.index);
        cr_assert_eq(reply.leader_id, put.leader_id);
        cr_assert_eq(reply.size, put.size);
        cr_assert_arr_eq(reply.bytes, put.bytes, put.size);
    }
    cr_assert_not(replies_next(&body, &at, &reply));
    cr_assert_eq(at, body.size);
    cr_assert(replies_check(&body, &err));
}

Test(requests, a_reply_has_the_documented_format)
{
    const struct reply put = {
        .outcome = OUTCOME_REFUSED,
        .number = 3,
        .index = 4,
        .leader_id = NO_ONE,
        .bytes = (const uint8_t *)"a",
        .size = 1,
    };
    static const uint8_t BYTES[] = {1, 0, 0, 0, 1, 0, 0, 0,    3,    0,    0,    0, 0, 0, 0, 0,  4,
                                    0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 'a'};
    replies_put(&body, &put);
    cr_assert_eq(body.size, sizeof BYTES);
    cr_assert_arr_eq(body.bytes, BYTES, sizeof BYTES);
}

/* ---- Invalid records ---- */

static bool check(const uint8_t *bytes, size_t size, bool replies)
{
    struct mailraft_buffer copy = exact_copy(bytes, size);
    bool good = replies ? replies_check(&copy, &err) : requests_check(&copy, &err);
    buffer_fini(&copy);
    return good;
}

Test(requests, an_empty_body_is_valid)
{
    cr_assert(check(NULL, 0, false));
    cr_assert(check(NULL, 0, true));
}

/* The body has two records. Asserts that it is only valid if it is cut between them. */
static void assert_cuts_are_refused(size_t first, bool replies)
{
    for (size_t size = 1; size < body.size; size++) {
        cr_assert_eq(check(body.bytes, size, replies), size == first, "%zu bytes", size);
        cr_assert(size == first || error_is(&err, &PROTOCOL_ERROR));
    }
}

Test(requests, requests_that_are_cut_anywhere_are_refused)
{
    const struct request first = some_request(REQUEST_QUERY), second = some_request(REQUEST_REPLICAS);
    requests_put(&body, &first);
    requests_put(&body, &second);
    assert_cuts_are_refused(REQUEST_HEAD_BYTES + first.size, false);
    cr_assert_not(check(body.bytes, body.size - 1, false));
    cr_assert_str_eq(err.message, "there is no valid request at offset 26 of 53");
}

Test(requests, replies_that_are_cut_anywhere_are_refused)
{
    const struct reply first = some_reply(OUTCOME_READ), second = some_reply(OUTCOME_COUNTED);
    replies_put(&body, &first);
    replies_put(&body, &second);
    assert_cuts_are_refused(REPLY_HEAD_BYTES + first.size, true);
    cr_assert_not(check(body.bytes, body.size - 1, true));
    cr_assert_str_eq(err.message, "there is no valid reply at offset 37 of 74");
}

static bool check_with_u32(size_t at, uint32_t value, bool replies)
{
    uint32_t before = bytes_get_u32(body.bytes + at);
    bytes_put_u32(body.bytes + at, value);
    bool good = check(body.bytes, body.size, replies);
    bytes_put_u32(body.bytes + at, before);
    return good;
}

static bool check_with_u64(size_t at, uint64_t value, bool replies)
{
    uint64_t before = bytes_get_u64(body.bytes + at);
    bytes_put_u64(body.bytes + at, value);
    bool good = check(body.bytes, body.size, replies);
    bytes_put_u64(body.bytes + at, before);
    return good;
}

Test(requests, a_request_whose_fields_are_out_of_range_is_refused)
{
    const struct request put = some_request(REQUEST_REPLICAS);
    requests_put(&body, &put);
    cr_assert_not(check_with_u32(0, 0, false));
    cr_assert_not(check_with_u32(0, REQUEST_KIND_LAST + 1, false));
    cr_assert_not(check_with_u32(0, UINT32_MAX, false));
    cr_assert_not(check_with_u32(4, UINT32_MAX, false)); /* longer than the body */
    cr_assert_not(check_with_u64(16, INT64_MAX, false));
    cr_assert_not(check_with_u64(16, UINT64_MAX, false));
    cr_assert(check_with_u32(0, REQUEST_COMMAND, false)); /* it has its client in place of the index */
    cr_assert(check_with_u64(16, 0, false));
    cr_assert(check_with_u64(8, 0, false));
}

Test(requests, a_reply_whose_fields_are_out_of_range_is_refused)
{
    const struct reply put = some_reply(OUTCOME_READ);
    replies_put(&body, &put);
    cr_assert_not(check_with_u32(0, OUTCOME_LAST + 1, true));
    cr_assert_not(check_with_u32(0, UINT32_MAX, true));
    cr_assert_not(check_with_u32(4, UINT32_MAX, true));
    cr_assert_not(check_with_u64(16, INT64_MAX, true));
    cr_assert_not(check_with_u32(24, (uint32_t)-2, true));
    cr_assert(check_with_u32(24, (uint32_t)NO_ONE, true));
    cr_assert_not(check_with_u32(28, 1, true));
}

Test(requests, laps_follow_the_answer)
{
    struct reply reply, put = some_reply(OUTCOME_READ);
    size_t at = 0;
    put.laps = (struct laps){.us = {0, 2, UINT32_MAX}};
    replies_put(&body, &put);
    replies_put(&body, &put);
    cr_assert(replies_next(&body, &at, &reply));
    cr_assert_eq(at, REPLY_HEAD_BYTES + put.size + 12);
    cr_assert_arr_eq(reply.bytes, put.bytes, put.size);
    cr_assert_arr_eq(&reply.laps, &put.laps, sizeof put.laps);
    assert_cuts_are_refused(at, true);
}

Test(requests, the_time_of_the_run_follows_the_laps)
{
    struct reply reply, put = some_reply(OUTCOME_READ);
    size_t at = 0;
    put.laps = (struct laps){.us = {0, 2, 0}, .run_us = 7};
    replies_put(&body, &put);
    replies_put(&body, &put);
    cr_assert(replies_next(&body, &at, &reply));
    cr_assert_eq(at, REPLY_HEAD_BYTES + put.size + 16);
    cr_assert_arr_eq(&reply.laps, &put.laps, sizeof put.laps);
    assert_cuts_are_refused(at, true);
}

Test(requests, reading_stops_before_an_invalid_record)
{
    const struct request put = some_request(REQUEST_COMMAND);
    size_t at = 0;
    requests_put(&body, &put);
    requests_put(&body, &put);
    bytes_put_u32(body.bytes + REQUEST_HEAD_BYTES + put.size, 77);
    struct request request;
    cr_assert(requests_next(&body, &at, &request));
    cr_assert_not(requests_next(&body, &at, &request));
    cr_assert_eq(at, REQUEST_HEAD_BYTES + put.size);
}

Test(requests, random_bytes_never_lead_beyond_their_end)
{
    uint64_t state = 1; /* the same bytes in every run of the test */
    uint8_t bytes[200];
    for (int run = 0; run < 20000; run++) {
        size_t size = (size_t)run % sizeof bytes;
        for (size_t i = 0; i < size; i++) {
            state = state * 6364136223846793005u + 1442695040888963407u;
            bytes[i] = (uint8_t)((state >> 56) & (run % 2 == 0 ? 0x03 : 0xff)); /* small numbers are more often valid */
        }
        check(bytes, size, false);
        check(bytes, size, true);
    }
}
