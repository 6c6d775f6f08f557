#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(lists, .init = bare_open, .fini = bare_close, .timeout = 300);

/* A blocking command always finds an element, because Redis would wait otherwise. */
Test(lists, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=@spush @k @e @e|@spush @k @m @m @m|@spushx @k @e|@spop @k|@spop @k @n|@spop @k 1 1|llen @k|lindex @k @n|"
        "lset @k @i @e|lrange @k @n @n|lrange @k 0 -1|ltrim @k @n @n|linsert @k @w @e @e|lrem @k @n @e|lpos @k @e @o "
        "@o|"
        "lmove @k @k @d @d|rpoplpush @k @k|lmpop #3 @k @k @d|lmpop 2 @k @k @d @o|type @k|set s 1|lpush a @e;@b",
        "b=b@spop @k a @t|blmove a @k @d @d @t|brpoplpush a @k @t|blmpop @t 2 @k a @d @o",
        "k=a|a|a|b|b|c|s",
        "s=l|r",
        "e=#3|#3|#3|''|^100|^600",
        "m=@e @e @e @e @e @e @e @e",
        "n=@i|@i|@i|@i|9223372036854775807|-9223372036854775807", /* the LSET of Redis cuts these two to 32 bits */
        "i=0|-1|#3|-#3|#40|-#40|x",
        "d=left|RIGHT|left|right|up",
        "w=before|AFTER|x",
        "o=||rank @n|count @n|count #3|maxlen @n|count",
        "t=0|1|0.5|-1|x|-0.0001|1e30|inf|''",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(10000));
}
