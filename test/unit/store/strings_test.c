#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

#define OOM "-OOM command not allowed when used memory > 'maxmemory'."

TestSuite(strings, .init = bare_open, .fini = bare_close);

/* ---- Options ---- */

Test(strings, options_come_in_any_case_and_order)
{
    assert_answer("set a 1 Px 100000 nX gEt", "$-1");
    assert_answer("pttl a", ":100000");
    assert_answer("set a 2 get KeepTtl xx", "$1 1");
    assert_answer("pttl a", ":100000");
    assert_answer("get a", "$1 2");
}

Test(strings, options_that_exclude_each_other_are_a_syntax_error)
{
    static const char *const lines[] = {
        "set a 1 nx xx",
        "set a 1 xx nx",
        "set a 1 keepttl ex 10",
        "set a 1 px 10 keepttl",
        "set a 1 ex 10 px 10",
        "set a 1 exat 10 pxat 10",
        "set a 1 persist",
        "set a 1 ex",
        "set a 1 ex 10 pxat",
        "set a 1 what",
        "set a 1 ''",
        "getex a nx",
        "getex a keepttl",
        "getex a persist ex 10",
        "getex a px 10 persist",
        "getex a ex",
        "getex a get",
    };
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        assert_answer(lines[i], "-ERR syntax error");
    assert_answer("exists a", ":0");
}

Test(strings, an_option_may_be_given_again)
{
    assert_answer("set a 1 nx nx", "+OK");
    assert_answer("set a 1 ex 10 ex 20", "+OK");
    assert_answer("ttl a", ":20");
    assert_answer("getex a persist persist", "$1 1");
}

Test(strings, an_invalid_time_changes_nothing)
{
    assert_answer("set a 1", "+OK");
    assert_answer("set a 2 ex 0", "-ERR invalid expire time in 'set' command");
    assert_answer("set a 2 px -1 get", "-ERR invalid expire time in 'set' command");
    assert_answer("set a 2 exat 9223372036854776", "-ERR invalid expire time in 'set' command");
}

/* ---- Whole values ---- */

Test(strings, get_returns_the_value_that_was_set)
{
    assert_answer("get a", "$-1");
    assert_answer("set a xyz", "+OK");
    assert_answer("get a", "$3 xyz");
    assert_answer("set a ''", "+OK");
    assert_answer("get a", "$0 ");
    assert_answer("set '' empty", "+OK");
    assert_answer("get ''", "$5 empty");
}

Test(strings, set_removes_the_expiry)
{
    assert_answer("set a 1 ex 10", "+OK");
    assert_answer("set a 2", "+OK");
    assert_answer("ttl a", ":-1");
}

Test(strings, set_nx_only_adds_and_set_xx_only_replaces)
{
    assert_answer("set a 1 xx", "$-1");
    assert_answer("set a 1 nx", "+OK");
    assert_answer("set a 2 nx", "$-1");
    assert_answer("set a 3 xx", "+OK");
    assert_answer("set a 4 nx get", "$1 3");
    assert_answer("get a", "$1 3");
    assert_answer("set b 4 xx get", "$-1");
    assert_answer("exists b", ":0");
}

Test(strings, set_with_a_time_in_the_past_leaves_nothing)
{
    assert_answer("set a 1", "+OK");
    assert_answer("set a 2 pxat 1", "+OK");
    assert_answer("exists a", ":0");
    assert_answer("dbsize", ":0");
}

Test(strings, a_client_that_speaks_resp3_gets_its_null)
{
    bare.resp3 = true;
    assert_answer("get a", "_");
    assert_answer("set a 1 xx", "_");
    assert_answer("mget a", "*1 _");
    assert_answer("getset a 1", "_");
}

Test(strings, set_with_ifeq_renews_only_a_lock_that_is_still_ones_own)
{
    assert_answer("set leader a ifeq a px 10000", "$-1");
    assert_answer("set leader a ifeq ''", "$-1");
    assert_answer("set leader a nx px 5", "+OK");
    assert_answer("set leader b ifeq b px 10000", "$-1");
    assert_answer("set leader b ifeq ab get", "$1 a");
    assert_answer("pttl leader", ":5");
    assert_answer("set leader a ifeq a px 10000", "+OK");
    assert_answer("pttl leader", ":10000");
    bare.time_us += 10001000;
    assert_answer("set leader a ifeq a px 10000", "$-1");
}

Test(strings, set_with_ifne_sets_a_key_that_is_absent_or_has_another_value)
{
    assert_answer("set a 1 ifne 1", "+OK");
    assert_answer("set a 2 ifne 1", "$-1");
    assert_answer("set a 3 ifne 2 get", "$1 1");
    assert_answer("get a", "$1 3");
}

Test(strings, set_takes_only_one_kind_of_condition)
{
    assert_answer("set a 1 ifeq", "-ERR syntax error");
    assert_answer("set a 1 ifeq 1 ifne 2", "-ERR syntax error");
    assert_answer("set a 1 nx ifeq 1", "-ERR syntax error");
    assert_answer("set a 1 ifne 1 xx", "-ERR syntax error");
    assert_answer("getex a ifeq 1", "-ERR syntax error");
}

Test(strings, below_their_feature_level_the_comparisons_of_set_change_nothing)
{
    bare.feature_level = FEATURE_SCRIPTS - 1;
    assert_answer("set a 1", "+OK");
    cr_assert_not_null(strstr(bare_ask("set a 2 ifeq 1"), "needs feature level 3"));
    cr_assert_not_null(strstr(bare_ask("set a 2 ifne 2"), "needs feature level 3"));
    assert_answer("get a", "$1 1");
}

Test(strings, setnx_returns_whether_it_has_set_the_value)
{
    assert_answer("setnx a 1", ":1");
    assert_answer("setnx a 2", ":0");
    assert_answer("get a", "$1 1");
}

Test(strings, setex_and_psetex_set_with_a_time)
{
    assert_answer("setex a 10 x", "+OK");
    assert_answer("pttl a", ":10000");
    assert_answer("psetex a 10 y", "+OK");
    assert_answer("pttl a", ":10");
    assert_answer("get a", "$1 y");
    assert_answer("setex a 0 z", "-ERR invalid expire time in 'setex' command");
    assert_answer("psetex a -1 z", "-ERR invalid expire time in 'psetex' command");
    assert_answer("setex a x z", "-ERR value is not an integer or out of range");
}

Test(strings, getset_returns_the_old_value_and_removes_the_expiry)
{
    assert_answer("getset a 1", "$-1");
    assert_answer("expire a 10", ":1");
    assert_answer("getset a 2", "$1 1");
    assert_answer("ttl a", ":-1");
    assert_answer("get a", "$1 2");
}

Test(strings, getdel_returns_the_value_and_removes_the_key)
{
    assert_answer("getdel a", "$-1");
    assert_answer("set a 1", "+OK");
    assert_answer("getdel a", "$1 1");
    assert_answer("exists a", ":0");
}

Test(strings, delex_and_delifeq_remove_a_key_only_if_it_meets_the_condition)
{
    assert_answer("mset a 1 b 1 c 1 d ''", "+OK");
    assert_answer("delex a ifeq", "-ERR wrong number of arguments for 'delex' command");
    assert_answer("delex a ifdeq 1", "-ERR Invalid condition. Use IFEQ or IFNE");
    assert_answer("delex a ifeq 2", ":0");
    assert_answer("delex a ifeq 1", ":1");
    assert_answer("delex b ifne 1", ":0");
    assert_answer("delex b ifne 2", ":1");
    assert_answer("delex b ifne 2", ":0");
    assert_answer("delex c", ":1");
    assert_answer("delifeq d 1", ":0");
    assert_answer("delifeq d ''", ":1");
    assert_answer("delifeq d ''", ":0");
    assert_answer("dbsize", ":0");
}

Test(strings, a_comparison_looks_at_every_piece_of_a_value)
{
    static uint8_t value[2 * PIECE_BYTES + 1];
    const struct text arguments[] = {bare_text("a"), {value, sizeof value}};
    for (size_t i = 0; i < sizeof value; i++)
        value[i] = (uint8_t)(i % 251);
    cr_assert_str_eq(bare_ask_op(STORE_SET, arguments, 2), "+OK");
    for (size_t i = 0; i < sizeof value; i += PIECE_BYTES / 2) {
        value[i]++;
        cr_assert_str_eq(bare_ask_op(STORE_DELIFEQ, arguments, 2), ":0", "%zu", i);
        value[i]--;
    }
    cr_assert_str_eq(bare_ask_op(STORE_DELIFEQ, arguments, 2), ":1");
}

Test(strings, getex_changes_when_a_value_expires)
{
    assert_answer("getex a ex none", "$-1");
    assert_answer("set a 1", "+OK");
    assert_answer("getex a ex none", "-ERR value is not an integer or out of range");
    assert_answer("getex a ex 0", "-ERR invalid expire time in 'getex' command");
    assert_answer("getex a ex 10", "$1 1");
    assert_answer("getex a", "$1 1");
    assert_answer("ttl a", ":10");
    assert_answer("getex a persist", "$1 1");
    assert_answer("ttl a", ":-1");
    assert_answer("getex a pxat 4000000000123", "$1 1");
    assert_answer("pexpiretime a", ":4000000000123");
    assert_answer("getex a exat 1", "$1 1");
    assert_answer("exists a", ":0");
}

/* ---- Parts of values ---- */

Test(strings, append_lengthens_the_value_and_keeps_the_expiry)
{
    assert_answer("append a xyz", ":3");
    assert_answer("expire a 10", ":1");
    assert_answer("append a 123", ":6");
    assert_answer("append a ''", ":6");
    assert_answer("get a", "$6 xyz123");
    assert_answer("ttl a", ":10");
    assert_answer("append b ''", ":0");
    assert_answer("exists b", ":1");
}

Test(strings, strlen_counts_bytes)
{
    assert_answer("strlen a", ":0");
    assert_answer("set a 12345", "+OK");
    assert_answer("strlen a", ":5");
}

Test(strings, getrange_counts_from_either_end)
{
    assert_answer("getrange a 0 -1", "$0 ");
    assert_answer("set a abcdef", "+OK");
    assert_answer("getrange a 0 -1", "$6 abcdef");
    assert_answer("getrange a 1 2", "$2 bc");
    assert_answer("getrange a -2 -1", "$2 ef");
    assert_answer("getrange a 4 100", "$2 ef");
    assert_answer("getrange a 6 100", "$0 ");
    assert_answer("getrange a -100 1", "$2 ab");
    assert_answer("getrange a 3 2", "$0 ");
    assert_answer("getrange a -1 -2", "$0 ");
    assert_answer("getrange a -100 -100", "$1 a");
    assert_answer("getrange a -9223372036854775808 9223372036854775807", "$6 abcdef");
    assert_answer("getrange a x 1", "-ERR value is not an integer or out of range");
}

Test(strings, setrange_overwrites_and_fills_gaps_with_zeros)
{
    static const uint8_t filled[] = "$5\r\n\0\0xyz\r\n";
    assert_answer("setrange a 2 ''", ":0");
    assert_answer("exists a", ":0");
    assert_answer("setrange a 2 xyz", ":5");
    bare_run(STORE_GET, &(struct text){(const uint8_t *)"a", 1}, 1);
    cr_assert_eq(bare.out->size, sizeof filled - 1);
    cr_assert_arr_eq(bare.out->bytes, filled, sizeof filled - 1);
    assert_answer("setrange a 0 AB", ":5");
    assert_answer("get a", "$5 ABxyz");
    assert_answer("expire a 10", ":1");
    assert_answer("setrange a 4 12", ":6");
    assert_answer("setrange a 100 ''", ":6");
    assert_answer("get a", "$6 ABxy12");
    assert_answer("ttl a", ":10");
    assert_answer("setrange a -1 x", "-ERR offset is out of range");
    assert_answer("setrange a -1 ''", "-ERR offset is out of range");
}

#define TOO_LARGE "-ERR string exceeds maximum allowed size (proto-max-bulk-len)"

Test(strings, a_value_has_half_a_gibibyte_at_most)
{
    assert_answer("setrange a 536870912 x", TOO_LARGE);
    assert_answer("setrange a 9223372036854775807 x", TOO_LARGE);
    assert_answer("set a 1", "+OK");
    assert_answer("setrange a 536870911 xy", TOO_LARGE);
    assert_answer("get a", "$1 1");
}

/* The value takes half a gibibyte for a moment. The argument's zeros take no memory, because they are only read. */
Test(strings, append_goes_up_to_half_a_gibibyte, IS_SLOW)
{
    struct text arguments[] = {bare_text("a"), {memory_new(KEYSPACE_VALUE_MAX), KEYSPACE_VALUE_MAX}};
    assert_answer("set a x", "+OK");
    cr_assert_str_eq(bare_ask_op(STORE_APPEND, arguments, 2), TOO_LARGE);
    arguments[1].size--;
    cr_assert_str_eq(bare_ask_op(STORE_APPEND, arguments, 2), ":536870912");
    memory_free((void *)(uintptr_t)arguments[1].bytes);
}

/* ---- Numbers ---- */

Test(strings, numbers_go_up_and_down)
{
    assert_answer("incr a", ":1");
    assert_answer("incrby a 41", ":42");
    assert_answer("decr a", ":41");
    assert_answer("decrby a 100", ":-59");
    assert_answer("decrby a -9", ":-50");
    assert_answer("get a", "$3 -50");
    assert_answer("decr b", ":-1");
}

Test(strings, numbers_keep_their_expiry)
{
    assert_answer("set a 1 ex 10", "+OK");
    assert_answer("incr a", ":2");
    assert_answer("incrbyfloat a 0.5", "$3 2.5");
    assert_answer("ttl a", ":10");
}

Test(strings, numbers_do_not_overflow)
{
    assert_answer("set a 9223372036854775806", "+OK");
    assert_answer("incr a", ":9223372036854775807");
    assert_answer("incr a", "-ERR increment or decrement would overflow");
    assert_answer("incrby a 9223372036854775807", "-ERR increment or decrement would overflow");
    assert_answer("set a -9223372036854775808", "+OK");
    assert_answer("decr a", "-ERR increment or decrement would overflow");
    assert_answer("decrby a -9223372036854775808", "-ERR decrement would overflow");
    assert_answer("incrby a 9223372036854775807", ":-1");
}

Test(strings, a_value_that_is_not_a_number_is_not_changed)
{
    assert_answer("set a 1x", "+OK");
    assert_answer("incr a", "-ERR value is not an integer or out of range");
    assert_answer("set a 1", "+OK");
    assert_answer("incrby a 1.5", "-ERR value is not an integer or out of range");
    assert_answer("incrby a ''", "-ERR value is not an integer or out of range");
    assert_answer("incrbyfloat a 1x", "-ERR value is not a valid float");
    assert_answer("set a ''", "+OK");
    assert_answer("incr a", "-ERR value is not an integer or out of range");
    assert_answer("incrbyfloat a 1", "-ERR value is not a valid float");
}

Test(strings, floats_are_added)
{
    assert_answer("set a 10.50", "+OK");
    assert_answer("incrbyfloat a 0.1", "$4 10.6");
    assert_answer("incrbyfloat a -5", "$3 5.6");
    assert_answer("set a 5.0e3", "+OK");
    assert_answer("incrbyfloat a 2.0e2", "$4 5200");
    assert_answer("incrbyfloat b -0.000", "$1 0");
    assert_answer("incrbyfloat a inf", "-ERR increment would produce NaN or Infinity");
    assert_answer("set a 1e4932", "+OK");
    assert_answer("incrbyfloat a 1e4932", "-ERR increment would produce NaN or Infinity");
    assert_answer("get a", "$6 1e4932");
}

/* ---- Several keys ---- */

Test(strings, mget_returns_every_value)
{
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("mget a none b a", "*4 $1 1 $-1 $1 2 $1 1");
}

Test(strings, mset_removes_expiries)
{
    assert_answer("set a 0 ex 10", "+OK");
    assert_answer("mset a 1 b 2 a 3", "+OK");
    assert_answer("mget a b", "*2 $1 3 $1 2");
    assert_answer("ttl a", ":-1");
    assert_answer("mset a 1 b", "-ERR wrong number of arguments for 'mset' command");
}

Test(strings, mset_gets_no_room_by_naming_a_large_key_several_times)
{
    assert_answer("setrange a 999 x", ":1000");
    bare.limit = databases_bytes(bare.databases) + 500;
    char line[2000];
    snprintf(line, sizeof line, "mset b %01200d a 1 a 1 a 1", 0);
    assert_answer(line, OOM);
    snprintf(line, sizeof line, "mset a %01200d a 1 a 1 a 1", 0);
    assert_answer(line, "+OK");
}

Test(strings, msetnx_sets_all_or_none)
{
    assert_answer("msetnx a 1 b 2", ":1");
    assert_answer("msetnx c 1 b 3", ":0");
    assert_answer("mget a b c", "*3 $1 1 $1 2 $-1");
    assert_answer("msetnx c 1 d", "-ERR wrong number of arguments for 'msetnx' command");
}

/* ---- Room ---- */

Test(strings, an_operation_that_needs_more_memory_is_refused_if_the_store_is_full)
{
    static const char *const lines[] = {
        "set b 1",
        "set b 1 nx",
        "setnx b 1",
        "setex b 10 1",
        "psetex b 10 1",
        "getset b 1",
        "append b 1",
        "append a 12345678901234567890",
        "setrange b 1 x",
        "setrange a 20 x",
        "incr b",
        "incrby b 1",
        "decr b",
        "incrbyfloat b 1",
        "incrbyfloat a 1e40",
        "mset a 1 b 2",
        "msetnx b 1",
        "set a 12345678901234567890 get",
        "set a 1 ex 10",
        "getex a ex 10",
    };
    assert_answer("set a 1", "+OK");
    bare.feature_level = FEATURE_TYPES; /* which has no reserve */
    bare.limit = databases_bytes(bare.databases);
    size_t held = databases_bytes(bare.databases);
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        assert_answer(lines[i], OOM);
        cr_assert_eq(databases_bytes(bare.databases), held, "%s", lines[i]);
    }
    assert_answer("get a", "$1 1");
    assert_answer("ttl a", ":-1");
}

Test(strings, an_operation_that_needs_no_more_memory_runs_even_if_the_store_is_full)
{
    assert_answer("set a 1 ex 10", "+OK");
    assert_answer("set b 1", "+OK");
    bare.limit = 0;
    assert_answer("set a 2 ex 20", "+OK");
    assert_answer("set a 2 keepttl", "+OK");
    assert_answer("incr a", ":3");
    assert_answer("getex a ex 30", "$1 3");
    assert_answer("getex b exat 1", "$1 1");
    assert_answer("set a 4", "+OK");
    assert_answer("mset a 5", "+OK");
    assert_answer("getdel a", "$1 5");
}
