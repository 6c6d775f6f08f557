/* snapshot_codec_fuzz.c - reads the store's data from bytes (data/snapshot_codec.h). If the bytes are accepted, the
 * same data must be written and read again. Keys must also expire correctly.
 *
 * Input: u8 flags, i64 a time, the bytes. */
#include "fuzz.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/error.h"
#include "base/memory.h"
#include "data/snapshot_codec.h"
#include "data/tidy.h"

#define DIGEST_AT 200

enum { MEND = 1 };

FUZZ_MARK(accepted, "data that are read");
FUZZ_MARK(filled, "several keys");
FUZZ_MARK(parted, "keys in two databases");
FUZZ_MARK(expiring, "a key that expires");
FUZZ_MARK(refused, "records that cannot be");
FUZZ_MARK(damaged, "another digest");

/* Adds up a number over all keyspaces. */
static size_t sum(const struct databases *databases, size_t (*number)(const struct keyspace *keyspace))
{
    size_t result = 0;

    for (size_t i = 0; i < KEYSPACE_COUNT; i++)
        result += number(databases_at(databases, i));
    return result;
}

static struct databases *read_all(const uint8_t *bytes, size_t size, struct snapshot_codec_head *head,
                                  struct mailraft_error *err)
{
    struct load *load = load_begin();

    if (load_read(load, bytes, size, err))
        return load_end(load, head, err);
    load_abandon(load);
    return NULL;
}

static struct mailraft_buffer write_all(struct databases *databases, const struct snapshot_codec_head *head)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct snapshot_codec *dump = snapshot_codec_begin(databases, head);
    struct mailraft_error err;
    bool more = true;

    while (more) {
        struct mailraft_buffer portion = {.bytes = NULL};
        assert(snapshot_codec_write(dump, 65536, &portion, &more, &err));
        mailraft_buffer_put(&bytes, portion.bytes, portion.size);
        buffer_fini(&portion);
    }
    snapshot_codec_end(dump);
    return bytes;
}

static void check_again(struct databases *databases, const struct snapshot_codec_head *head)
{
    struct mailraft_buffer first = write_all(databases, head);
    struct mailraft_error err;
    struct snapshot_codec_head head_again;
    struct databases *again = read_all(first.bytes, first.size, &head_again, &err);

    assert(again != NULL && head_again.wall_offset_us == head->wall_offset_us);
    assert(head_again.feature_level == head->feature_level);
    assert(databases_bytes(again) == databases_bytes(databases));
    assert(databases_digest_anew(again) == databases_digest(databases));
    assert(sum(again, keyspace_expiring) == sum(databases, keyspace_expiring));
    struct mailraft_buffer second = write_all(again, &head_again);
    assert(first.size == second.size && memcmp(first.bytes, second.bytes, first.size) == 0);
    databases_free(again);
    buffer_fini(&first);
    buffer_fini(&second);
}

/* Keys and fields whose deadline has passed must expire, and no others. */
static void let_pass(struct databases *databases, int64_t time_us)
{
    int64_t deadline_us = databases_deadline_us(databases);
    struct moment moment = databases_moment(databases);
    size_t before = sum(databases, keyspace_count);

    if (moment.time_us == INT64_MAX)
        return; /* no entry carries this time */
    if (moment.time_us < time_us)
        moment.time_us = time_us;
    databases_set_moment(databases, moment);
    databases_tidy(databases, 2);
    bool has_lost_keys = sum(databases, keyspace_count) < before;
    uint64_t digest = databases_digest(databases);
    databases_tidy_fields(databases, 2);
    assert((has_lost_keys || databases_digest(databases) != digest) == (deadline_us <= moment.time_us));
    while (databases_deadline_us(databases) <= moment.time_us) {
        databases_tidy(databases, 2);
        databases_tidy_fields(databases, 2);
    }
}

static void check_accepted(struct databases *databases, const struct snapshot_codec_head *head, int64_t time_us)
{
    size_t first = keyspace_count(databases_at(databases, 0)), all = sum(databases, keyspace_count);

    fuzz_reach(accepted);
    if (all > 1)
        fuzz_reach(filled);
    if (first > 0 && first < all)
        fuzz_reach(parted);
    if (sum(databases, keyspace_expiring) > 0)
        fuzz_reach(expiring);
    check_again(databases, head);
    let_pass(databases, time_us);
    check_again(databases, head);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    uint64_t flags = fuzz_take(&input, 1), digest;
    int64_t time_us = (int64_t)(fuzz_take(&input, 8) % INT64_MAX);
    uint8_t *snapshot = fuzz_copy(input.at, input.left);
    struct mailraft_error err;
    struct snapshot_codec_head head;
    struct databases *databases = read_all(snapshot, input.left, &head, &err);

    if (databases == NULL && (flags & MEND) != 0 &&
        sscanf(err.message, "The store's data have the digest %" SCNx64, &digest) == 1) {
        bytes_put_u64(snapshot + DIGEST_AT, digest);
        databases = read_all(snapshot, input.left, &head, &err);
        assert(databases != NULL);
    }
    memory_free(snapshot);
    if (databases != NULL) {
        check_accepted(databases, &head, time_us);
        databases_free(databases);
        return 0;
    }
    assert(error_is(&err, &DAMAGED_ERROR));
    if (strstr(err.message, "invalid record") != NULL)
        fuzz_reach(refused);
    if (strstr(err.message, "digest") != NULL)
        fuzz_reach(damaged);
    return 0;
}
