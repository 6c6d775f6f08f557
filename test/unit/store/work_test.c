#include "store/work.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "data/journal.h"
#include "store/feature.h"
#include "store/waiting/waiters.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/twin_stores.h"

#define TOO_MUCH "-EXECABORT Transaction discarded because of: too much work. Nothing was changed"

static struct mailraft_buffer line;

static void open_stores(void)
{
    twins_open(600000000);
}

static void close_stores(void)
{
    twins_close();
    buffer_fini(&line);
}

TestSuite(work, .init = open_stores, .fini = close_stores);

/* Runs a transaction that has the same commands many times in its middle. */
static const char *ask_repeated(const char *first, const char *repeated, size_t times, const char *last)
{
    buffer_clear(&line);
    buffer_print(&line, "%s\t", first);
    while (times-- > 0)
        buffer_print(&line, "%s\t", repeated);
    mailraft_buffer_put(&line, last, strlen(last) + 1);
    return twins_ask((const char *)line.bytes);
}

/* SORT counts 4 items for each element, and then fails at once, because "x" is no number. So this many of them reach
 * the limit in little time. */
#define SORTS (WORK_MAX / (4 * 5000))

static void fill_long_list(void)
{
    ask_repeated("del|long", "rpush|long|x|x|x|x|x|x|x|x|x|x", 500, "llen|long");
}

static bool ends_with(const char *end)
{
    size_t size = strlen(end);
    return twins.answer.size >= size && memcmp(twins.answer.bytes + twins.answer.size - size, end, size) == 0;
}

Test(work, a_transaction_that_is_too_much_work_changes_nothing)
{
    fill_long_list();
    twins_ask("mset|a|1|b|2|c|3\trpush|l|1|2\tset|e|1|px|5000");
    struct mailraft_standing before = twins.standing;
    cr_assert_str_eq(
        ask_repeated("del|b\tincr|a\trename|c|d\tlpop|l\tpersist|e\tmove|a|1", "sort|long", SORTS + 1, "set|z|1"),
        TOO_MUCH);
    cr_assert_eq(twins.standing.digest, before.digest);
    cr_assert_eq(twins.standing.memory_bytes, before.memory_bytes);
    cr_assert_eq(twins.standing.deadline_us, before.deadline_us);
}

Test(work, a_refused_transaction_gives_a_cleared_database_back)
{
    fill_long_list();
    twins_ask("mset|a|1|b|2\tmove|b|1");
    uint64_t digest = twins.standing.digest;
    cr_assert_str_eq(ask_repeated("incr|a\tset|new|1", "sort|long", SORTS, "flushall\tset|a|5\tflushdb\tlpop|l"),
                     TOO_MUCH);
    cr_assert_eq(twins.standing.digest, digest);
    cr_assert_str_eq(twins_ask("mget|a|new"), "*2 $1 1 $-1");
}

/* Runs one of the operations that only sessions can name. */
static const char *ask_inner(enum store_op op, const struct text *arguments, size_t count)
{
    struct store_request request;
    buffer_clear(&line);
    store_request_begin(&request, &line, 0);
    store_request_ops(&request);
    store_request_op(&request, op, arguments, count);
    twins_run(&line);
    return twins_answer();
}

Test(work, a_refused_transaction_tells_nobody_and_wakes_nobody)
{
    struct mailraft_buffer news = {.bytes = NULL};
    uint64_t head[AWAIT_FIELD_COUNT] = {1, [AWAIT_SEQUENCE] = 1, [AWAIT_OP] = STORE_BLPOP};
    fill_long_list();
    ask_inner(STORE_SET_EVENTS, (struct text[]){text_from("KEAn")}, 1);
    ask_inner(STORE_AWAIT, (struct text[]){text_from_u64s(head, AWAIT_FIELD_COUNT), text_from("q"), text_from("0")}, 3);
    cr_assert_eq(twins.answer.bytes[0], 'W');
    uint64_t digest = twins.standing.digest;
    twins.news = &news;
    cr_assert_str_eq(ask_repeated("publish|c|m\trpush|q|job", "sort|long", SORTS + 1, "del|long"), TOO_MUCH);
    cr_assert_eq(twins.standing.digest, digest);
    cr_assert_eq(news.size, 0);
    twins_ask("rpush|q|job\tlrem|q|0|other");
    cr_assert_gt(news.size, 0);
    cr_assert_str_eq(twins_ask("llen|q"), ":0");
    buffer_fini(&news);
}

Test(work, a_snapshot_shows_neither_a_refused_transaction_nor_an_executed_one)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct mailraft_standing restored;
    struct mailraft_error err;
    fill_long_list();
    twins_ask("mset|a|1|b|2|c|3|d|4|e|5\tmove|d|1");
    uint64_t digest = twins.standing.digest;
    void *snapshot = twins.leader.snapshot_begin(twins.leader.context);
    cr_assert_str_eq(ask_repeated("incr|a\tdel|b", "sort|long", SORTS, "flushall\tlpop|long"), TOO_MUCH);
    twins_ask("incr|a\tdel|b\tlpop|long\trename|c|f\tset|new|1\tflushall\tset|e|6\tflushdb\tset|a|7");
    for (bool more = true; more;)
        cr_assert(twins.leader.snapshot_write(twins.leader.context, snapshot, SIZE_MAX, &bytes, &more, &err));
    twins.leader.snapshot_end(twins.leader.context, snapshot);
    cr_assert(twins.follower.restore(twins.follower.context, bytes.bytes, bytes.size, true, true, &err));
    cr_assert(twins.follower.apply(twins.follower.context, NULL, 0, &restored, &err));
    cr_assert_eq(restored.digest, digest);
    buffer_fini(&bytes);
}

Test(work, a_journal_does_not_keep_what_its_transaction_has_written_and_cleared)
{
    struct journal journal = {.version = 2, .may_stay = true};
    bare_open();
    databases_open_journal(bare.databases, &journal, bare.time_us);
    for (size_t i = 0; i < 2 * DATABASE_COUNT; i++) {
        bare_select(i % DATABASE_COUNT);
        keyspace_write(bare.keyspace, text_from("k"), 1000000, text_from("x"), journal.version);
        keyspace_clear(bare.keyspace);
    }
    cr_assert_lt(journal.bytes, 1000000);
    databases_accept_journal(bare.databases);
    bare_close();
}

/* An answer that grows too large is replaced by an error, which makes room for the next one. */
Test(work, a_transaction_does_not_build_one_oversized_answer_after_the_other)
{
    const struct text name = text_from("k"), names[] = {name, name, name};
    size_t built = 0;
    bare_open();
    bare_ask("setrange k 9999 x");
    struct store_call call = bare;
    call.arguments = names;
    call.count = 3;
    call.answer_bytes_max = 25000;
    buffer_clear(call.out);
    for (int i = 0; i < 50; i++) {
        size_t began = call.out->size;
        store_run(STORE_MGET, &call);
        built += call.out->size - began;
        store_bound_answer(&call, began);
    }
    cr_assert_lt(built, 4 * call.answer_bytes_max);
    call.count = 1;
    size_t began = call.out->size;
    store_run(STORE_GETDEL, &call);
    store_bound_answer(&call, began);
    cr_assert_gt(call.out->size, began + 10000, "a write still gets its answer");
    bare_close();
}

Test(work, a_transaction_that_just_reaches_the_limit_is_executed)
{
    fill_long_list();
    ask_repeated("incr|a", "sort|long", SORTS - 1, "lpop|long\tincr|a");
    cr_assert(ends_with("$1\r\nx\r\n:2\r\n"));
}

Test(work, an_entry_of_an_older_level_goes_on_behind_the_limit)
{
    twins.proposal.feature_level = FEATURE_TYPES;
    fill_long_list();
    ask_repeated("incr|a", "sort|long", SORTS, "lpop|long\tsetbit|b|80000|1\tincr|a");
    cr_assert(ends_with("-ERR the request goes through too many keys or elements\r\n:0\r\n:2\r\n"));
}

Test(work, reads_do_not_decide_about_writes)
{
    fill_long_list();
    ask_repeated("incr|a", "sort_ro|long", SORTS, "lrange|long|0|0\tlpop|long\tincr|a");
    cr_assert(ends_with("-ERR the request goes through too many keys or elements\r\n$1\r\nx\r\n:2\r\n"));
}

Test(work, a_transaction_with_a_script_is_refused_as_a_whole)
{
    fill_long_list();
    cr_assert_str_eq(ask_repeated("eval|redis.call('incr','a')|0", "sort|long", SORTS + 1, "incr|a"), TOO_MUCH);
    cr_assert_eq(twins.effects.size, 0);
}

Test(work, a_trial_takes_no_more_requests_after_it_has_reached_the_limit)
{
    char script[100];
    fill_long_list();
    snprintf(script, sizeof script, "eval|for i=1,%d do redis.pcall('sort','long') end return 1|0", SORTS);
    cr_assert_str_eq(twins_try((const char *[]){"eval|return 0|0", script, "eval|return 2|0", NULL}),
                     ":0 :1 postponed");
}

/* LREM makes the first transaction run with a journal. */
Test(work, a_transaction_that_could_be_undone_ends_like_any_other)
{
    uint64_t digests[2];
    for (size_t i = 0; i < 2; i++) {
        twins_ask("mset|a|1|b|2|c|3\trpush|l|1|2\tset|e|1|px|5000");
        ask_repeated(i == 0 ? "lrem|none|0|x" : "del|none", "incr|a\tdel|b\tset|b|4", 2,
                     "del|b\trename|c|d\trpush|l|3\tpersist|e\tmove|a|1");
        digests[i] = twins.standing.digest;
        twins_close();
        open_stores();
    }
    cr_assert_eq(digests[0], digests[1]);
}

static void call_50000_times(const char *arguments)
{
    for (int first = 0; first < 50000; first += 1000) {
        char script[100];
        snprintf(script, sizeof script, "eval|for i = %d, %d do redis.call(%s) end|0", first, first + 999, arguments);
        twins_ask(script);
    }
}

/* Each of these gives way at first, so that the script is postponed. The script must never see that as an error. */
Test(work, a_script_gets_the_answer_of_a_long_command, IS_SLOW)
{
    static const char *const ROWS[][2] = {{"'zrangestore','copy','z',0,-1", ":50000"},
                                          {"'zunionstore','copy',1,'z'", ":50000"},
                                          {"'geosearchstore','copy','z','frommember',0,'byradius',1,'km'", ":50000"},
                                          {"'zremrangebyrank','z',5000,-5001", ":40000"},
                                          {"'lrem','l',0,'x'", ":50000"}};
    call_50000_times("'zadd', 'z', 1, i");
    ask_repeated("del|l", "rpush|l|x|x|x|x|x|x|x|x|x|x", 5000, "llen|l");
    for (size_t i = 0; i < sizeof ROWS / sizeof ROWS[0]; i++) {
        char script[200];
        snprintf(script, sizeof script, "eval|return redis.pcall(%s)|0", ROWS[i][0]);
        const char *answer = twins_ask(script);
        cr_assert(strstr(answer, ROWS[i][1]) != NULL, "%s: %s", script, answer);
    }
}

/* A trial that the machine has delayed is not postponed, so there are several tries. Each has a new script, because one
 * that is known to be long is postponed before it starts. */
static void assert_postponed_once(const char *expression, const char *answer)
{
    char script[100];
    const char *const commands[] = {script, NULL};
    int tries = 0;
    do {
        cr_assert_lt(tries, 20, "%s is never postponed", expression);
        snprintf(script, sizeof script, "eval|return %s -- %d|0", expression, tries++);
    } while (strcmp(twins_try(commands), "postponed") != 0);
    cr_assert_str_eq(twins_try(commands), answer);
}

Test(work, a_long_search_in_a_script_gives_way_before_its_end, IS_SLOW)
{
    twins_ask("rpush|l|x");
    for (int i = 0; i < 300; i++)
        twins_ask("eval|redis.call('rpush', 'l', ('k'):rep(5000):byte(1, -1))|0");
    call_50000_times("'set', i, 1");
    assert_postponed_once("#redis.call('keys', '*')", ":50001");
    assert_postponed_once("redis.call('lrem', 'l', 0, 'y')", ":0");
    cr_assert_str_eq(twins_try((const char *const[]){"eval|return redis.call('lpos', 'l', 'x')|0", NULL}), ":0");
}

/* A trial that the machine has delayed is not postponed, so there are several tries. */
Test(work, a_long_command_beside_a_script_gives_way_and_then_takes_effect_once, IS_SLOW)
{
    static const char *const ROWS[][2] = {{"&sunionstore|copy|s", ":50000"},
                                          {"&incr|n\tsunionstore|copy|s\tincr|n", "*3 :1 :50000 :2"},
                                          {"incr|n\tsunionstore|copy|s\teval|return 7|0", "*3 :3 :50000 :7"}};
    call_50000_times("'sadd', 's', i");
    for (size_t i = 0; i < sizeof ROWS / sizeof ROWS[0]; i++) {
        const char *const commands[] = {ROWS[i][0], NULL};
        twins_ask("del|copy");
        for (int tries = 0; strcmp(twins_try(commands), "postponed") != 0; tries++)
            cr_assert_lt(tries, 20, "%s is never postponed", ROWS[i][0]);
        cr_assert_eq(twins.effects.size, 0);
        cr_assert_str_eq(twins_try(commands), ROWS[i][1]);
        cr_assert(twins_apply_effects());
        cr_assert_str_eq(twins_ask("scard|copy"), ":50000");
    }
}
