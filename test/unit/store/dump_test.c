/* Tests DUMP and RESTORE, and through them src/rdb. test/cluster/moving.py tries both with real servers. */
#include "store/types/dump.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "check.h"
#include "rdb/format.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

#define BAD          "-ERR Bad data format"
#define TEXT(String) ((struct text){(const uint8_t *)(String), sizeof(String) - 1})

static struct mailraft_buffer payload;

static void close_all(void)
{
    buffer_fini(&payload);
    bare_close();
}

TestSuite(dump, .init = bare_open, .fini = close_all);

/* Makes a payload from an encoding and a value. */
static void seal(struct text value, uint8_t version)
{
    uint8_t checksum[8];
    buffer_clear(&payload);
    mailraft_buffer_put(&payload, value.bytes, value.size);
    mailraft_buffer_put(&payload, (uint8_t[]){version, 0}, 2);
    bytes_put_u64(checksum, rdb_checksum(0, payload.bytes, payload.size));
    mailraft_buffer_put(&payload, checksum, sizeof checksum);
}

static void dump(const char *name)
{
    bare_run(STORE_DUMP, (struct text[]){text_from(name)}, 1);
    size_t size = strtoul((const char *)bare.out->bytes + 1, NULL, 10);
    buffer_clear(&payload);
    mailraft_buffer_put(&payload, bare.out->bytes + bare.out->size - 2 - size, size);
}

/* Restores the payload as the key "new". option: may be NULL. */
static const char *restore(const char *ttl, const char *option)
{
    struct text arguments[] = {
        TEXT("new"), text_from(ttl), {payload.bytes, payload.size}, text_from(option != NULL ? option : "")};
    return bare_ask_op(STORE_RESTORE, arguments, option != NULL ? 4 : 3);
}

static void fill_stream(void)
{
    char words[100];
    for (int i = 1; i <= 250; i++) {
        snprintf(words, sizeof words, "xadd x %d-%d f%d %d", i * 1000, 300 - i, i % 2, i);
        bare_ask(words);
    }
    bare_ask("xgroup create x g 0");
    bare_ask("xgroup create x idle $");
    bare_ask("xreadgroup group g a count 2 streams x >");
    bare_ask("xreadgroup group g b count 1 streams x >");
    bare_ask("xdel x 2000-298");
}

Test(dump, the_checksum_is_that_of_redis)
{
    cr_assert_eq(rdb_checksum(0, (const uint8_t *)"123456789", 9), UINT64_C(0xe9c6d914c4b8d9ca));
}

Test(dump, every_type_comes_back_as_it_was)
{
    static const char *const CASES[][3] = {{"s", "set s text", "get %s"},
                                           {"l", "rpush l a '' 7", "lrange %s 0 -1"},
                                           {"m", "sadd m 3 1 2", "smembers %s"},
                                           {"h", "hset h f v g ''", "hgetall %s"},
                                           {"z", "zadd z -inf a 0.1 b", "zrange %s 0 -1 withscores"},
                                           {"e", "xgroup create e g 5 mkstream", "xinfo stream %s full"},
                                           {"x", "xlen x", "xinfo stream %s full count 0"}};
    char words[100];
    fill_stream();
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        bare_ask(CASES[i][1]);
        dump(CASES[i][0]);
        cr_assert_str_eq(restore("0", "replace"), "+OK");
        const char *place = strstr(CASES[i][2], "%s");
        int before = (int)(place - CASES[i][2]);
        snprintf(words, sizeof words, "%.*s%s%s", before, CASES[i][2], CASES[i][0], place + 2);
        char *original = strdup(bare_ask(words));
        snprintf(words, sizeof words, "%.*snew%s", before, CASES[i][2], place + 2);
        assert_answer(words, original);
        free(original);
    }
    assert_answer("dump none", "$-1");
}

Test(dump, the_short_form_of_a_listpack_is_read_only_from_its_level_on)
{
    static const char HEAD[] = "\x14\x80\0\0\x40\x08" /* a set in a listpack of 16392 bytes */
                               "\x08\x40\0\0\x01\0\xf0\xfa\x3f\0\0";
    static uint8_t value[sizeof HEAD - 1 + 16378 + 3];
    memcpy(value, HEAD, sizeof HEAD - 1);
    memcpy(value + sizeof value - 3, (uint8_t[]){0x7f, 0xff, 0xff}, 3);
    seal((struct text){value, sizeof value}, 14);
    bare.feature_level = FEATURE_LISTPACKS - 1;
    cr_assert_str_eq(restore("0", NULL), BAD);
    bare.feature_level = FEATURE_LISTPACKS;
    cr_assert_str_eq(restore("0", NULL), "+OK");
    assert_answer("scard new", ":1");
}

Test(dump, restore_has_the_options_and_errors_of_redis)
{
    seal(TEXT("\x00\x01v"), 10);
    cr_assert_str_eq(restore("-1", NULL), "-ERR Invalid TTL value, must be >= 0");
    cr_assert_str_eq(restore("0", "freq"), "-ERR syntax error");
    cr_assert_str_eq(restore("5000", NULL), "+OK");
    assert_answer("pttl new", ":5000");
    cr_assert_str_eq(restore("0", NULL), "-BUSYKEY Target key name already exists.");
    cr_assert_str_eq(restore("0", "replace"), "+OK");
    assert_answer("pttl new", ":-1");
    bare_ask("del new");
    cr_assert_str_eq(restore("5000", "absttl"), "+OK");
    assert_answer("exists new", ":0");
    payload.bytes[2]++;
    cr_assert_str_eq(restore("0", NULL), "-ERR DUMP payload version or checksum are wrong");
    seal(TEXT("\x00\x01v"), RDB_VERSION_REDIS + 1);
    bare.feature_level = FEATURE_REDIS_8 - 1;
    cr_assert_str_eq(restore("0", NULL), "-ERR DUMP payload version or checksum are wrong");
}

/* clang-format off */

Test(dump, the_encodings_of_old_servers_are_read)
{
    seal(TEXT("\x09\x0e\x02\x01" "a\x01\x01" "1?\x01" "b\x01\x00" "2\xff"), 3);
    cr_assert_str_eq(restore("0", "replace"), BAD, "its size is one too many");
    seal(TEXT("\x09\x0d\x02\x01" "a\x01\x01" "1?\x01" "b\x01\x00" "2\xff"), 3);
    cr_assert_str_eq(restore("0", "replace"), "+OK");
    assert_answer("hgetall new", "*4 $1 a $1 1 $1 b $1 2");
    seal(TEXT("\x0e\x01\x14\x14\0\0\0\x0f\0\0\0\x03\0" "\x00\x01" "a" "\x03\xf3" "\x02\xc0\x00\x80\xff"), 9);
    cr_assert_str_eq(restore("0", "replace"), "+OK");
    assert_answer("lrange new 0 -1", "*3 $1 a $1 2 $6 -32768");
    seal(TEXT("\x03\x02\x01" "a\x03" "1.5\x01" "b\xff"), 6);
    cr_assert_str_eq(restore("0", "replace"), "+OK");
    assert_answer("zrange new 0 -1 withscores", "*4 $1 b $4 -inf $1 a $3 1.5");
}

Test(dump, a_payload_that_lies_is_refused_and_changes_nothing)
{
    const struct text lies[] = {TEXT("\x00\x80\x7f\xff\xff\xff" "short"),
                                TEXT("\x00\xc3\x01\x80\x7f\xff\xff\xff" "x"),
                                TEXT("\x01\x81\x7f\xff\xff\xff\xff\xff\xff\xff\x01" "a"),
                                TEXT("\x01\x00"),
                                TEXT("\x02\x02\x01" "a\x01" "a"),
                                TEXT("\x03\x01\x01" "a\xfd"),
                                TEXT("\x0b\x08\x08\0\0\0\xff\xff\xff\x7f"),
                                TEXT("\x00\x01" "a" "more"),
                                TEXT("\x63"),
                                TEXT("")};
    bare_ask("set new old");
    for (size_t i = 0; i < sizeof lies / sizeof *lies; i++) {
        seal(lies[i], 10);
        cr_assert_str_eq(restore("0", "replace"), BAD, "case %zu", i);
    }
    seal(TEXT("\x16\x00"), RDB_VERSION_VALKEY);
    cr_assert_str_eq(restore("0", "replace"), BAD);
    assert_answer("get new", "$3 old");
}

/* clang-format on */

Test(dump, each_shortened_stream_is_refused)
{
    bare_ask("xadd x 1-1 f v");
    bare_ask("xgroup create x g 0");
    bare_ask("xreadgroup group g a streams x >");
    dump("x");
    struct mailraft_buffer whole = payload;
    payload = (struct mailraft_buffer){.bytes = NULL};
    for (size_t size = 0; size < whole.size - RDB_FOOTER_BYTES; size++) {
        seal((struct text){whole.bytes, size}, 10);
        cr_assert_str_eq(restore("0", NULL), BAD, "%zu bytes", size);
    }
    buffer_fini(&whole);
}

Test(dump, a_packed_string_must_stay_within_its_input_and_its_output)
{
    const struct text wrong[] = {TEXT("\0\xc3\2\2\1z"),      TEXT("\0\xc3\3\1\1yz"),       TEXT("\0\xc3\2\2\0z"),
                                 TEXT("\0\xc3\3\4\0z\x20"),  TEXT("\0\xc3\4\12\0z\xe0\0"), TEXT("\0\xc3\4\4\0z\x20\1"),
                                 TEXT("\0\xc3\4\3\0z\x20\0")};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        seal(wrong[i], 10);
        cr_assert_str_eq(restore("0", NULL), BAD, "case %zu", i);
    }
    seal(TEXT("\0\xc3\5\5\1yz\x20\1"), 10);
    restore("0", NULL);
    dump("new");
    cr_assert_arr_eq(payload.bytes, "\0\5yzyzy", 7);
}

Test(dump, a_packed_string_cannot_unpack_beyond_the_memory)
{
    enum { REPEATS = 67000, SIZE = 1 + 264 * REPEATS, HEAD = 12 };
    uint8_t *value = calloc(SIZE / 50, 1);
    unsigned size = 2; /* one zero, which is then repeated */
    for (int i = 0; i < REPEATS; i++, size += 3)
        memcpy(value + HEAD + size, "\xe0\xff", 3);
    value[1] = RDB_LZF;
    value[2] = value[7] = RDB_LENGTH32;
    bytes_put_u32(value + 3, __builtin_bswap32(size));
    bytes_put_u32(value + 8, __builtin_bswap32(SIZE));
    seal((struct text){value, HEAD + size}, 10);
    free(value);
    bare.limit = SIZE - 1;
    cr_assert_str_eq(restore("0", NULL), "-OOM the payload is too large when it is unpacked");
    bare.limit = 4 * (uint64_t)SIZE;
    cr_assert_str_eq(restore("0", NULL), "+OK");
    cr_assert_geq(bare_worked, SIZE / 128);
    assert_answer("strlen new", ":17688001");
}

Test(dump, restore_stops_at_the_limits_of_work_and_memory)
{
    fill_stream();
    dump("x");
    bare.work_max = 1000;
    cr_assert_str_eq(restore("0", NULL), "-ERR the request goes through too many keys or elements");
    bare.work_max = WORK_MAX;
    bare.limit = databases_bytes(bare.databases) + 1000;
    cr_assert_str_eq(restore("0", NULL), "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("exists new", ":0");
}
