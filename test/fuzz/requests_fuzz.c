/* requests_fuzz.c - reads the bodies of FORWARD and FORWARDED (base/cargo/requests.h). Valid bodies must be encoded to
 * the same bytes again.
 *
 * Input: u8 whether these are replies or requests (bit 0), the body. */
#include "fuzz.h"

#include <string.h>

#include "base/memory.h"
#include "base/cargo/requests.h"

FUZZ_MARK(requested, "valid requests");
FUZZ_MARK(replied, "valid replies");
FUZZ_MARK(invalid, "an invalid body");

static void check_same(const struct mailraft_buffer *body, const struct mailraft_buffer *again)
{
    assert(body->size == again->size);
    assert(body->size == 0 || memcmp(body->bytes, again->bytes, body->size) == 0);
}

/* ---- Requests ---- */

static void check_request(const struct request *request, const struct mailraft_buffer *body)
{
    assert(request->kind >= REQUEST_COMMAND && request->kind <= REQUEST_KIND_LAST);
    assert(request->index < INT64_MAX);
    assert(request->bytes + request->size <= body->bytes + body->size);
}

static bool read_requests(const struct mailraft_buffer *body)
{
    struct mailraft_buffer again = {.bytes = NULL};
    struct request request;
    size_t at = 0;

    while (requests_next(body, &at, &request)) {
        check_request(&request, body);
        requests_put(&again, &request);
        assert(again.size == at);
        fuzz_reach(requested);
    }
    bool valid = at == body->size;
    if (valid)
        check_same(body, &again);
    buffer_fini(&again);
    return valid;
}

/* ---- Replies ---- */

static void check_reply(const struct reply *reply, const struct mailraft_buffer *body)
{
    assert(reply->outcome <= OUTCOME_LAST);
    assert(reply->index < INT64_MAX);
    assert(reply->leader_id == NO_ONE || reply->leader_id >= 0);
    assert(reply->bytes + reply->size <= body->bytes + body->size);
}

static bool read_replies(const struct mailraft_buffer *body)
{
    struct mailraft_buffer again = {.bytes = NULL};
    struct reply reply;
    size_t at = 0;

    while (replies_next(body, &at, &reply)) {
        check_reply(&reply, body);
        replies_put(&again, &reply);
        assert(again.size == at);
        fuzz_reach(replied);
    }
    bool valid = at == body->size;
    if (valid)
        check_same(body, &again);
    buffer_fini(&again);
    return valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    bool replies = fuzz_take(&input, 1) & 1;
    struct mailraft_buffer body = {fuzz_copy(input.at, input.left), input.left, input.left};
    struct mailraft_error err;

    bool valid = replies ? read_replies(&body) : read_requests(&body);
    assert(valid == (replies ? replies_check(&body, &err) : requests_check(&body, &err)));
    if (!valid)
        fuzz_reach(invalid);
    assert(valid || error_is(&err, &PROTOCOL_ERROR));
    memory_free(body.bytes);
    return 0;
}
