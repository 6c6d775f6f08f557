#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(collection, .init = bare_open, .fini = bare_close, .timeout = 300);

/* No key expires during this test: the times are long past, or in the year 2286. */
Test(collection, drawn_commands_on_keys_of_all_types_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@w|@w|@w|@r|@r|@g|@g|@s|@t",
        "w=rpush @k @e @e|sadd @k @e @e|hset @k @e @e|lpop @k|zadd @k #9 @e|zrem @k @e|sunionstore @k @k @k|"
        "srem @k @e|hdel @k @e|smove @k @k @e|rpoplpush @k @k|sort @k alpha store @k",
        "r=lrange @k 0 -1|~smembers @k|~hgetall @k|type @k|exists @k @k|pexpiretime @k|dbsize|~keys *|"
        "~scan 0 count 999 type @y|zrange @k 0 -1 withscores",
        "g=rename @k @k|renamenx @k @k|copy @k @k|copy @k @k replace|copy @k @k db #15|move @k #15|del @k @k|"
        "unlink @k|touch @k|pexpireat @k @p|pexpireat @k @p gt|persist @k",
        "s=set @k @e @o|setnx @k @e|getset @k @e|mset @k @e @k @e|msetnx @k @e @k @e|append @k @e|setrange @k @n @e|"
        "setex a 9999 @e;persist a|psetex a 9999999 @e;persist a",
        "t=get @k|mget @k @k|getdel @k|getex @k|getex @k persist|getex @k pxat @p|strlen @k|getrange @k @n @n|"
        "incr @k|decr @k|incrby @k @n|decrby @k @n|incrbyfloat @k @n",
        "k=a|k#5|k#5|k#5",
        "e=#2|#2|''|^600",
        "n=#3|#3|-1|x",
        "o=|nx|xx|get|nx get|keepttl|pxat 999999999999#9|get px 0",
        "p=999999999999#9|999999999999#9|#1",
        "y=string|list|SET|hash|zset|x",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(10000));
}
