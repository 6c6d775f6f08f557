#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

TestSuite(keys, .init = bare_open, .fini = bare_close);

/* ---- Any number of keys ---- */

Test(keys, del_and_unlink_count_what_they_remove)
{
    assert_answer("mset a 1 b 2 c 3", "+OK");
    assert_answer("del a none a", ":1");
    assert_answer("unlink b c", ":2");
    assert_answer("dbsize", ":0");
}

Test(keys, exists_and_touch_count_each_time_a_key_is_named)
{
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("exists a none b a", ":3");
    assert_answer("touch a none b a", ":3");
}

Test(keys, every_value_is_a_string)
{
    assert_answer("type a", "+none");
    assert_answer("incr a", ":1");
    assert_answer("type a", "+string");
}

/* ---- From one key to another ---- */

Test(keys, rename_takes_the_value_and_its_expiry_along)
{
    assert_answer("set a 1 pxat 4000000000000", "+OK");
    assert_answer("set b 2", "+OK");
    assert_answer("rename a b", "+OK");
    assert_answer("exists a", ":0");
    assert_answer("get b", "$1 1");
    assert_answer("pexpiretime b", ":4000000000000");
    assert_answer("set c 3", "+OK");
    assert_answer("rename c b", "+OK");
    assert_answer("ttl b", ":-1");
}

Test(keys, rename_of_an_absent_key_is_an_error)
{
    assert_answer("rename a b", "-ERR no such key");
    assert_answer("rename a a", "-ERR no such key");
    assert_answer("renamenx a b", "-ERR no such key");
}

Test(keys, rename_to_itself_changes_nothing)
{
    assert_answer("set a 1", "+OK");
    uint64_t watched = keyspace_watch(bare.keyspace, bare_text("a"));
    assert_answer("rename a a", "+OK");
    assert_answer("renamenx a a", ":0");
    cr_assert(keyspace_is_unchanged(bare.keyspace, bare_text("a"), watched));
    assert_answer("get a", "$1 1");
}

Test(keys, renamenx_replaces_no_key)
{
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("renamenx a b", ":0");
    assert_answer("mget a b", "*2 $1 1 $1 2");
    assert_answer("renamenx a c", ":1");
    assert_answer("mget a b c", "*3 $-1 $1 2 $1 1");
}

Test(keys, copy_leaves_the_source_as_it_is)
{
    assert_answer("set a 1 pxat 4000000000000", "+OK");
    assert_answer("copy a b", ":1");
    assert_answer("mget a b", "*2 $1 1 $1 1");
    assert_answer("pexpiretime a", ":4000000000000");
    assert_answer("pexpiretime b", ":4000000000000");
    assert_answer("copy none c", ":0");
    assert_answer("set a 2", "+OK");
    assert_answer("copy a b", ":0");
    assert_answer("copy a b replace", ":1");
    assert_answer("get b", "$1 2");
    assert_answer("ttl b", ":-1");
}

Test(keys, a_copy_in_another_database_may_have_the_same_name)
{
    assert_answer("set a 1 pxat 4000000000000", "+OK");
    assert_answer("copy a a db 15", ":1");
    assert_answer("copy a a DB 15", ":0");
    assert_answer("set a 2", "+OK");
    bare_select(15);
    assert_answer("mget a b", "*2 $1 1 $-1");
    assert_answer("pexpiretime a", ":4000000000000");
    assert_answer("copy a b db 0", ":1");
    assert_answer("copy a a replace db 0", ":1");
    bare_select(0);
    assert_answer("mget a b", "*2 $1 1 $1 1");
}

Test(keys, copy_with_wrong_options_is_an_error)
{
    assert_answer("set a 1", "+OK");
    assert_answer("copy a b db 0", ":1");
    assert_answer("copy a c DB 16", "-ERR DB index is out of range");
    assert_answer("copy a c db -1", "-ERR DB index is out of range");
    assert_answer("copy a c db x", "-ERR value is not an integer or out of range");
    assert_answer("copy a c db 2147483648",
                  "-ERR value is out of range, value must between -2147483648 and 2147483647");
    assert_answer("copy a c db", "-ERR syntax error");
    assert_answer("copy a c what", "-ERR syntax error");
    assert_answer("copy a a", "-ERR source and destination objects are the same");
    assert_answer("copy none none", "-ERR source and destination objects are the same");
    assert_answer("exists c", ":0");
}

Test(keys, a_key_moves_to_another_database_unless_its_name_is_taken_there)
{
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("expire a 10", ":1");
    assert_answer("move a 3", ":1");
    assert_answer("move a 3", ":0");
    assert_answer("set a 3", "+OK");
    assert_answer("move a 3", ":0");
    assert_answer("move none 3", ":0");
    assert_answer("mget a b", "*2 $1 3 $1 2");
    bare_select(3);
    assert_answer("mget a b", "*2 $1 1 $-1");
    assert_answer("ttl a", ":10");
    assert_answer("move a 3", "-ERR source and destination objects are the same");
    assert_answer("move a 16", "-ERR DB index is out of range");
    assert_answer("move a x", "-ERR value is not an integer or out of range");
    assert_answer("move a", "-ERR wrong number of arguments for 'move' command");
}

Test(keys, a_moved_key_has_changed_in_both_databases)
{
    assert_answer("set a 1", "+OK");
    struct keyspace *other = databases_at(bare.databases, 3);
    uint64_t watched = keyspace_watch(bare.keyspace, bare_text("a")),
             watched_there = keyspace_watch(other, bare_text("a"));
    assert_answer("move a 3", ":1");
    cr_assert_not(keyspace_is_unchanged(bare.keyspace, bare_text("a"), watched));
    cr_assert_not(keyspace_is_unchanged(other, bare_text("a"), watched_there));
}

/* An older node, which knows only database 0, does the same with such an entry of the log. */
Test(keys, below_the_feature_level_of_databases_copy_knows_only_database_0)
{
    bare.feature_level = FEATURE_DATABASES - 1;
    assert_answer("set a 1", "+OK");
    assert_answer("copy a b db 0", ":1");
    cr_assert_not_null(strstr(bare_ask("copy a b db 1"), "-ERR this command or database needs feature level 2"));
    assert_answer("copy a b db 16", "-ERR DB index is out of range");
}

Test(keys, a_copy_of_a_raw_value_is_raw)
{
    assert_answer("append a 1", ":1");
    assert_answer("append a 2", ":2");
    assert_answer("object encoding a", "$3 raw");
    assert_answer("copy a b", ":1");
    assert_answer("rename a c", "+OK");
    assert_answer("object encoding b", "$3 raw");
    assert_answer("object encoding c", "$3 raw");
    assert_answer("get c", "$2 12");
}

Test(keys, a_copy_and_a_longer_name_need_room)
{
    static const char oom[] = "-OOM command not allowed when used memory > 'maxmemory'.";
    assert_answer("mset a 1 b 2", "+OK");
    bare.feature_level = FEATURE_TYPES; /* which has no reserve */
    bare.limit = databases_bytes(bare.databases);
    assert_answer("copy a c", oom);
    assert_answer("rename a a-name-of-more-than-sixteen-bytes", oom);
    assert_answer("renamenx a a-name-of-more-than-sixteen-bytes", oom);
    bare.limit = 0;
    assert_answer("rename a c", "+OK");
    assert_answer("copy b c replace", ":1");
    assert_answer("mget a b c", "*3 $-1 $1 2 $1 2");
    bare.limit = databases_bytes(bare.databases) + keyspace_bytes_of(bare.keyspace, 1, 1, false);
    assert_answer("copy b d", ":1");
    assert_answer("expire b 10", oom);
    assert_answer("copy b d db 1", oom);
    assert_answer("move d 1", ":1");
    assert_answer("copy b d db 1 replace", ":1");
}

/* ---- All keys ---- */

Test(keys, dbsize_counts_keys)
{
    assert_answer("dbsize", ":0");
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("dbsize", ":2");
    assert_answer("dbsize x", "-ERR wrong number of arguments for 'dbsize' command");
}

Test(keys, flushing_leaves_nothing)
{
    static const char *const lines[] = {"flushdb", "flushall", "flushdb async", "flushall SYNC"};
    for (size_t i = 0; i < 4; i++) {
        assert_answer("mset a 1 b 2", "+OK");
        assert_answer(lines[i], "+OK");
        assert_answer("dbsize", ":0");
    }
}

Test(keys, flushdb_empties_one_database_and_flushall_all)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        bare_select(i);
        assert_answer("set a 1", "+OK");
    }
    assert_answer("flushdb", "+OK");
    assert_answer("dbsize", ":0");
    bare_select(0);
    assert_answer("dbsize", ":1");
    assert_answer("flushall", "+OK");
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        cr_assert_eq(keyspace_count(databases_at(bare.databases, i)), 0);
}

Test(keys, flushing_an_empty_database_does_not_touch_its_absent_keys)
{
    bare_select(1);
    assert_answer("set a 1", "+OK");
    uint64_t watched = keyspace_watch(databases_at(bare.databases, 0), bare_text("a"));
    assert_answer("set a 2", "+OK");
    assert_answer("flushall", "+OK");
    bare_select(0);
    assert_answer("flushdb", "+OK");
    cr_assert(keyspace_is_unchanged(bare.keyspace, bare_text("a"), watched));
}

Test(keys, flushing_with_unknown_options_is_a_syntax_error)
{
    assert_answer("set a 1", "+OK");
    assert_answer("flushdb now", "-ERR syntax error");
    assert_answer("flushall async sync", "-ERR syntax error");
    assert_answer("dbsize", ":1");
}

/* ---- OBJECT ---- */

Test(keys, the_encoding_is_that_of_redis)
{
    assert_answer("set a 123", "+OK");
    assert_answer("object encoding a", "$3 int");
    assert_answer("set a 0123", "+OK");
    assert_answer("object encoding a", "$6 embstr");
    assert_answer("set a 9223372036854775808", "+OK");
    assert_answer("object ENCODING a", "$6 embstr");
    assert_answer("set a 44444444444444444444444444444444444444444444", "+OK");
    assert_answer("object encoding a", "$6 embstr");
    assert_answer("set a 555555555555555555555555555555555555555555555", "+OK");
    assert_answer("object encoding a", "$3 raw");
    assert_answer("setrange b 0 1", ":1");
    assert_answer("object encoding b", "$3 raw");
    assert_answer("incr b", ":2");
    assert_answer("object encoding b", "$3 int");
}

Test(keys, a_compact_encoding_is_reported_only_with_its_order)
{
    char command[40];
    bare_ask("sadd mixed a 3 1");
    assert_answer("object encoding mixed", "$9 hashtable");
    for (int i = 0; i < 129; i++) {
        snprintf(command, sizeof command, "hset hash %d v", i);
        assert_answer(command, ":1");
        assert_answer("object encoding hash", i < 128 ? "$8 listpack" : "$9 hashtable");
    }
    bare_ask("hset fields a 1 b 2");
    bare_ask("hexpire fields 100 fields 1 b");
    assert_answer("object encoding fields", "$9 hashtable");
    bare_ask("hexpire fields 50 fields 1 a");
    assert_answer("object encoding fields", "$10 listpackex");
}

Test(keys, each_time_is_later_than_the_last_unless_the_clock_was_set_back)
{
    bare.last_time_us = &(int64_t){0};
    bare.wall_offset_us = 100000000 - bare.time_us;
    assert_answer("time", "*2 $3 100 $1 0");
    assert_answer("time", "*2 $3 100 $1 1");
    bare.wall_offset_us -= 900000;
    assert_answer("time", "*2 $3 100 $1 2");
    bare.wall_offset_us -= 1100000;
    assert_answer("time", "*2 $2 98 $1 0");
}

Test(keys, a_set_with_a_past_expiry_lets_the_key_expire)
{
    struct mailraft_buffer reports = {.bytes = NULL};
    bare.news = &(struct news){.out = &reports, .events = "Eg$x"};
    assert_answer("set a 1 pxat 1", "+OK");
    assert_answer("exists a", ":0");
    struct text row = text_from_buffer(&reports);
    struct report report;
    for (const char *const *event = (const char *[]){"set", "expire", "expired", NULL}; *event != NULL; event++)
        cr_assert(news_take(&row, &report) && text_equals_string(text_behind(report.subject, 15), *event));
    cr_assert_eq(row.size, 0);
    buffer_fini(&reports);
}

Test(keys, object_answers_questions_about_a_key)
{
    assert_answer("set a 1", "+OK");
    assert_answer("object refcount a", ":1");
    cr_assert_not_null(strstr(bare_ask("object idletime a"), "-ERR idle time not tracked"));
    cr_assert_not_null(strstr(bare_ask("object freq a"), "-ERR An LFU maxmemory policy is not selected"));
    cr_assert_not_null(strstr(bare_ask("object help"), "+ENCODING <key> "));
    assert_answer("object encoding none", "$-1");
    bare.resp3 = true;
    assert_answer("object freq none", "_");
}

Test(keys, object_with_the_wrong_words_is_an_error)
{
    assert_answer("object", "-ERR wrong number of arguments for 'object' command");
    assert_answer("object encoding", "-ERR wrong number of arguments for 'object|encoding' command");
    assert_answer("object help a", "-ERR wrong number of arguments for 'object|help' command");
    assert_answer("object shape a", "-ERR unknown subcommand 'shape'. Try OBJECT HELP.");
    assert_answer("object '' a", "-ERR unknown subcommand ''. Try OBJECT HELP.");
}

/* ---- TIME ---- */

Test(keys, time_is_that_of_the_wall_clock)
{
    bare.time_us = 1800000000000042;
    bare.wall_offset_us = 1000000;
    assert_answer("time", "*2 $10 1800000001 $2 42");
}

/* ---- For sessions ---- */

Test(keys, a_literal_is_the_answer)
{
    struct text arguments[] = {bare_text("+PONG\r\n"), bare_text("x")};
    cr_assert_str_eq(bare_ask_op(STORE_LITERAL, arguments, 1), "+PONG");
    cr_assert_str_eq(bare_ask_op(STORE_LITERAL, arguments, 2), "-ERR wrong number of arguments for 'literal' command");
}

Test(keys, versions_are_what_the_keyspace_remembers_of_watched_keys)
{
    struct text arguments[] = {bare_text("none"), bare_text("a"), bare_text("b")};
    assert_answer("set a 1", "+OK");
    assert_answer("set b 1", "+OK");
    bare_run(STORE_VERSIONS, arguments, 3);
    cr_assert_eq(bare.out->size, 24);
    for (size_t i = 0; i < 3; i++)
        cr_assert_eq(bytes_get_u64(bare.out->bytes + 8 * i), keyspace_watch(bare.keyspace, arguments[i]));
    bare_run(STORE_VERSIONS, arguments, 0);
    cr_assert_eq(bare.out->size, 0);
}

Test(keys, the_state_is_the_memory_and_the_numbers_of_keys)
{
    bare_select(2);
    assert_answer("mset a 1 b 2", "+OK");
    assert_answer("expire a 10", ":1");
    bare_run(STORE_STATE, NULL, 0);
    cr_assert_eq(bare.out->size, 8 + 16 * DATABASE_COUNT);
    cr_assert_eq(bytes_get_u64(bare.out->bytes), databases_bytes(bare.databases));
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        cr_assert_eq(bytes_get_u64(bare.out->bytes + 8 + 16 * i), i == 2 ? 2 : 0);
        cr_assert_eq(bytes_get_u64(bare.out->bytes + 16 + 16 * i), i == 2 ? 1 : 0);
    }
}
