#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

#define MANY 1000

TestSuite(scan, .init = bare_open, .fini = bare_close);

static void put_many(void)
{
    char line[40];
    for (int i = 0; i < MANY; i++) {
        snprintf(line, sizeof line, "set key:%d %d", i, i);
        assert_answer(line, "+OK");
    }
}

/* Adds to times[i] how often the answer names "key:i". Returns how many such names there are in all. */
static int count_names(const char *answer, int *times)
{
    int all = 0;
    for (const char *name = strstr(answer, "key:"); name != NULL; name = strstr(name + 1, "key:")) {
        times[atoi(name + 4)]++;
        all++;
    }
    return all;
}

/* Returns the cursor at the beginning of an answer, or "" if the answer is an error. */
static const char *cursor_of(const char *answer)
{
    static char cursor[32];
    cursor[0] = '\0';
    sscanf(answer, "*2 $%*d %31s", cursor);
    return cursor;
}

/* Scans until the end, with these options after each cursor. Returns how many calls it took. */
static int scan_all(const char *options, int *times)
{
    char line[100], cursor[32] = "0";
    int calls = 0;
    memset(times, 0, MANY * sizeof *times);
    do {
        snprintf(line, sizeof line, "scan %s%s", cursor, options);
        const char *answer = bare_ask(line);
        count_names(answer, times);
        snprintf(cursor, sizeof cursor, "%s", cursor_of(answer));
        calls++;
    } while (strcmp(cursor, "0") != 0 && calls < 10 * MANY);
    return calls;
}

/* ---- KEYS ---- */

Test(scan, keys_returns_the_names_that_match)
{
    static int times[MANY];
    assert_answer("keys *", "*0");
    put_many();
    cr_assert_eq(count_names(bare_ask("keys *"), times), MANY);
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(times[i], 1);
    cr_assert_eq(count_names(bare_ask("keys key:1?"), times), 10);
    assert_answer("keys key:42", "*1 $6 key:42");
    assert_answer("keys nothing*", "*0");
}

Test(scan, a_key_with_an_empty_name_is_found_by_a_single_star)
{
    assert_answer("set '' 1", "+OK");
    assert_answer("keys *", "*1 $0 ");
    assert_answer("keys **", "*0");
    assert_answer("keys ''", "*1 $0 ");
    assert_answer("scan 0 match *", "*2 $1 0 *1 $0 ");
    assert_answer("scan 0 match **", "*2 $1 0 *0");
}

/* An answer that is too large will be thrown away, so there is no use in completing it. */
Test(scan, a_search_ends_when_its_answer_is_too_large)
{
    enum { MAX = 1000 };
    struct mailraft_buffer large = {memory_new(2 * MAX), MAX - 10, 2 * MAX}; /* the answer is nearly full already */
    struct text arguments[] = {bare_text("*")}, all[] = {bare_text("0"), bare_text("count"), bare_text("1000")};
    struct store_call call = bare;
    put_many();
    call.out = &large;
    call.answer_bytes_max = MAX;
    call.arguments = arguments;
    call.count = 1;
    store_run(STORE_KEYS, &call);
    cr_assert_gt(large.size, MAX, "so that it is thrown away");
    cr_assert_lt(large.size, MAX + 100);
    large.size = MAX - 10;
    call.too_large = false;
    call.arguments = all;
    call.count = 3;
    store_scan(&call);
    cr_assert_gt(large.size, MAX);
    cr_assert_lt(large.size, MAX + 100);
    buffer_fini(&large);
}

Test(scan, a_transaction_may_search_only_so_much)
{
    struct mailraft_buffer answer = {.bytes = NULL};
    struct text everything = bare_text("*");
    struct store_call call = bare;
    put_many();
    call.out = &answer;
    call.arguments = &everything;
    call.count = 1;
    store_run(STORE_KEYS, &call);
    cr_assert_eq(call.visited, keyspace_count(call.keyspace));
    call.visited = 10000000;
    buffer_clear(&answer);
    store_run(STORE_KEYS, &call);
    cr_assert_eq(answer.bytes[0], '-');
    buffer_fini(&answer);
}

Test(scan, a_transaction_may_not_match_one_difficult_pattern_after_the_other, IS_SLOW)
{
    static uint8_t name[40000], pattern[20002];
    struct mailraft_buffer answer = {.bytes = NULL};
    struct text difficult = {pattern, sizeof pattern};
    struct store_call call = bare;
    memset(name, 'a', sizeof name);
    memset(pattern, 'a', sizeof pattern);
    pattern[0] = '*';
    memcpy(pattern + sizeof pattern - 2, "b*", 2);
    keyspace_put(bare.keyspace, (struct text){name, sizeof name}, bare_text("1"), false, 1);
    call.out = &answer;
    call.arguments = &difficult;
    call.count = 1;
    for (int i = 0; i < 6; i++) {
        buffer_clear(&answer);
        store_run(STORE_KEYS, &call);
        const char *error = i < 5 ? "-ERR the pattern takes too long" : "-ERR the request goes through";
        cr_assert_eq(memcmp(answer.bytes, error, strlen(error)), 0, "%d", i);
    }
    buffer_fini(&answer);
}

/* ---- SCAN ---- */

Test(scan, a_scan_returns_every_key_once)
{
    static int times[MANY];
    put_many();
    cr_assert_eq(scan_all("", times), MANY / 10);
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(times[i], 1);
    cr_assert_eq(scan_all(" COUNT 7", times), (MANY + 6) / 7);
    cr_assert_eq(scan_all(" count 9223372036854775807", times), 1);
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(times[i], 1);
}

Test(scan, a_scan_returns_every_key_that_stays_while_others_come_and_go)
{
    static int times[MANY];
    char line[100], cursor[32] = "0";
    put_many();
    for (int i = 0; i < 10 * MANY; i++) {
        snprintf(line, sizeof line, "scan %s count 3", cursor);
        const char *answer = bare_ask(line);
        count_names(answer, times);
        snprintf(cursor, sizeof cursor, "%s", cursor_of(answer));
        if (strcmp(cursor, "0") == 0)
            break;
        snprintf(line, sizeof line, i < 250 ? "del key:%d" : "set other:%d x", 2 * i);
        cr_assert_str_neq(bare_ask(line), "");
    }
    for (int i = 0; i < MANY; i++)
        cr_assert(times[i] == 1 || (i < 500 && i % 2 == 0 && times[i] == 0), "%d", i);
}

Test(scan, count_is_how_many_keys_a_scan_visits_not_how_many_it_returns)
{
    static int times[MANY];
    put_many();
    cr_assert_eq(scan_all(" MATCH key:7* COUNT 100", times), MANY / 100);
    for (int i = 0; i < MANY; i++) {
        char digits[12];
        snprintf(digits, sizeof digits, "%d", i);
        cr_assert_eq(times[i], digits[0] == '7', "%d", i);
    }
}

Test(scan, every_key_has_the_type_string)
{
    assert_answer("set a 1", "+OK");
    assert_answer("scan 0 type string", "*2 $1 0 *1 $1 a");
    assert_answer("scan 0 TYPE String", "*2 $1 0 *1 $1 a");
    assert_answer("scan 0 type hash", "*2 $1 0 *0");
    assert_answer("scan 0 type what", "*2 $1 0 *0");
}

/* Scans for `old_steps` steps at level 9, and then at level 10. format: writes a cursor as a double. */
static void scan_across_levels(int old_steps, const char *format)
{
    int times[MANY] = {0};
    uint64_t cursor = 0;
    for (int step = 0; step == 0 || cursor != 0; step++) {
        char line[60];
        bare.feature_level = step < old_steps ? FEATURE_SHORT_CURSORS - 1 : FEATURE_SHORT_CURSORS;
        snprintf(line, sizeof line, format, (double)cursor);
        const char *answer = bare_ask(line);
        cr_assert_gt(count_names(answer, times), 0, "%s", answer);
        cursor = strtoull(cursor_of(answer), NULL, 10);
        if (step < old_steps)
            cr_assert(cursor % 100 == 0 && cursor < 1ull << 53, "%s", answer);
        else
            cr_assert(cursor == 0 || (cursor % 2 == 1 && cursor <= INT32_MAX), "%s", answer);
    }
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(times[i], 1);
}

Test(scan, a_cursor_fits_into_an_int_from_level_10_on_and_older_ones_stay_valid)
{
    put_many();
    for (int old_steps = 0; old_steps <= MANY / 10; old_steps += 25) {
        scan_across_levels(old_steps, "scan %.0f");
        scan_across_levels(old_steps, "scan %.14g"); /* as Lua's tostring writes it */
    }
}

/* All these keys have places below 2^31, so only its last digit tells an old cursor from a short one. */
Test(scan, a_small_cursor_of_level_9_is_not_mistaken_for_a_short_one)
{
    int times[MANY] = {0};
    bare_hash_mask = (UINT64_C(1) << (31 + 64 - KEYSPACE_PLACE_BITS)) - 1;
    put_many();
    bare.feature_level = FEATURE_SHORT_CURSORS - 1;
    const char *answer = bare_ask("scan 0 count 400");
    char line[60];
    snprintf(line, sizeof line, "scan %s count 1000", cursor_of(answer));
    cr_assert_eq(count_names(answer, times), 400);
    bare.feature_level = FEATURE_SHORT_CURSORS;
    cr_assert_eq(count_names(bare_ask(line), times), MANY - 400);
}

/* These keys lie as close together as those of a database with 131 million keys. */
Test(scan, count_is_meaningful_in_a_huge_database)
{
    static int times[MANY];
    bare_hash_mask = UINT64_MAX >> 17;
    put_many();
    cr_assert_geq(scan_all("", times), MANY / 11);
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(times[i], 1);
}

Test(scan, any_number_is_a_cursor)
{
    assert_answer("set a 1", "+OK");
    cr_assert_str_eq(bare_ask_op(STORE_SCAN, (struct text[]){bare_text(" 0")}, 1), "*2 $1 0 *1 $1 a");
    assert_answer("scan +00", "*2 $1 0 *1 $1 a");
    assert_answer("scan 18446744073709551615", "*2 $1 0 *0");
    assert_answer("scan 0000000000000000000000000000000000000000000000000000000000000000000000", "*2 $1 0 *1 $1 a");
}

Test(scan, a_cursor_that_is_not_a_number_is_refused)
{
    assert_answer("scan x", "-ERR invalid cursor");
    assert_answer("scan 1x", "-ERR invalid cursor");
    assert_answer("scan 18446744073709551616", "-ERR invalid cursor");
    assert_answer("scan ''", "-ERR invalid cursor");
    assert_answer("scan +", "-ERR invalid cursor");
    assert_answer("scan -", "-ERR invalid cursor");
    assert_answer("scan --1", "-ERR invalid cursor");
}

Test(scan, wrong_options_are_errors)
{
    assert_answer("scan 0 count 0", "-ERR syntax error");
    assert_answer("scan 0 count -5", "-ERR syntax error");
    assert_answer("scan 0 count x", "-ERR value is not an integer or out of range");
    assert_answer("scan 0 count", "-ERR syntax error");
    assert_answer("scan 0 match", "-ERR syntax error");
    assert_answer("scan 0 what 1", "-ERR syntax error");
    assert_answer("scan 0 count x match", "-ERR value is not an integer or out of range");
}

/* ---- RANDOMKEY ---- */

Test(scan, an_empty_store_has_no_random_key)
{
    assert_answer("randomkey", "$-1");
    bare.resp3 = true;
    assert_answer("randomkey", "_");
}

Test(scan, any_random_bits_find_a_key)
{
    static const uint64_t bits[] = {0, 1, UINT64_MAX, UINT64_MAX - 1, 1ull << 63};
    assert_answer("set a 1", "+OK");
    for (size_t i = 0; i < 5; i++) {
        bare.random = bits[i];
        assert_answer("randomkey", "$1 a");
    }
}

/* A walk never stops within a place, so it may visit more keys than were asked for. */
Test(scan, a_random_key_is_found_if_many_keys_have_the_same_place)
{
    static int times[MANY];
    bare_hash_mask = 1;
    put_many();
    cr_assert_eq(count_names(bare_ask("randomkey"), times), 1);
}

Test(scan, other_bits_find_other_keys)
{
    static int times[MANY];
    int found = 0;
    put_many();
    for (uint64_t i = 0; i < 20 * MANY; i++) {
        bare.random = i * 0x9e3779b97f4a7c15;
        cr_assert_eq(count_names(bare_ask("randomkey"), times), 1);
    }
    for (int i = 0; i < MANY; i++)
        found += times[i] > 0;
    cr_assert_gt(found, MANY * 9 / 10);
}

/* ---- Members ---- */

static void change_members(const char *command, int first, int count)
{
    for (int i = first; i < first + count; i++) {
        char line[40];
        snprintf(line, sizeof line, "%s s m%d", command, i);
        bare_ask(line);
    }
}

static void count_members(const char *answer, int *seen)
{
    while ((answer = strchr(answer, 'm')) != NULL)
        seen[atoi(++answer)]++;
}

Test(scan, a_member_that_stays_comes_once_even_if_hashes_collide)
{
    int seen[2 * MANY] = {0}, calls = 0;
    unsigned long long cursor = 0;
    bare_hash_mask = UINT64_C(0xff000000000000ff);
    change_members("sadd", 0, MANY);
    do {
        char line[40];
        snprintf(line, sizeof line, "sscan s %llu", cursor);
        const char *answer = bare_ask(line);
        cr_assert_eq(sscanf(answer, "*2 $%*d %llu", &cursor), 1);
        count_members(answer, seen);
        change_members("srem", calls, 1);
        change_members("sadd", MANY + calls++, 1);
    } while (cursor != 0 && calls < MANY);
    cr_assert(calls > MANY / 20 && calls < MANY / 5);
    for (int i = calls; i < MANY; i++)
        cr_assert_eq(seen[i], 1);
    assert_answer("sscan s 4503599627370496", "*2 $1 0 *0");
}

Test(scan, random_members_repeat_only_for_a_negative_count)
{
    int distinct[200] = {0}, repeated[200] = {0};
    change_members("sadd", 0, 200);
    count_members(bare_ask("srandmember s 199"), distinct);
    count_members(bare_ask("srandmember s -10000"), repeated);
    for (int i = 0; i < 200; i++)
        cr_assert(distinct[i] <= 1 && repeated[i] > 20 && repeated[i] < 90);
    assert_answer("srandmember s -9223372036854775807", "-ERR the request goes through too many keys or elements");
}

/* No score lies between 1e17 and 2^62, because Redis writes those in two ways, depending on its encoding. */
Test(scan, drawn_commands_on_sorted_sets_answer_as_in_redis, NEEDS("Redis 7.4"), .timeout = 300)
{
    static const char *const GRAMMAR[] = {
        "c=zadd z @s #999 @s #999|~zscan z 0 count 9999 match *#9|~zrandmember z 9999 @w|?zrandmember z @n @w|"
        "zadd one @s m;zscan one 0;zrandmember one;zrandmember one @n @w",
        "s=#9|-1#9|#9.5|inf|-inf|1e#16", /* in a large set, the ZSCAN of Redis prints other scores with 17 digits */
        "n=#3|-#3|9223372036854775807",
        "w=|withscores|withscores|withvalues",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(1000));
}
