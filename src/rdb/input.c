#include "rdb/input.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "rdb/format.h"

#define STRING_BYTES_MAX UINT32_MAX
#define UNPACKED_MAX_MIB 512 /* no server takes a larger element */
#define LZF_RATIO_MAX    88  /* 3 bytes stand for at most 264 */

void rdb_input_refuse(struct rdb_input *input, const char *format, ...)
{
    char reason[200];
    if (input->failed)
        return;
    va_list values;
    va_start(values, format);
    vsnprintf(reason, sizeof reason, format, values);
    va_end(values);
    error_raise(input->err, &DAMAGED_ERROR, "%s", reason);
    input->failed = true;
}

uint64_t rdb_input_checksum(const struct rdb_input *input)
{
    return rdb_checksum(input->checksum, input->unsummed.bytes, input->unsummed.size - input->left.size);
}

/* Takes some of the next `size` bytes. The result is empty only after an error. size: at least 1. */
static struct text take_some(struct rdb_input *input, uint64_t size)
{
    if (input->left.size == 0 && input->refill != NULL && !input->failed) {
        input->checksum = rdb_input_checksum(input);
        input->failed = !input->refill(input->context, &input->left, input->err);
        input->unsummed = input->left;
    }
    if (input->left.size == 0)
        rdb_input_refuse(input, "it ends too early");
    if (input->failed)
        return (struct text){NULL, 0};
    struct text some = {input->left.bytes, size < input->left.size ? size : input->left.size};
    input->left = (struct text){some.bytes + some.size, input->left.size - some.size};
    return some;
}

void rdb_take(struct rdb_input *input, void *bytes, size_t size)
{
    memset(bytes, 0, size);
    for (size_t at = 0; at < size;) {
        struct text some = take_some(input, size - at);
        if (some.size == 0)
            return;
        memcpy((uint8_t *)bytes + at, some.bytes, some.size);
        at += some.size;
    }
}

uint64_t rdb_take_number(struct rdb_input *input, size_t size)
{
    uint8_t bytes[8] = {0};
    rdb_take(input, bytes, size);
    return bytes_get_u64(bytes);
}

static uint64_t finish_length(struct rdb_input *input, uint64_t first)
{
    if (first < 0x40)
        return first;
    if (first < 0x80)
        return (first & 0x3f) << 8 | rdb_take_number(input, 1);
    if (first == RDB_LENGTH32)
        return __builtin_bswap32((uint32_t)rdb_take_number(input, 4));
    if (first == RDB_LENGTH64)
        return __builtin_bswap64(rdb_take_number(input, 8));
    rdb_input_refuse(input, "a length is not valid");
    return 0;
}

uint64_t rdb_take_length(struct rdb_input *input)
{
    return finish_length(input, rdb_take_number(input, 1));
}

/* ---- Strings ---- */

int64_t rdb_signed_at(const uint8_t *bytes, size_t size)
{
    uint8_t whole[8];
    memset(whole, bytes[size - 1] >= 0x80 ? 0xff : 0, sizeof whole);
    memcpy(whole, bytes, size);
    return (int64_t)bytes_get_u64(whole);
}

struct text rdb_digits(char digits[RDB_DIGITS_MAX], int64_t number)
{
    char *end = digits + RDB_DIGITS_MAX, *at = end;
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0)
        *--at = '-';
    return (struct text){(const uint8_t *)at, (size_t)(end - at)};
}

static void append(struct rdb_input *input, uint64_t size, struct mailraft_buffer *buffer)
{
    if (size > STRING_BYTES_MAX)
        rdb_input_refuse(input, "a string claims more than 4 GiB");
    while (size > 0 && !input->failed) {
        struct text some = take_some(input, size);
        mailraft_buffer_put(buffer, some.bytes, some.size);
        size -= some.size;
    }
}

static void append_digits(struct rdb_input *input, size_t size, struct mailraft_buffer *buffer)
{
    uint8_t bytes[4];
    char digits[RDB_DIGITS_MAX];
    rdb_take(input, bytes, size);
    struct text text = rdb_digits(digits, rdb_signed_at(bytes, size));
    mailraft_buffer_put(buffer, text.bytes, text.size);
}

/* Returns whether LZF data unpacks to exactly `size` bytes. Each piece begins with a control byte:
 *     000LLLLL             L + 1 plain bytes follow
 *     LLLDDDDD [more] low  repeats L + more + 2 bytes from 256 * D + low + 1 bytes back; `more` is there if L is 7 */
static bool lzf_unpack(const uint8_t *packed, size_t packed_size, uint8_t *out, size_t size)
{
    size_t at = 0, done = 0;
    while (at < packed_size) {
        size_t control = packed[at++], length = control >> 5;
        if (length == 0) {
            if (control >= packed_size - at || control >= size - done)
                return false;
            memcpy(out + done, packed + at, control + 1);
            at += control + 1;
            done += control + 1;
            continue;
        }
        if (packed_size - at < (length == 7 ? 2U : 1U))
            return false;
        length += 2U + (length == 7 ? packed[at++] : 0U);
        size_t distance = ((control & 31) << 8 | packed[at++]) + 1;
        if (distance > done || length > size - done)
            return false;
        for (; length > 0; length--, done++) /* the two ranges may overlap */
            out[done] = out[done - distance];
    }
    return done == size;
}

static void skip(struct rdb_input *input, uint64_t size)
{
    while (size > 0 && !input->failed)
        size -= take_some(input, size).size;
}

static void skip_oversized(struct rdb_input *input, uint64_t packed_size, uint64_t size)
{
    struct rdb_input *flaws = rdb_flaws(input);
    skip(input, packed_size);
    if (!input->failed && !flaws->failed)
        flaws->failed = !error_raise(flaws->err, input->flaws != NULL ? &FULL_ERROR : &DAMAGED_ERROR,
                                     "a compressed string claims %" PRIu64 " bytes, which is more than %d MiB", size,
                                     UNPACKED_MAX_MIB);
}

static void unpack(struct rdb_input *input, struct mailraft_buffer *buffer)
{
    uint64_t packed_size = rdb_take_length(input), size = rdb_take_length(input);
    bool is_unlimited = input->unpacked_left > STRING_BYTES_MAX; /* the errors of RESTORE's own limit must not change */
    if (is_unlimited && size > (uint64_t)UNPACKED_MAX_MIB << 20 && size / LZF_RATIO_MAX <= packed_size) {
        skip_oversized(input, packed_size, size);
        return;
    }
    append(input, packed_size, buffer);
    if (size == 0 || size > STRING_BYTES_MAX || size / LZF_RATIO_MAX > packed_size || packed_size == 0)
        rdb_input_refuse(input, "a packed string claims a size that it cannot have");
    if (!input->failed && size > input->unpacked_left)
        input->failed = !error_raise(input->err, &FULL_ERROR, "it is too large when it is unpacked");
    if (input->failed)
        return;
    input->unpacked_left -= size;
    uint8_t *bytes = memory_resize(NULL, size);
    bool is_valid = lzf_unpack(buffer->bytes, packed_size, bytes, size);
    if (!is_valid)
        rdb_input_refuse(rdb_flaws(input), "a packed string is not valid");
    buffer_clear(buffer);
    mailraft_buffer_put(buffer, bytes, is_valid ? size : 0);
    memory_free(bytes);
}

struct text rdb_take_string(struct rdb_input *input, struct mailraft_buffer *buffer)
{
    uint64_t first = rdb_take_number(input, 1);
    buffer_clear(buffer);
    if (first == RDB_LZF)
        unpack(input, buffer);
    else if (first >= RDB_INT8 && first <= RDB_INT32)
        append_digits(input, (size_t)1 << (first - RDB_INT8), buffer);
    else
        append(input, finish_length(input, first), buffer);
    return (struct text){buffer->bytes, input->failed ? 0 : buffer->size};
}

uint64_t rdb_skip_string(struct rdb_input *input)
{
    uint64_t first = rdb_take_number(input, 1);
    uint64_t size = first == RDB_LZF                          ? rdb_take_length(input)
                    : first >= RDB_INT8 && first <= RDB_INT32 ? UINT64_C(1) << (first - RDB_INT8)
                                                              : finish_length(input, first);
    if (first == RDB_LZF)
        rdb_take_length(input);
    skip(input, size);
    return size;
}
