#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(hashes, .init = bare_open, .fini = bare_close, .timeout = 300);

/* The keys a and b stay small, so their order is compared, too. */
Test(hashes, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@w|@w|@r|@r|@l",
        "w=hset @k @f @v|hmset @k @f @v @f @v|hset @k @f @v @f|hsetnx @k @f @v|hdel @k @f @f @f|set s 1|"
        "hincrby @k @f @v|hincrbyfloat @k @f @v",
        "r=hget @k @f|hmget @k @f @f|hexists @k @f|hstrlen @k @f|hlen @k|@a @s|hscan @s @u @o @o|"
        "?hrandfield @k @n @x|hrandfield @s 99 @x|hset one f @v;hrandfield one;hrandfield one @n @x|hrandfield none",
        "l=hset big @m @m|hset big #300 ^600|hdel big #300 #300|hget big #300|~@a big|~hscan big 0 count 9999 match 1*",
        "a=hgetall|hkeys|hvals",
        "k=@s|@s|big",
        "s=a|a|b|b|s",
        "f=#2|#2|f|''",
        "v=#9|-#9|#9.5|x|''|inf|1e3|9223372036854775807|-9223372036854775808",
        "m=#300 @v #300 @v",
        "n=#3|-#3|x|9223372036854775807|-9223372036854775808",
        "x=||withvalues|WITHVALUES|withscores|withvalues x",
        "u=0|0|7|x",
        "o=|||match [01]|match *|count @n|type hash|count",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(5000));
}

Test(hashes, a_command_without_room_changes_nothing)
{
    assert_answer("hset h a 1", ":1");
    bare.limit = databases_bytes(bare.databases);
    cr_assert_eq(bare_ask("hset h a 2 b a-value-that-needs-more-room-than-there-is")[0], '-');
    cr_assert_eq(bare_ask("hincrbyfloat h a 1e60")[0], '-');
    assert_answer("hgetall h", "*2 $1 a $1 1");
}
