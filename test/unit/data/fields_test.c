/* Tests of fields that expire. test/cluster/moving.py compares the commands with Redis and Valkey. */
#include <stdio.h>

#include "base/buffer.h"
#include "check.h"
#include "data/journal.h"
#include "data/tidy.h"
#include "mailraft/machine.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/twin_stores.h"

TestSuite(fields, .init = bare_open, .fini = bare_close);

/* Leaves the field b in the hash h. The field a is gone, but still in memory. */
static void lose_a(void)
{
    bare_untidy = true;
    bare_ask("del h");
    bare_ask("hset h a 1 b 2");
    assert_answer("hpexpire h 5 fields 2 a none", "*2 :1 :-2");
    bare.time_us += 4000;
    assert_answer("hpttl h fields 2 a b", "*2 :1 :-1");
    bare.time_us += 1000;
}

Test(fields, no_command_sees_a_field_that_is_gone)
{
    static const char *const CASES[][2] = {{"hget h a", "$-1"},
                                           {"hlen h", ":1"},
                                           {"hgetall h", "*2 $1 b $1 2"},
                                           {"hscan h 0", "*2 $1 0 *2 $1 b $1 2"},
                                           {"hrandfield h -3", "*3 $1 b $1 b $1 b"},
                                           {"sort_ro l by nosort get *->a", "*1 $-1"},
                                           {"httl h fields 1 a", "*1 :-2"},
                                           {"hpersist h fields 1 a", "*1 :-2"},
                                           {"hgetdel h fields 1 a", "*1 $-1"},
                                           {"hsetex h fxx fields 1 a 1", ":0"},
                                           {"hdel h a", ":0"},
                                           {"hset h a 3", ":1"},
                                           {"hsetnx h a 3", ":1"},
                                           {"hincrby h a 3", ":3"}};
    bare_ask("rpush l h");
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        lose_a();
        assert_answer(CASES[i][0], CASES[i][1]);
    }
    assert_answer("httl h fields 1 a", "*1 :-1");
}

Test(fields, a_key_is_gone_with_its_last_field)
{
    lose_a();
    assert_answer("copy h copy", ":1");
    assert_answer("hdel h b", ":1");
    assert_answer("dbsize", ":1");
    assert_answer("hpexpire copy 1 fields 1 b", "*1 :1");
    bare.time_us += 1000;
    assert_answer("exists h copy", ":0");
    bare_untidy = false;
    assert_answer("dbsize", ":0");
    cr_assert_eq(databases_deadline_us(bare.databases), MAILRAFT_NO_DEADLINE);
}

Test(fields, expiries_move_with_their_key_and_leave_no_trace)
{
    bare_ask("hset g a 1 b 2");
    size_t bytes = databases_bytes(bare.databases);
    bare_ask("hpexpire g 7 fields 1 a");
    bare_ask("rename g h");
    bare_ask("move h 1");
    bare_select(1);
    cr_assert_eq(databases_deadline_us(bare.databases), bare.time_us + 7000);
    assert_answer("hpersist h fields 2 a b", "*2 :1 :-1");
    cr_assert_eq(databases_bytes(bare.databases), bytes);
    bare_ask("hsetex h px 7 fields 1 a 1");
    bare_ask("set h text");
    cr_assert_eq(databases_deadline_us(bare.databases), MAILRAFT_NO_DEADLINE);
}

Test(fields, many_fields_are_freed_in_portions)
{
    char words[64];
    bare_untidy = true;
    bare_ask("hset h stays 1");
    size_t bytes = databases_bytes(bare.databases);
    for (int i = 0; i < 1000; i++) {
        snprintf(words, sizeof words, "hsetex h px 1 fields 1 %d v", i);
        bare_ask(words);
    }
    bare.time_us += 1000;
    assert_answer("hlen h", ":1");
    for (int i = 0; i < 4; i++) {
        cr_assert_gt(databases_bytes(bare.databases), bytes + 1000, "portion %d", i);
        databases_tidy_fields(bare.databases, 252);
    }
    cr_assert_leq(databases_bytes(bare.databases), bytes + 16);
    cr_assert_eq(databases_digest(bare.databases), databases_digest_anew(bare.databases));
    assert_answer("hkeys h", "*1 $5 stays");
}

Test(fields, watch_and_trials_notice_a_field_that_is_gone)
{
    struct journal journal = {.version = 99};
    bare_ask("hset h a 1 b 2");
    bare_ask("hpexpire h 5 fields 1 a");
    uint64_t watched = keyspace_watch(bare.keyspace, text_from("h"));
    cr_assert(keyspace_is_unchanged(bare.keyspace, text_from("h"), watched));
    databases_open_journal(bare.databases, &journal, bare.time_us + 5000);
    cr_assert_not_null(keyspace_find(bare.keyspace, text_from("h")));
    cr_assert(journal.met_expired);
    cr_assert_not(keyspace_is_unchanged(bare.keyspace, text_from("h"), watched));
    keyspace_remove(bare.keyspace, text_from("h"));
    databases_close_journal(bare.databases);
    cr_assert_eq(databases_deadline_us(bare.databases), bare.time_us + 5000);
}

Test(fields, an_expiry_without_room_changes_nothing)
{
    bare_ask("hset h a 1");
    bare.limit = databases_bytes(bare.databases) / 2;
    assert_answer("hgetex h ex 9 fields 1 a", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("httl h fields 1 a", "*1 :-1");
}

/* ---- In a whole store ---- */

static void open_twins(void)
{
    twins_open(INT64_C(60000000));
}

TestSuite(stored_fields, .init = open_twins, .fini = twins_close);

Test(stored_fields, each_change_of_an_expiry_is_notified)
{
    struct mailraft_buffer request = {.bytes = NULL}, news = request, events = request;
    struct store_request building;
    struct report report;
    store_request_begin(&building, &request, 0);
    store_request_ops(&building);
    store_request_op(&building, STORE_SET_EVENTS, (struct text[]){text_from("Kgh")}, 1);
    twins.news = &news;
    twins_run(&request);
    twins_ask("hsetex|h|px|5|fields|2|a|1|b|2");
    twins_ask("hpersist|h|fields|1|b");
    twins_pass_time(6000);
    twins_ask("hpexpire|h|5|fields|1|b");
    twins_pass_time(6000);
    for (struct text row = {news.bytes, news.size}; news_take(&row, &report);)
        buffer_print(&events, "%.*s ", QUOTED(report.body));
    mailraft_buffer_put(&events, "", 1);
    cr_assert_str_eq((char *)events.bytes, "hset hexpire hpersist hexpired hexpire hexpired del ");
    buffer_fini(&request);
    buffer_fini(&news);
    buffer_fini(&events);
}

Test(stored_fields, a_trial_does_not_bring_back_a_field_that_has_expired_since)
{
    twins_ask("hset|h|a|1|b|2");
    twins_ask("hpexpire|h|5|fields|1|a");
    twins_try((const char *[]){"eval|return redis.call('hpersist', 'h', 'fields', 1, 'a')|0", NULL});
    twins_pass_time(6000);
    cr_assert_not(twins_apply_effects());
    cr_assert_str_eq(twins_ask("hkeys|h"), "*1 $1 b");
}
