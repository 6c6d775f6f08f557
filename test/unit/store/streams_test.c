#include <stdio.h>
#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(streams, .init = bare_open, .fini = bare_close, .timeout = 300);

/* No answer depends on Redis's clock: an entry is either idle since 1970, or for less than a day. */
Test(streams, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@A|@A|@A;@A;@A;@A|@E|@E|@R|@R|@G|@G|@P|@P|@I",
        "A=xadd @k #3-* @f|xadd a 3-* @f|xadd b @i @f|xadd @k @t @j @f|xadd b @t @t #3-* @f @e",
        "E=xlen @k|xrange @k @b @b @o|xrevrange @k @b @b @o|xdel @k @i @j|xtrim b @t @t|xtrim @k @t|"
        "xsetid b @j @h @h|xread @o @r streams @k @j|xread @o streams @k @k @i @j|@X",
        "X=del b|del b|del @k|set s 1|type @k|xread streams a b 0|xread count 1 streams|xread block @N streams a x|"
        "xreadgroup count 1 noack streams a >|xreadgroup group g u streams a b >|xsetid @k 3-#9|xtrim @k maxlen ~ 0",
        "R=xreadgroup group @g @u @o @r streams @k @p|xreadgroup group @g @u count #3 streams @k @k @p @p;@I",
        "G=xgroup create @k @g @j @m @m|xgroup create @k @g 0 mkstream|xgroup setid @k @g @b @m @m|@D|"
        "xgroup setid @k @g @j;xinfo groups a;xinfo groups b|xgroup createconsumer @k @g @u",
        "D=xgroup destroy @k @g|xgroup delconsumer @k @g @u|xgroup delconsumer @k @g @u",
        "P=xack @k @g @i @i @j|xclaim @k @g @u @w @i @i @i @l @l|xautoclaim @k @g @u @w @b @o @y|xpending @k @g|"
        "?xpending @k @g @b @b @n @v|?xpending @k @g idle @w - + @n @v|?xpending @k @g idle @w @v",
        "I=xinfo groups @k|xinfo groups @k|?xinfo consumers @k @g|?xinfo stream @k @o|?xinfo stream @k full @o",
        "k=a|a|a|a|a|b|b|b|s",
        "g=g|g|g|g|''|^600",
        "u=u|u|v|''|^600",
        "v=||@u|@u x",
        "f=@e @e|@e @e @e @e",
        "e=#9|#9|#9|''|^254|^255",
        "i=#3-#3|3-#9|3-#40|#3",
        "j=@i|@i|@i|@i|@i|0|$|@z",
        "z=+|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z|@Z",
        "Z=x|''|-|>|1-|-1|1--1|01-+2|1-2-*|@M|4-@M|@M-@M|@M0",
        "M=18446744073709551615",
        "b=-|+|@j|(@j",
        "p=>|>|>|0|@j",
        "n=0|-1|#3|#3|#40|#40|x|9223372036854775807",
        "N=0|-1|#40|x", /* Redis also rejects a timeout that would overflow its clock */
        "o=|||count @n|count #3|count #3|count",
        "t=||nomkstream|maxlen @n|maxlen = #90|minid @j|limit @n|maxlen ~ 9999 limit @n|minid",
        "h=||entriesadded @n|maxdeletedid @j|entriesadded",
        "r=||||noack|group g u",
        "m=||||mkstream|entriesread #9|entriesread -#2|entriesread",
        "w=0|0|0|0|100000000|100000000|x",
        "l=||force|force|justid|idle @n|time @n|retrycount @n|lastid @j|idle",
        "y=|justid",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(10000));
}

static void add_entries(int count)
{
    for (int i = 0; i < count; i++)
        bare_ask("xadd a 0-* f v");
}

Test(streams, ids_follow_the_wall_clock_but_never_go_back)
{
    assert_answer("xadd a * f v", "$15 1800003600000-0");
    bare.wall_offset_us -= 5000;
    assert_answer("xadd a * f v", "$15 1800003600000-1");
    bare_ask("xsetid a 1800003600000-18446744073709551615");
    assert_answer("xadd a 1800003600000-* f v",
                  "-ERR The ID specified in XADD is equal or smaller than the target stream top item");
    assert_answer("xadd a * f v", "$15 1800003600001-0");
}

Test(streams, rough_trimming_removes_whole_batches)
{
    add_entries(550);
    assert_answer("xtrim a maxlen ~ 451", ":0");
    assert_answer("xtrim a maxlen ~ 0 limit 199", ":100");
    assert_answer("xtrim a minid ~ 0-333", ":200");
    assert_answer("xtrim a maxlen ~ 0", ":250");
    assert_answer("type a", "+stream");
}

Test(streams, reports_show_when_and_how_often_entries_were_delivered)
{
    add_entries(2);
    bare_ask("xgroup create a g 0");
    bare_ask("xreadgroup group g u streams a >");
    bare.time_us += 5000;
    bare_ask("xreadgroup group g u count 1 streams a 0");
    assert_answer("xautoclaim a g v 5 - justid", "*3 $3 0-0 *1 $3 0-2 *0");
    bare.time_us += 2000;
    assert_answer("xpending a g - + 9", "*2 *4 $3 0-1 $1 u :2 :2 *4 $3 0-2 $1 v :2 :1");
    bare_ask("xclaim a g u 0 0-2 retrycount 7");
    bare_ask("xclaim a g v 0 0-2 idle 30");
    assert_answer("xpending a g idle 30 - + 9", "*1 *4 $3 0-2 $1 v :30 :8");
    bare_ask("xgroup delconsumer a g v");
    bare.time_us += 1000;
    assert_answer("xinfo consumers a g", "*1 *8 $4 name $1 u $7 pending :1 $4 idle :1 $8 inactive :1");
#define HEAD                                                                                                           \
    " $6 length :2 $15 radix-tree-keys :1 $16 radix-tree-nodes :2 $17 last-generated-id $3 0-2 "                       \
    "$20 max-deleted-entry-id $3 0-0 $13 entries-added :2 $23 recorded-first-entry-id $3 0-1 "
    assert_answer("xinfo stream a", "*20" HEAD "$6 groups :1 $11 first-entry *2 $3 0-1 *2 $1 f $1 v "
                                    "$10 last-entry *2 $3 0-2 *2 $1 f $1 v");
    assert_answer("xinfo stream a full count 1",
                  "*18" HEAD "$7 entries *1 *2 $3 0-1 *2 $1 f $1 v $6 groups *1 *14 $4 name $1 g "
                  "$17 last-delivered-id $3 0-2 $12 entries-read :2 $3 lag :0 $9 pel-count :1 "
                  "$7 pending *1 *4 $3 0-1 $1 u :1800003600005 :2 $9 consumers *1 *10 $4 name $1 u "
                  "$9 seen-time :1800003600007 $11 active-time :1800003600007 "
                  "$9 pel-count :1 $7 pending *1 *3 $3 0-1 :1800003600005 :2");
}

/* Lets a millisecond pass, and gives a command. Then checks the times of the only consumer. */
static void assert_times(const char *command, int idle_ms, int inactive_ms)
{
    char expected[64];
    bare.time_us += 1000;
    bare_ask(command);
    snprintf(expected, sizeof expected, "idle :%d $8 inactive :%d", idle_ms, inactive_ms);
    const char *found = strstr(bare_ask("xinfo consumers a g"), "idle");
    cr_assert_str_eq(found != NULL ? found : "no consumer", expected, "%s: %s", command, found);
}

Test(streams, a_consumer_is_seen_at_each_attempt_and_active_only_if_it_gets_a_pending_entry)
{
    static const char *const VAIN[] = {"xreadgroup group g u streams a >", "xreadgroup group g u streams a 0",
                                       "xclaim a g u 9999 0-1", "xautoclaim a g u 9999 -"};
    bare_ask("xgroup create a g 0 mkstream");
    for (int i = 0; i < 4; i++) {
        bare_ask("xgroup delconsumer a g u");
        assert_times(VAIN[i], 0, -1);
    }
    cr_assert(strstr(bare_ask("xinfo stream a full"), "active-time :-1 ") != NULL);
    add_entries(2);
    assert_times("xreadgroup group g u count 1 noack streams a >", 0, -1);
    assert_times("xreadgroup group g u streams a >", 0, 0);
    for (int i = 0; i < 4; i++)
        assert_times(VAIN[i], 0, i + 1);
    assert_times("xack a g 0-1", 1, 5);
    assert_times("xclaim a g u 0 0-2", 0, 0);
    assert_times("xgroup createconsumer a g u", 1, 1);
    assert_times("xautoclaim a g u 0 -", 0, 0);
}

Test(streams, attempts_in_vain_leave_the_reserve_to_consumers_that_get_entries)
{
    bare_ask("xgroup create a g 0 mkstream");
    bare.limit = databases_bytes(bare.databases);
    assert_answer("xreadgroup group g u streams a >", "*-1");
    assert_answer("xinfo consumers a g", "*0");
}

Test(streams, an_older_level_notes_no_attempt_in_vain)
{
    bare.feature_level = FEATURE_ACTIVITY - 1;
    bare_ask("xgroup create a g 0 mkstream");
    assert_times("xgroup createconsumer a g u", 0, 0);
    assert_times("xreadgroup group g u streams a >", 1, 1);
    assert_times("xautoclaim a g u 0 -", 2, 2);
    bare.feature_level = FEATURE_ACTIVITY;
    assert_times("xautoclaim a g u 0 -", 0, 3);
}

Test(streams, the_lag_is_the_number_of_entries_that_a_group_has_still_to_deliver)
{
    static const char *const STEPS[][2] = {{"xgroup create a g 0 entriesread 99", "lag :6"},
                                           {"xreadgroup group g u count 1 streams a >", "lag :5"},
                                           {"xtrim a minid 0-3", "lag :4"},
                                           {"xdel a 0-4", "lag $-1"},
                                           {"xgroup setid a g 0-5 entriesread 1", "lag :1"},
                                           {"xgroup setid a g + entriesread 1", "lag :0"}};
    add_entries(6);
    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        bare_ask(STEPS[i][0]);
        cr_assert_str_eq(strstr(bare_ask("xinfo groups a"), "lag"), STEPS[i][1], "%s", STEPS[i][0]);
    }
}

Test(streams, the_pending_entries_of_a_consumer_have_their_own_counts_with_and_without_gaps)
{
    add_entries(5);
    bare_ask("xgroup create a g 0");
    bare_ask("xreadgroup group g u streams a >");
    bare_ask("xclaim a g u 0 0-2 retrycount 2");
    bare_ask("xclaim a g v 0 0-3 retrycount 3");
    bare_ask("xclaim a g u 0 0-4 retrycount 4");
    assert_answer("xpending a g - + 9 u",
                  "*4 *4 $3 0-1 $1 u :0 :1 *4 $3 0-2 $1 u :0 :2 *4 $3 0-4 $1 u :0 :4 *4 $3 0-5 $1 u :0 :1");
}

Test(streams, a_read_without_room_for_its_last_key_delivers_nothing)
{
    add_entries(100);
    bare_ask("xadd b 1 f v");
    bare_ask("xgroup create a g 0");
    bare_ask("xgroup create b g 0");
    bare.limit = databases_bytes(bare.databases) + 2000;
    assert_answer("xreadgroup group g u streams b a > >", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("xreadgroup group g u streams b >", "*1 *2 $1 b *1 *2 $3 1-0 *2 $1 f $1 v");
}

Test(streams, a_destroyed_group_leaves_nothing_behind)
{
    add_entries(100);
    size_t bytes = databases_bytes(bare.databases);
    bare_ask("xgroup create a g 0");
    bare_ask("xreadgroup group g u streams a >");
    bare_ask("xgroup destroy a g");
    cr_assert_eq(databases_bytes(bare.databases), bytes);
}

Test(streams, a_waiting_reader_keeps_its_id_and_looks_only_at_the_ready_key)
{
    static struct blocking blocking;
    static const struct text READY = {(const uint8_t *)"a", 1};
    blocking.arguments = databases_collection(bare.databases, TYPE_LIST, NULL);
    bare.blocking = &blocking;
    for (size_t i = 0; i < 7; i++)
        store_pin(&bare, i, text_from("as sent"));
    add_entries(1);
    assert_answer("xread streams a $", "*-1");
    cr_assert_eq(blocking.key_count, 0);
    assert_answer("xread block 7 streams b a $ $", "*-1");
    cr_assert(blocking.first_key == 3 && blocking.key_count == 2 && blocking.timeout_ms == 7);
    cr_assert(text_equals(tree_at(&blocking.arguments.items, 6).name, text_from("0-1")));
    assert_answer("xread block 7 streams b b + +", "*-1");
    cr_assert(text_equals(tree_at(&blocking.arguments.items, 6).name, text_from("0-0")));

    blocking.ready = &READY;
    add_entries(1);
    bare_ask("set b 1");
    assert_answer("xread block 7 streams b a 0-0 0-1", "*1 *2 $1 a *1 *2 $3 0-2 *2 $1 f $1 v");
    assert_answer("xreadgroup group g u block 0 streams a >",
                  "-NOGROUP No such key 'a' or consumer group 'g' in XREADGROUP with GROUP option");
    bare.feature_level = FEATURE_REDIS_8 - 1;
    assert_answer("xreadgroup group g u block 0 streams a >",
                  "-NOGROUP the consumer group this client was blocked on no longer exists");
    bare_ask("set a 1");
    assert_answer("xread block 7 streams b a 0-0 0-1", "*-1");
    assert_answer("xreadgroup group g u block 0 streams a >", "-UNBLOCKED the stream key no longer exists");
    bare.feature_level = FEATURE_REDIS_8;
    cr_assert_not_null(strstr(bare_ask("xreadgroup group g u block 0 streams a >"), "-WRONGTYPE "));
    bare_ask("del a");
    cr_assert_not_null(strstr(bare_ask("xreadgroup group g u block 0 streams a >"), "-NOGROUP "));
    collection_clear(&blocking.arguments);
}
