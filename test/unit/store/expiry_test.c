#include "store/types/expiry.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "data/tidy.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

#define NOW_MS  (BARE_NOW_US / 1000)
#define LEAD_MS (BARE_LEAD_US / 1000)

static void set_a(void)
{
    bare_open();
    assert_answer("set a 1", "+OK");
}

TestSuite(expiry, .init = set_a, .fini = bare_close);

static void pass_us(int64_t us)
{
    bare.time_us += us;
}

static const char *ask_number(const char *words, int64_t number)
{
    char line[200];
    snprintf(line, sizeof line, "%s %" PRId64, words, number);
    return bare_ask(line);
}

static const char *integer(int64_t number)
{
    static char text[32];
    snprintf(text, sizeof text, ":%" PRId64, number);
    return text;
}

/* ---- Times ---- */

Test(expiry, a_relative_time_counts_from_the_entrys)
{
    assert_answer("pexpire a 30", ":1");
    cr_assert_eq(databases_deadline_us(bare.databases), BARE_NOW_US + 30000);
    pass_us(29999);
    assert_answer("exists a", ":1");
    pass_us(1);
    assert_answer("exists a", ":0");
}

Test(expiry, a_date_becomes_the_time_that_is_left_until_then)
{
    cr_assert_str_eq(ask_number("pexpireat a", NOW_MS + LEAD_MS + 30), ":1");
    cr_assert_eq(databases_deadline_us(bare.databases), BARE_NOW_US + 30000);
    bare.wall_offset_us += 1000 * BARE_LEAD_US;
    pass_us(29999);
    assert_answer("exists a", ":1");
    bare.wall_offset_us = -1000 * BARE_LEAD_US;
    pass_us(1);
    assert_answer("exists a", ":0");
}

Test(expiry, a_time_that_has_come_removes_the_key_at_once)
{
    cr_assert_str_eq(ask_number("pexpireat a", NOW_MS + LEAD_MS), ":1");
    assert_answer("dbsize", ":0");
    assert_answer("set a 1", "+OK");
    pass_us(1); /* a part of a millisecond makes no difference */
    assert_answer("expire a 0", ":1");
    assert_answer("dbsize", ":0");
    assert_answer("set a 1", "+OK");
    assert_answer("pexpire a -9223372036854775808", ":1");
    assert_answer("dbsize", ":0");
    assert_answer("set a 1", "+OK");
    assert_answer("pexpireat a -9223372036854775808", ":1");
    assert_answer("dbsize", ":0");
}

Test(expiry, a_time_that_is_too_large_for_milliseconds_is_invalid)
{
    assert_answer("expire a 9223372036854776", "-ERR invalid expire time in 'expire' command");
    assert_answer("expire a -9223372036854776", "-ERR invalid expire time in 'expire' command");
    assert_answer("expire a 9223372036854775", "-ERR invalid expire time in 'expire' command");
    assert_answer("pexpire a 9223372036854775807", "-ERR invalid expire time in 'pexpire' command");
    assert_answer("expireat a 9223372036854776", "-ERR invalid expire time in 'expireat' command");
    assert_answer("expire none 9223372036854776", "-ERR invalid expire time in 'expire' command");
    assert_answer("expire a 9223372036854775808", "-ERR value is not an integer or out of range");
    assert_answer("ttl a", ":-1");
}

Test(expiry, a_time_that_is_too_large_for_microseconds_is_kept_to_the_millisecond)
{
    assert_answer("pexpireat a 9223372036854775807", ":1");
    assert_answer("pexpiretime a", ":9223372036854775807");
    assert_answer("expiretime a", ":9223372036854776");
    cr_assert_str_eq(bare_ask("pttl a"), integer(INT64_MAX - NOW_MS - LEAD_MS));
    assert_answer("pexpire a 9220000000000000000", ":1");
    cr_assert_str_eq(bare_ask("pexpiretime a"), integer(9220000000000000000 + NOW_MS + LEAD_MS));
    assert_answer("pttl a", ":9220000000000000000");
    cr_assert_eq(databases_deadline_us(bare.databases), MAILRAFT_NO_DEADLINE);
    pass_us(1000000000000000);
    assert_answer("exists a", ":1");
}

Test(expiry, times_at_the_limit_of_microseconds_are_exact)
{
    for (int64_t ms = INT64_MAX / 1000 - 1; ms <= INT64_MAX / 1000 + 1; ms++) {
        cr_assert_str_eq(ask_number("pexpireat a", ms), ":1");
        cr_assert_str_eq(bare_ask("pexpiretime a"), integer(ms));
        cr_assert_str_eq(ask_number("pexpire a", ms - NOW_MS), ":1");
        cr_assert_str_eq(bare_ask("pexpiretime a"), integer(ms + LEAD_MS));
        cr_assert_str_eq(bare_ask("pttl a"), integer(ms - NOW_MS));
    }
}

/* ---- EXPIRE and its like ---- */

Test(expiry, an_absent_key_does_not_expire)
{
    assert_answer("expire none 10", ":0");
    assert_answer("pexpireat none 1", ":0");
    assert_answer("persist none", ":0");
}

Test(expiry, nx_sets_only_a_first_expiry_and_xx_only_another_one)
{
    assert_answer("expire a 10 xx", ":0");
    assert_answer("expire a 10 nx", ":1");
    assert_answer("expire a 20 nx", ":0");
    assert_answer("expire a 30 XX", ":1");
    assert_answer("ttl a", ":30");
}

Test(expiry, gt_sets_only_a_later_time_and_lt_only_an_earlier_one)
{
    assert_answer("expire a 10 gt", ":0");
    assert_answer("expire a 10 lt", ":1");
    assert_answer("expire a 10 gt", ":0");
    assert_answer("expire a 10 lt", ":0");
    assert_answer("expire a 11 gt", ":1");
    assert_answer("expire a 9 Lt", ":1");
    assert_answer("expire a 10 lt xx", ":0");
    assert_answer("expire a 10 gt xx", ":1");
    assert_answer("ttl a", ":10");
}

Test(expiry, times_of_both_clocks_are_compared)
{
    assert_answer("pexpire a 1000", ":1");
    cr_assert_str_eq(ask_number("pexpireat a", NOW_MS + LEAD_MS + 999), ":1");
    assert_answer("pexpire a 999 gt", ":0");
    assert_answer("pexpire a 999 lt", ":0");
    assert_answer("pexpire a 1000 gt", ":1");
    assert_answer("pexpireat a 9223372036854775806 gt", ":1");
    assert_answer("pexpireat a 9223372036854775806 gt", ":0");
    assert_answer("pexpireat a 9223372036854775807 gt", ":1");
    assert_answer("pexpireat a 1 gt", ":0");
    assert_answer("pexpireat a 1 lt", ":1");
    assert_answer("exists a", ":0");
}

Test(expiry, conditions_that_exclude_each_other_are_refused)
{
    static const char nx[] = "-ERR NX and XX, GT or LT options at the same time are not compatible";
    assert_answer("expire a 10 nx xx", nx);
    assert_answer("expire a 10 gt nx", nx);
    assert_answer("expire a 10 nx lt gt", nx);
    assert_answer("expire a 10 gt lt", "-ERR GT and LT options at the same time are not compatible");
    assert_answer("expire a x gt lt", "-ERR GT and LT options at the same time are not compatible");
    assert_answer("expire a x soon", "-ERR Unsupported option soon");
    assert_answer("expire a 10 ''", "-ERR Unsupported option ");
    assert_answer("ttl a", ":-1");
}

Test(expiry, an_expiry_needs_room)
{
    assert_answer("set b 1 ex 10", "+OK");
    bare.feature_level = FEATURE_TYPES; /* which has no reserve */
    bare.limit = databases_bytes(bare.databases);
    assert_answer("expire a 10", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("ttl a", ":-1");
    assert_answer("expire b 20", ":1");
    assert_answer("expire a 0", ":1");
}

static bool is_unchanged(uint64_t watched)
{
    return keyspace_is_unchanged(bare.keyspace, bare_text("a"), watched);
}

Test(expiry, an_expiry_is_a_change)
{
    uint64_t watched = keyspace_watch(bare.keyspace, bare_text("a"));
    assert_answer("expire a 10 xx", ":0");
    cr_assert(is_unchanged(watched));
    assert_answer("expire a 10", ":1");
    cr_assert_not(is_unchanged(watched));
    watched = keyspace_watch(bare.keyspace, bare_text("a"));
    assert_answer("persist a", ":1");
    cr_assert_not(is_unchanged(watched));
}

/* ---- TTL and its like ---- */

Test(expiry, a_key_without_expiry_is_minus_1_and_an_absent_key_minus_2)
{
    static const char *const names[] = {"ttl", "pttl", "expiretime", "pexpiretime"};
    char line[40];
    for (size_t i = 0; i < 4; i++) {
        snprintf(line, sizeof line, "%s a", names[i]);
        assert_answer(line, ":-1");
        snprintf(line, sizeof line, "%s none", names[i]);
        assert_answer(line, ":-2");
    }
}

Test(expiry, a_date_is_returned_as_it_was_given_unless_the_wall_clock_has_moved)
{
    assert_answer("pexpireat a 4000000000499", ":1");
    pass_us(5555);
    assert_answer("pexpiretime a", ":4000000000499");
    assert_answer("expiretime a", ":4000000000");
    bare.wall_offset_us += 1000000;
    assert_answer("pexpiretime a", ":4000000001499");
    assert_answer("pexpireat a 4000000000500", ":1");
    assert_answer("expiretime a", ":4000000001");
    assert_answer("expireat a 4000000000", ":1");
    assert_answer("pexpiretime a", ":4000000000000");
}

Test(expiry, a_relative_time_is_returned_by_the_present_wall_clock)
{
    assert_answer("expire a 100", ":1");
    cr_assert_str_eq(bare_ask("pexpiretime a"), integer(NOW_MS + LEAD_MS + 100000));
    bare.wall_offset_us += 7000;
    cr_assert_str_eq(bare_ask("pexpiretime a"), integer(NOW_MS + LEAD_MS + 100007));
    assert_answer("pttl a", ":100000");
}

Test(expiry, the_time_left_is_rounded_down_to_milliseconds_and_then_to_the_nearest_second)
{
    assert_answer("pexpire a 2500", ":1");
    assert_answer("ttl a", ":3");
    pass_us(1);
    assert_answer("pttl a", ":2499");
    pass_us(999);
    assert_answer("pttl a", ":2499");
    assert_answer("ttl a", ":2");
    pass_us(2498999);
    assert_answer("pttl a", ":0");
    assert_answer("exists a", ":1");
}

Test(expiry, persist_removes_the_expiry)
{
    assert_answer("persist a", ":0");
    assert_answer("expire a 10", ":1");
    assert_answer("persist a", ":1");
    assert_answer("persist a", ":0");
    assert_answer("ttl a", ":-1");
}

Test(expiry, a_time_before_1970_is_rounded_down_too)
{
    bare.time_us = 0;
    bare.wall_offset_us = -3500;
    assert_answer("pexpire a 1", ":1");
    assert_answer("pexpiretime a", ":-3");
}

/* No clock shows such times, but another node could send them. */
Test(expiry, clocks_at_their_ends_are_endured)
{
    static const int64_t ends[] = {INT64_MIN, -1, 0, INT64_MAX};
    static const char *const lines[] = {
        "set b 1 px 9223372036854775807",
        "set b 1 px 9223372036854775",
        "set b 1 pxat 9223372036854775807",
        "ttl b",
        "pexpire a 9223372036854775",
        "ttl a",
        "pexpire a 9223372036854776 gt",
        "pttl a",
        "pexpiretime a",
        "pexpireat a 9223372036854775807",
        "pttl a",
        "pexpire a -9223372036854775808 lt",
        "time",
        "set a 1 ex 1",
        "expiretime a",
        "pttl a",
    };
    for (size_t i = 0; i < 16 * sizeof lines / sizeof *lines; i++) {
        bare.time_us = ends[i % 4];
        bare.wall_offset_us = ends[i / 4 % 4];
        cr_assert_gt(strlen(bare_ask(lines[i / 16])), (size_t)1);
    }
}

/* ---- Keys that have expired, but are still in memory ---- */

/* Runs a command after `a` has expired. Then `a` must be as if it had been removed, and its old value and expiry must
 * not come back. */
static void assert_absent(const char *line, const char *answer, const char *value, const char *ttl)
{
    bare_untidy = false;
    assert_answer("flushall", "+OK");
    assert_answer("set b other", "+OK");
    assert_answer("set a 1 px 30", "+OK");
    bare_untidy = true;
    pass_us(30000);
    assert_answer(line, answer);
    assert_answer("get a", value);
    assert_answer("ttl a", ttl);
    cr_assert_eq(databases_digest(bare.databases), databases_digest_anew(bare.databases));
    bare_untidy = false;
    assert_answer("get a", value);
}

Test(expiry, an_expired_key_is_absent_for_every_operation_before_it_is_removed)
{
    static const struct {
        const char *line, *answer, *value, *ttl; /* value, ttl: of `a`, after the command */
    } CASES[] = {
        {"dbsize", ":2", "$-1", ":-2"}, /* it still counts */
        {"get a", "$-1", "$-1", ":-2"},
        {"mget a b", "*2 $-1 $5 other", "$-1", ":-2"},
        {"strlen a", ":0", "$-1", ":-2"},
        {"getrange a 0 -1", "$0 ", "$-1", ":-2"},
        {"exists a", ":0", "$-1", ":-2"},
        {"type a", "+none", "$-1", ":-2"},
        {"object encoding a", "$-1", "$-1", ":-2"},
        {"pttl a", ":-2", "$-1", ":-2"},
        {"pexpiretime a", ":-2", "$-1", ":-2"},
        {"keys *", "*1 $1 b", "$-1", ":-2"},
        {"scan 0", "*2 $1 0 *1 $1 b", "$-1", ":-2"},
        {"randomkey", "$1 b", "$-1", ":-2"},
        {"del a", ":0", "$-1", ":-2"},
        {"getdel a", "$-1", "$-1", ":-2"},
        {"getex a persist", "$-1", "$-1", ":-2"},
        {"persist a", ":0", "$-1", ":-2"},
        {"expire a 100", ":0", "$-1", ":-2"},
        {"rename a b", "-ERR no such key", "$-1", ":-2"},
        {"copy a b replace", ":0", "$-1", ":-2"},
        {"move a 1", ":0", "$-1", ":-2"},
        {"set a 2 xx", "$-1", "$-1", ":-2"},
        {"set a 2 nx", "+OK", "$1 2", ":-1"},
        {"set a 2 keepttl", "+OK", "$1 2", ":-1"},
        {"set a 2 get", "$-1", "$1 2", ":-1"},
        {"set a 2 ex 100", "+OK", "$1 2", ":100"},
        {"setnx a 2", ":1", "$1 2", ":-1"},
        {"msetnx a 2", ":1", "$1 2", ":-1"},
        {"getset a 2", "$-1", "$1 2", ":-1"},
        {"append a 2", ":1", "$1 2", ":-1"},
        {"setrange a 0 2", ":1", "$1 2", ":-1"},
        {"incr a", ":1", "$1 1", ":-1"},
        {"renamenx b a", ":1", "$5 other", ":-1"},
        {"rename b a", "+OK", "$5 other", ":-1"},
        {"copy b a", ":1", "$5 other", ":-1"},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++)
        assert_absent(CASES[i].line, CASES[i].answer, CASES[i].value, CASES[i].ttl);
}
