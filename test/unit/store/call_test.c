#include "store/call.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "data/walk.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

TestSuite(call, .init = bare_open, .fini = bare_close);

static void assert_put(const char *answer)
{
    mailraft_buffer_put(bare.out, "", 1);
    cr_assert_str_eq((const char *)bare.out->bytes, answer);
    buffer_clear(bare.out);
}

Test(call, a_count_outside_its_bounds_is_an_error)
{
    bare.count = 2;
    cr_assert(store_check_count(&bare, "some", 2, 2));
    cr_assert(store_check_count(&bare, "some", 0, SIZE_MAX));
    assert_put("");
    cr_assert_not(store_check_count(&bare, "some", 3, SIZE_MAX));
    assert_put("-ERR wrong number of arguments for 'some' command\r\n");
    cr_assert_not(store_check_count(&bare, "other", 0, 1));
    assert_put("-ERR wrong number of arguments for 'other' command\r\n");
}

Test(call, an_argument_that_is_not_an_integer_is_an_error)
{
    int64_t number;
    cr_assert(store_read_integer(&bare, bare_text("-12"), &number));
    cr_assert_eq(number, -12);
    assert_put("");
    cr_assert_not(store_read_integer(&bare, bare_text("12.0"), &number));
    assert_put("-ERR value is not an integer or out of range\r\n");
}

Test(call, options_are_read_in_any_case_and_up_to_a_zero_byte)
{
    cr_assert(store_is_option(bare_text("keepttl"), "KEEPTTL"));
    cr_assert(store_is_option(bare_text("KeepTTL"), "KEEPTTL"));
    cr_assert(store_is_option((struct text){(const uint8_t *)"NX\0Y", 4}, "NX"));
    cr_assert_not(store_is_option(bare_text("KEEPTT"), "KEEPTTL"));
    cr_assert_not(store_is_option(bare_text("KEEPTTLS"), "KEEPTTL"));
    cr_assert_not(store_is_option((struct text){NULL, 0}, "NX"));
}

Test(call, the_value_of_an_absent_key_is_null)
{
    store_put_value(&bare, NULL);
    assert_put("$-1\r\n");
    bare.resp3 = true;
    store_put_value(&bare, NULL);
    assert_put("_\r\n");
    assert_answer("set a xyz", "+OK");
    buffer_clear(bare.out);
    store_put_value(&bare, keyspace_find(bare.keyspace, bare_text("a")));
    assert_put("$3\r\nxyz\r\n");
}

Test(call, a_value_is_not_copied_if_the_answer_is_too_large_or_nobody_waits_for_it)
{
    assert_answer("set a xyz", "+OK");
    const struct key *key = keyspace_find(bare.keyspace, bare_text("a"));
    buffer_clear(bare.out);
    bare.answer_bytes_max = 2;
    bare.is_read = true; /* a write keeps so short an answer */
    store_put_value(&bare, key);
    assert_put("");
    cr_assert(bare.too_large);
    bare.too_large = false;
    store_put_part(&bare, key, 1, 2);
    assert_put("$2\r\nyz\r\n");
    bare.awaited = false;
    store_put_part(&bare, key, 1, 2);
    assert_put("");
    cr_assert_not(bare.too_large);
}

Test(call, there_is_room_up_to_the_limit)
{
    bare.limit = databases_bytes(bare.databases) + 10;
    cr_assert(store_may_grow(&bare, 10));
    assert_put("");
    cr_assert_not(store_may_grow(&bare, 11));
    assert_put("-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    cr_assert_not(store_may_grow(&bare, SIZE_MAX));
    bare.limit = 0;
    cr_assert_not(store_may_grow(&bare, 0));
}

Test(call, a_value_may_grow_up_to_the_limit_and_shrink_above_it)
{
    assert_answer("set a 0123456789012345678901234567890123456789", "+OK");
    bare.limit = databases_bytes(bare.databases) + keyspace_bytes_of(bare.keyspace, 1, 100, false);
    cr_assert(store_may_hold(&bare, bare_text("b"), 100, false));
    cr_assert(store_may_hold(&bare, bare_text("a"), 100, false));
    bare.limit--;
    buffer_clear(bare.out);
    cr_assert(store_may_hold(&bare, bare_text("a"), 100, false));
    assert_put("");
    cr_assert_not(store_may_hold(&bare, bare_text("b"), 100, false));
    assert_put("-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    cr_assert_not(store_may_hold(&bare, bare_text("b"), 90, true));
    bare.limit = 0;
    cr_assert_not(store_may_hold(&bare, bare_text("a"), 100, false));
    buffer_clear(bare.out);
    cr_assert(store_may_hold(&bare, bare_text("a"), 40, false));
    cr_assert(store_may_hold(&bare, bare_text("a"), 1, false));
    assert_put("");
}

Test(call, a_request_that_fills_and_clears_the_databases_again_and_again_stays_within_the_limit)
{
    bare_untidy = true; /* as within one request */
    bare.limit = databases_bytes(bare.databases) + 300000;
    for (int i = 0; i < 20; i++) {
        assert_answer("setrange a 99999 x", ":100000");
        assert_answer("setrange b 99999 x", ":100000");
        cr_assert_leq(databases_bytes(bare.databases) + databases_waste(bare.databases), bare.limit);
        assert_answer("flushall", "+OK");
    }
}

/* Gives the keys l, s, h and z more items than a small collection has. */
static void fill_collections(void)
{
    static const char *const FORMATS[] = {"rpush l %d %d", "sadd s %d %d", "hset h %d %d", "zadd z %d %d"};
    char words[40];
    for (int i = 0; i < 4 * 300; i++) {
        snprintf(words, sizeof words, FORMATS[i % 4], i / 4, i / 4);
        bare_ask(words);
    }
}

static bool check_unchanged(void *seen, size_t database, const struct key *key)
{
    (void)database;
    cr_assert_eq(key_fingerprint(key, true), key_fingerprint(key, false));
    cr_assert_eq(collection_count(key_trees(key)) % 300, 0);
    return ++*(int *)seen > 0;
}

Test(call, a_change_in_place_leaves_snapshots_and_copies_alone)
{
    static const char *const CHANGES[] = {"lpush l a b", "rpop l", "sadd s a", "hset h a 1", "zadd z 7 a", "zpopmin z"};
    fill_collections();
    databases_set_moment(bare.databases, (struct moment){bare.index++, bare.time_us});
    databases_begin_walk(bare.databases);
    assert_answer("copy l copy", ":1");
    for (size_t i = 0; i < 3 * 6; i++)
        cr_assert_neq(bare_ask(CHANGES[i % 6])[0], '-');
    int seen = 0;
    while (databases_walk(bare.databases, check_unchanged, &seen))
        continue;
    cr_assert_eq(seen, 4);
    bare_ask("lpop l 9999");
    bare_ask("zpopmin z 297");
    assert_answer("exists l z", ":1");
    assert_answer("lindex copy 0", "$1 0");
    cr_assert_eq(databases_digest(bare.databases), databases_digest_anew(bare.databases));
}

Test(call, a_large_collection_stays_as_it_is_if_a_command_does_nothing_or_has_no_room)
{
    fill_collections();
    uint64_t digest = databases_digest(bare.databases);
    assert_answer("lpop l 0", "*0");
    assert_answer("sadd s 1", ":0");
    assert_answer("hsetnx h 1 a", ":0");
    assert_answer("zadd z nx 5 1", ":0");
    bare.limit = databases_bytes(bare.databases);
    assert_answer("zadd z 5 a", "-OOM command not allowed when used memory > 'maxmemory'.");
    cr_assert_eq(databases_digest_anew(bare.databases), digest);
}

/* COPY costs nothing, so a short transaction could repeat each of these commands for hours. */
Test(call, taking_many_or_large_elements_counts_as_work)
{
    static const uint8_t large[256 * 3];
    const struct text l = text_from("l"), z = text_from("z"), one = text_from("1"), element = {large, sizeof large};
    const struct {
        enum store_op op;
        size_t count;
        struct text arguments[5];
    } cases[] = {{STORE_RPOPLPUSH, 2, {l, l}},
                 {STORE_LPOP, 2, {l, text_from("3")}},
                 {STORE_LMPOP, 5, {one, l, text_from("left"), text_from("count"), text_from("3")}},
                 {STORE_ZMPOP, 3, {one, z, text_from("min")}}};
    bare.feature_level = FEATURE_TYPES; /* work_test.c has the counts of the present level */
    bare_ask("zadd z 2 b 3 c");
    bare_ask_op(STORE_ZADD, (struct text[]){z, one, element}, 3);
    bare_ask_op(STORE_RPUSH, (struct text[]){l, one, one, one, one, one, one, element}, 8);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        bare.arguments = cases[i].arguments;
        bare.count = cases[i].count;
        bare.worked = 10000000 - 3;
        for (int round = 0; round < 2; round++) {
            bare.out->size = 0;
            store_run(cases[i].op, &bare);
            cr_assert_eq(bare.out->bytes[0] == '-', round == 1, "case %zu", i);
        }
    }
}

Test(call, a_waiter_takes_a_limited_number_of_elements)
{
    const struct text one = text_from("1");
    struct popping popping;
    struct store_call call = bare;
    call.arguments = (struct text[]){one, one, one, text_from("min"), text_from("count"), text_from("100001")};
    call.count = 6;
    cr_assert(store_read_popping(&call, true, "MIN", "MAX", &popping) && popping.count == 100001);
    call.blocking = &(struct blocking){.ready = NULL};
    cr_assert(store_read_popping(&call, true, "MIN", "MAX", &popping) && popping.count == 100000);
}

Test(call, a_write_whose_answer_has_no_room_changes_nothing)
{
    static const char *const WRITES[] = {
        "getex text ex 100",           "incrbyfloat number 1e100",         "hincrbyfloat hash f 1e100",
        "bitfield bits incrby u8 0 1", "lmove list other left left",       "rpoplpush list other",
        "xclaim stream g d 0 1-0",     "xautoclaim stream g d 0 0 justid", "xreadgroup group g d streams stream 0"};
    bare_ask("set text x");
    bare_ask("rpush list a b");
    bare_ask("xadd stream 1-0 f v");
    bare_ask("xgroup create stream g 0");
    bare_ask("xreadgroup group g c streams stream >");
    for (size_t i = 0; i < sizeof WRITES / sizeof *WRITES; i++) {
        uint64_t digest = databases_digest(bare.databases);
        bare.time_us += 1000; /* so that a claim changes the time of delivery */
        bare.taken_bytes = store_answer_bytes_max(bare.limit);
        cr_assert_not_null(strstr(bare_ask(WRITES[i]), "; nothing was changed"), "%s", WRITES[i]);
        cr_assert_eq(databases_digest(bare.databases), digest, "%s", WRITES[i]);
        bare.taken_bytes = 0;
        cr_assert_neq(bare_ask(WRITES[i])[0], '-', "%s", WRITES[i]);
        cr_assert_neq(databases_digest(bare.databases), digest, "%s", WRITES[i]);
    }
}
