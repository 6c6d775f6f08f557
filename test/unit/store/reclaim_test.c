#include "check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "store/feature.h"
#include "store/reclaim.h"
#include "unit/lib/twin_stores.h"

#define MANY   20000
#define TTL_US 5000000

#define ADD_KEYS   "redis.call('set', 'key' .. i, 'value', 'ex', 5)"
#define ADD_FIELDS "redis.call('hsetex', 'hash', 'ex', 5, 'fields', 1, i, 'value')"

static void open_twins(void)
{
    twins_open(60000000);
}

TestSuite(reclaim, .init = open_twins, .fini = twins_close);

static long key_count(void)
{
    return strtol(twins_ask("dbsize") + 1, NULL, 10);
}

static void repeat(const char *statement)
{
    char line[200];
    for (int first = 0; first < MANY; first += 1000) {
        snprintf(line, sizeof line, "eval|for i = %d, %d do %s end|0", first, first + 999, statement);
        cr_assert_str_eq(twins_ask(line), "$-1");
    }
}

/* Leaves the data well above the limit, so that the portion of one entry makes no room. */
static void overfill(const char *statement)
{
    twins.proposal.memory_bytes_max = 64 * 1024 * 1024;
    twins_ask("flushall");
    twins_ask("hset|hash|stays|1");
    repeat(statement);
    twins.proposal.memory_bytes = twins.standing.memory_bytes;
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes / 4 * 3;
}

static void run_op(enum store_op op, const struct text *arguments, size_t count)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, op, arguments, count);
    twins_run(&bytes);
    buffer_fini(&bytes);
}

Test(reclaim, the_portions_of_released_levels_stay_as_they_are)
{
    static const int64_t CASES[][2] = {{0, 2}, {4, 3}, {1000, 252}, {16383, 4097}, {16384, 4096}, {INT64_MAX, 4096}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++)
        cr_assert_eq(reclaim_portion(FEATURE_RECLAIM - 1, CASES[i][0]), (size_t)CASES[i][1]);
}

Test(reclaim, an_entry_frees_little_unless_the_leader_has_chosen_more)
{
    const struct store_figures *figures = store_figures(twins.leader.context);
    repeat(ADD_KEYS);
    cr_assert_not(figures->has_backlog);
    twins_pass_time(TTL_US);
    cr_assert(figures->has_backlog);
    long count = key_count();
    cr_assert_gt(count, MANY - 1000);
    twins.proposal.room = MAILRAFT_ROOM_LAST;
    run_op(STORE_TIDY, (struct text[]){text_from_u64s(&(uint64_t){10000}, 1)}, 1);
    twins.proposal.room = MAILRAFT_ROOM_ENOUGH;
    cr_assert_eq(key_count(), count - 10000 - 2 * (long)reclaim_portion(FEATURE_RECLAIM, 0));
    run_op(STORE_TIDY, (struct text[]){text_from_u64s(&(uint64_t){10000}, 1)}, 1);
    cr_assert_not(figures->has_backlog);
}

Test(reclaim, an_entry_frees_as_many_keys_and_fields_as_it_gives_an_expiry_to, IS_SLOW)
{
    twins_ask("hset|hash|stays|1");
    repeat(ADD_KEYS);
    repeat(ADD_FIELDS);
    twins_pass_time(TTL_US);
    repeat("redis.call('sadd', 'set', i)");
    cr_assert_gt(key_count(), MANY - 1000);
    repeat("redis.call('set', i, '', 'ex', 5)");
    cr_assert_not(store_figures(twins.leader.context)->has_backlog);
    twins_pass_time(TTL_US);
    repeat(ADD_FIELDS);
    cr_assert_eq(key_count(), 2);
}

Test(reclaim, expired_keys_and_fields_make_room_for_any_write, IS_SLOW)
{
    static const char *const CASES[][2] = {{"set|a|1", "+OK"},
                                           {"setrange|a|100000|x", ":100001"},
                                           {"hincrby|hash|new|1", ":1"},
                                           {"incr|a\tsetrange|b|100000|x", "*2 :1 :100001"},
                                           {"&incr|a\tincr|a", "*2 :1 :2"},
                                           {"eval|return redis.call('incr', 'a')|0", ":1"},
                                           {"eval|#!lua\nreturn redis.call('incr', 'a')|0", ":1"}};
    for (size_t i = 0; i < 2 * (sizeof CASES / sizeof *CASES); i++) {
        const char *line = CASES[i / 2][0];
        overfill(i % 2 == 0 ? ADD_KEYS : ADD_FIELDS);
        cr_assert_not_null(strstr(twins_ask(line), "OOM"), "%s", line);
        twins.proposal.time_us += TTL_US;
        cr_assert_str_eq(twins_ask(line), CASES[i / 2][1], "%s: %s", line, twins_answer());
        cr_assert_leq(twins.standing.memory_bytes, twins.proposal.memory_bytes_max, "%s", line);
        cr_assert_gt(twins.standing.memory_bytes, twins.proposal.memory_bytes_max / 4 * 3, "%s frees too much", line);
    }
}

Test(reclaim, a_write_has_no_effect_if_too_few_keys_have_expired, IS_SLOW)
{
    static const char *const LINES[] = {"set|a|1", "del|hash\tset|a|1", "&del|hash\tset|a|1",
                                        "eval|return redis.pcall('set', 'a', 1)|0"};
    twins_ask(LINES[3]); /* makes the script known while there is room */
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++) {
        overfill("redis.call('set', i, 'value', 'ex', i < 1000 and 5 or 500)");
        twins.proposal.memory_bytes_max /= 2;
        twins.proposal.time_us += TTL_US;
        cr_assert(text_begins(text_from(twins_ask(LINES[i])), "-OOM"), "%s", twins_answer());
        cr_assert_str_eq(twins_ask("exists|a\texists|hash"), "*2 :0 :1");
    }
}

Test(reclaim, a_transaction_that_is_too_much_work_is_undone_although_it_has_made_room, IS_SLOW)
{
    overfill(ADD_FIELDS);
    store_limit_work(twins.leader.context, 1);
    store_limit_work(twins.follower.context, 1);
    twins.proposal.time_us += TTL_US;
    twins_ask("del|hash\tsadd|s|1|2|3\tsunionstore|t|s\tsunionstore|t|s");
    cr_assert(text_begins(text_from(twins_answer()), "-EXECABORT"), "%s", twins_answer());
    cr_assert_str_eq(twins_ask("hget|hash|stays"), "$1 1");
}

Test(reclaim, one_write_does_not_free_all_that_lies_above_a_lowered_limit, IS_SLOW)
{
    overfill("redis.call('setrange', i, 1500, 'x') redis.call('expire', i, 5)");
    twins.proposal.memory_bytes_max /= 8;
    twins.proposal.time_us += TTL_US;
    cr_assert(text_begins(text_from(twins_ask("set|a|1")), "-OOM"));
    cr_assert_gt(key_count(), MANY - 1000);
}

Test(reclaim, a_cache_gets_the_room_of_expired_keys_in_other_databases)
{
    uint64_t budgets[DATABASE_COUNT] = {0, 200000};
    run_op(STORE_DECLARE_SETTINGS, (struct text[]){text_from(""), text_from_u64s(budgets, DATABASE_COUNT)}, 2);
    repeat(ADD_KEYS);
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes;
    twins.proposal.time_us += TTL_US;
    twins.database = 1;
    cr_assert_str_eq(twins_ask("setrange|a|100000|x"), ":100001");
    cr_assert_not_null(strstr(twins_ask("setrange|a|300000|x"), "cache-databases"));
    cr_assert(store_figures(twins.leader.context)->has_backlog, "a write that cannot fit stops freeing");
}

Test(reclaim, fields_that_are_gone_do_not_cost_a_small_hash_its_order)
{
    twins_ask("hset|hash|a|1|b|1|c|1|d|1");
    twins_ask("eval|for i = 1, 124 do " ADD_FIELDS " end|0");
    twins.proposal.time_us += TTL_US;
    twins_ask("hset|hash|e|1");
    cr_assert_str_eq(twins_ask("hkeys|hash"), "*5 $1 a $1 b $1 c $1 d $1 e");
}

Test(reclaim, below_its_level_expired_keys_make_no_room)
{
    twins.proposal.feature_level = FEATURE_RECLAIM - 1;
    overfill(ADD_KEYS);
    twins.proposal.memory_bytes = 0;
    twins.proposal.time_us += TTL_US;
    cr_assert(text_begins(text_from(twins_ask("mset|a|1|b|2|c|3\tdbsize")), "*2 -OOM"), "%s", twins_answer());
    twins_ask("mset|a|1|b|2|c|3");
    cr_assert_eq(key_count(), 1 + MANY - 4096 - 2 - 2);
}
