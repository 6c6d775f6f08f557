#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(sort, .init = bare_open, .fini = bare_close, .timeout = 300);

/* With ALPHA, the weights u* differ for all elements, because Redis leaves the order of ties open. */
Test(sort, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@w|@s @k @o @o @o|@s @k @o by @p @o|@s @k @o alpha @o|@s @k by @p @o store t;lrange t 0 -1|"
        "mset u0 b u1 a u2 '' u3 ab;@s @k by u* alpha @o|rpush f @v @v;sort f;del f",
        "w=rpush l #4 #4|zadd z #9 #4|ltrim l 3 -1|sadd i #4|srem i #4|"
        "set w#4 @v|set w#4-> #9|hset h#4 f @v|del w#4 h#4",
        "s=sort|sort|sort_ro",
        "k=l|l|l|i|i|z|z|none|w0|h0",
        "o=|||asc|DESC|desc|limit @n @n|limit #3 #3|get @p|get @p|get @p|store t|@x",
        "x=||x|limit 1",
        "p=w*|w*|h*->f|h*->f|h*|w*->f|w*->|*|nosort|''",
        "v=#9|#9|#9|#9|-#9|#9.5|1e#3|''|-inf|0x1#9|@y",
        "y=x|nan|^600",
        "n=#3|#30|-#2|x|9223372036854775807|-9223372036854775808",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(6000));
}

Test(sort, ties_keep_their_order)
{
    assert_answer("rpush l b c a", ":3");
    assert_answer("sort l by none* alpha desc get #", "*3 $1 b $1 c $1 a");
}

Test(sort, large_values_count_as_work_and_need_room)
{
    static const char *const TOO_MUCH = "-ERR the request goes through too many keys or elements";
    assert_answer("rpush l a b a b", ":4");
    assert_answer("setrange a 99999 2", ":100000");
    assert_answer("setrange b 99999 1", ":100000");
    assert_answer("sort l by * alpha", "*4 $1 b $1 b $1 a $1 a");
    bare.worked = 9990000;
    assert_answer("sort l by * alpha", TOO_MUCH);
    assert_answer("sort l alpha get *", TOO_MUCH);
    assert_answer("sort l alpha get * store t", TOO_MUCH);
    bare.limit = databases_bytes(bare.databases);
    assert_answer("sort l alpha get * store t", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("exists t", ":0");
}

/* These cannot be drawn, because Redis refuses valid numbers after one of them. */
Test(sort, numbers_out_of_range_are_refused)
{
    assert_answer("rpush l 1e999", ":1");
    assert_answer("sort l", "-ERR One or more scores can't be converted into double");
    assert_answer("lset l 0 1e-999", "+OK");
    assert_answer("sort l", "-ERR One or more scores can't be converted into double");
}
