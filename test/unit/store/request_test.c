#include "store/request.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "check.h"
#include "store/feature.h"
#include "store/operations.h"

static struct mailraft_buffer request, command;
static struct store_contents contents;

static void close_buffers(void)
{
    buffer_fini(&request);
    buffer_fini(&command);
}

TestSuite(request, .fini = close_buffers);

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

static void build_set(unsigned flags)
{
    struct store_request building;
    struct text arguments[] = {text("key"), text("")};
    store_request_begin(&building, &request, flags);
    store_request_ops(&building);
    store_request_op(&building, STORE_SET, arguments, 2);
}

/* Builds a transaction with two watches and three operations. */
static void build_transaction(void)
{
    struct store_request building;
    struct text arguments[] = {text("a"), text("bb"), text("ccc")};
    store_request_begin(&building, &request, STORE_TRANSACTION | STORE_RESP3);
    store_request_watch(&building, text("watched"), 77);
    building.database = 15;
    store_request_watch(&building, text(""), UINT64_MAX);
    store_request_ops(&building);
    store_request_op(&building, STORE_DEL, arguments, 3);
    building.database = 0;
    store_request_op(&building, STORE_DBSIZE, NULL, 0);
    store_request_op(&building, STORE_GET, arguments + 1, 1);
}

static bool reads(void)
{
    return store_contents_read(&contents, request.bytes, request.size, false);
}

static bool is(struct text a, const char *b)
{
    return a.size == strlen(b) && memcmp(a.bytes, b, a.size) == 0;
}

/* ---- Building ---- */

Test(request, a_request_has_the_documented_format)
{
    static const uint8_t expected[] = {0, 0, 0, 0, 0, 1, 0,   0, 0, 2, 0, 0,   2,  0,
                                       0, 0, 1, 0, 0, 0, 'k', 2, 0, 0, 0, 'v', 'v'};
    struct store_request building;
    struct text arguments[] = {text("k"), text("vv")};
    store_request_begin(&building, &request, 0);
    store_request_ops(&building);
    store_request_op(&building, STORE_SET, arguments, 2);
    cr_assert_eq(request.size, sizeof expected);
    cr_assert_arr_eq(request.bytes, expected, sizeof expected);
}

Test(request, a_request_is_appended_to_the_buffer)
{
    mailraft_buffer_put(&request, "before", 6);
    build_transaction();
    cr_assert(store_contents_read(&contents, request.bytes + 6, request.size - 6, false));
    cr_assert_eq(contents.watches, 2);
    cr_assert_eq(contents.ops, 3);
}

/* ---- Checking and taking ---- */

Test(request, a_request_is_read_as_it_was_built)
{
    struct text arguments[3];
    uint64_t version;
    size_t count;
    build_transaction();
    cr_assert(reads());
    cr_assert_eq(contents.flags, STORE_TRANSACTION | STORE_RESP3);
    cr_assert_eq(contents.watches, 2);
    cr_assert_eq(contents.ops, 3);
    cr_assert_eq(contents.arguments_max, 3);
    cr_assert(is(store_contents_take_watch(&contents, &version), "watched"));
    cr_assert_eq(version, 77);
    cr_assert_eq(contents.database, 0);
    cr_assert(is(store_contents_take_watch(&contents, &version), ""));
    cr_assert_eq(version, UINT64_MAX);
    cr_assert_eq(contents.database, 15);
    cr_assert_eq(store_contents_take_op(&contents, arguments, &count), STORE_DEL);
    cr_assert_eq(contents.database, 15);
    cr_assert_eq(count, 3);
    cr_assert(is(arguments[0], "a") && is(arguments[1], "bb") && is(arguments[2], "ccc"));
    cr_assert_eq(store_contents_take_op(&contents, arguments, &count), STORE_DBSIZE);
    cr_assert_eq(contents.database, 0);
    cr_assert_eq(count, 0);
    cr_assert_eq(store_contents_take_op(&contents, arguments, &count), STORE_GET);
    cr_assert_eq(count, 1);
    cr_assert(is(arguments[0], "bb"));
}

Test(request, a_request_says_what_its_operations_may_do)
{
    build_set(0);
    cr_assert(reads());
    cr_assert(contents.grows && contents.changes);
    buffer_clear(&request);
    build_transaction();
    cr_assert(reads());
    cr_assert(!contents.grows && contents.changes);
}

Test(request, a_request_that_is_too_short_is_refused)
{
    build_transaction();
    for (size_t size = 0; size < request.size; size++) {
        cr_assert_not(store_contents_read(&contents, request.bytes, size, false), "%zu", size);
        cr_assert_null(contents.unknown);
    }
}

Test(request, a_request_that_is_too_long_is_refused)
{
    build_set(0);
    mailraft_buffer_put(&request, "", 1);
    cr_assert_not(reads());
}

static void assert_unknown(const char *kind, unsigned number)
{
    cr_assert_not(reads());
    cr_assert_str_eq(contents.unknown, kind);
    cr_assert_eq(contents.unknown_number, number);
}

Test(request, unknown_flags_are_refused_by_their_numbers)
{
    build_set(0);
    for (unsigned flag = 2 * STORE_STAMPED; flag < 256; flag *= 2) {
        request.bytes[0] = (uint8_t)(flag | STORE_RESP3);
        assert_unknown("flag", flag);
    }
}

Test(request, unknown_operations_are_refused_by_their_numbers)
{
    build_set(0);
    for (unsigned op = 1; op <= UINT16_MAX; op += op <= STORE_OP_LAST ? 1 : 41) {
        request.bytes[9] = (uint8_t)op;
        request.bytes[10] = (uint8_t)(op >> 8);
        if (op <= STORE_OP_LAST)
            cr_assert(reads(), "%u", op);
        else
            assert_unknown("operation", op);
    }
    request.bytes[9] = request.bytes[10] = 0;
    cr_assert_not(reads());
    cr_assert_null(contents.unknown);
}

Test(request, unknown_databases_are_refused_by_their_numbers)
{
    build_set(0);
    for (unsigned number = 0; number <= UINT8_MAX; number++) {
        request.bytes[11] = (uint8_t)number;
        if (number < DATABASE_COUNT)
            cr_assert(reads(), "%u", number);
        else
            assert_unknown("database", number);
    }
}

Test(request, a_request_says_which_feature_level_it_needs)
{
    struct store_request building;
    for (unsigned part = 0; part < 4; part++) {
        buffer_clear(&request);
        store_request_begin(&building, &request, STORE_TRANSACTION);
        building.database = part == 1;
        store_request_watch(&building, text("a"), 1);
        store_request_ops(&building);
        building.database = part == 2;
        store_request_op(&building, STORE_DBSIZE, NULL, 0);
        building.database = 0;
        store_request_op(&building, part == 3 ? STORE_MOVE : STORE_DBSIZE, NULL, 0);
        cr_assert(reads());
        cr_assert_eq(contents.feature_level, part == 0 ? FEATURE_BASIS : FEATURE_DATABASES, "%u", part);
    }
}

Test(request, without_a_transaction_there_is_one_operation_and_no_watch)
{
    struct store_request building;
    build_transaction();
    request.bytes[0] = STORE_RESP3;
    cr_assert_not(reads());
    for (unsigned flags = 0; flags <= STORE_TRANSACTION; flags += STORE_TRANSACTION) {
        buffer_clear(&request);
        store_request_begin(&building, &request, flags);
        store_request_ops(&building);
        cr_assert_eq(reads(), flags == STORE_TRANSACTION);
    }
    buffer_clear(&request);
    store_request_begin(&building, &request, 0);
    store_request_watch(&building, text("watched"), 1);
    store_request_ops(&building);
    store_request_op(&building, STORE_DBSIZE, NULL, 0);
    cr_assert_not(reads());
}

Test(request, counts_and_sizes_beyond_its_end_are_refused)
{
    static const size_t counts_at[] = {1, 5, 12, 16, 23};
    build_set(STORE_RESP3);
    for (size_t i = 0; i < sizeof counts_at / sizeof counts_at[0]; i++) {
        uint8_t *count = request.bytes + counts_at[i];
        uint32_t was = bytes_get_u32(count);
        bytes_put_u32(count, UINT32_MAX);
        cr_assert_not(reads(), "%zu", counts_at[i]);
        bytes_put_u32(count, was + 1);
        cr_assert_not(reads(), "%zu", counts_at[i]);
        bytes_put_u32(count, was);
        cr_assert(reads());
    }
}

Test(request, more_arguments_than_a_command_may_have_are_refused)
{
    struct store_request building;
    struct text *arguments = calloc(STORE_ARGUMENTS_MAX + 1, sizeof *arguments);
    for (size_t more = 0; more <= 1; more++) {
        buffer_clear(&request);
        store_request_begin(&building, &request, 0);
        store_request_ops(&building);
        store_request_op(&building, STORE_DEL, arguments, STORE_ARGUMENTS_MAX + more);
        cr_assert_eq(reads(), more == 0);
    }
    free(arguments);
}

Test(request, any_byte_may_have_any_value)
{
    struct text arguments[32];
    uint64_t version, taken = 0;
    size_t count;
    build_transaction();
    for (size_t i = 0; i < 256 * request.size; i++) {
        uint8_t was = request.bytes[i / 256];
        request.bytes[i / 256] = (uint8_t)i;
        if (reads() && contents.arguments_max <= 32) {
            for (size_t watch = 0; watch < contents.watches; watch++)
                taken += store_contents_take_watch(&contents, &version).size;
            for (size_t op = 0; op < contents.ops; op++)
                taken += (uint64_t)store_contents_take_op(&contents, arguments, &count);
        }
        request.bytes[i / 256] = was;
    }
    cr_assert_gt(taken, 0);
}

/* ---- Settling ---- */

static void settle(void)
{
    struct store_settled settled = {.limit = 1000, .random = 2000, .secret = (const uint8_t *)"sixteen letters!"};
    store_request_settle(request.bytes, request.size, &settled, &command);
}

Test(request, a_settled_request_holds_the_leaders_decisions)
{
    struct text arguments[3];
    uint64_t version;
    size_t count;
    build_transaction();
    settle();
    cr_assert(store_contents_read(&contents, command.bytes, command.size, true));
    cr_assert_eq(contents.flags, STORE_TRANSACTION | STORE_RESP3 | STORE_SETTLED);
    cr_assert_eq(contents.settled.limit, 1000);
    cr_assert_eq(contents.settled.random, 2000);
    cr_assert_arr_eq(contents.settled.secret, "sixteen letters!", KEYSPACE_SECRET_BYTES);
    cr_assert(is(store_contents_take_watch(&contents, &version), "watched"));
    cr_assert_eq(store_contents_take_op(&contents, arguments, &count), STORE_DEL);
}

Test(request, a_limit_for_the_answer_leaves_the_rest_as_it_is)
{
    struct text key;
    size_t database;
    build_set(STORE_RESP3);
    store_request_stamp(&request, (struct user_stamp){text_from("ann"), 7});
    store_request_limit(&request, 5000);
    cr_assert(store_contents_read(&contents, request.bytes, request.size, false));
    cr_assert_eq(contents.answer_bytes_max, 5000);
    cr_assert(contents.flags == (STORE_RESP3 | STORE_STAMPED) && is(contents.stamp.name, "ann"));
    cr_assert(store_request_peek(request.bytes, request.size, &database, &key) && is(key, "key"));
}

Test(request, the_reader_must_expect_a_settled_request)
{
    build_set(0);
    settle();
    cr_assert_not(store_contents_read(&contents, request.bytes, request.size, true));
    cr_assert_not(store_contents_read(&contents, command.bytes, command.size, false));
    for (size_t size = 0; size < command.size; size++)
        cr_assert_not(store_contents_read(&contents, command.bytes, size, true), "%zu", size);
}
