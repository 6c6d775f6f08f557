#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(zsets, .init = bare_open, .fini = bare_close, .timeout = 300);

/* All members of the key l have the same score, because ranges of names are not defined otherwise. */
Test(zsets, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=zadd @k @a @a @f @e|zadd @k @a @f @e @f @e|zadd @k @M|zadd a @M @M @M @M|zincrby @k @f @e|zrem @k @e @e|"
        "zcard @k|zscore @k @e|zmscore @k @e @e|z@rrank @k @e|zcount @k @s @s|z@rrange @k @n @n @o|"
        "z@rrangebyscore @k @s @s @o @o|@g @k @n @n @o @o|@g @k @s @s byscore @o @o|zremrangebyrank @k @n @n|"
        "zremrangebyscore @k @s @s|zpop@d @k|zpop@d @k @n @p|zmpop #3 @k @k @d @p|set s 1|zadd a 1 @e;@b|@l|@l|@l",
        "l=zadd l 1 @e 1 @e 1 @e 1 @e|zlexcount l @x @x|z@rrangebylex l @x @x @o|@g l @x @x bylex @o @o|"
        "zremrangebylex l @x @x",
        "b=bzpop@d @k a @t|bzmpop @t 2 @k a @d @p",
        "g=zrange|zrangestore b",
        "k=a|a|a|b|b|c|s",
        "a=||||nx|XX|gt|lt|ch|incr",
        "e=#3|#3|#3|#999|''|^100|^600",
        "f=#3|#9|-1.#9|#9e20|inf|-inf|+inf|@F",
        "F=nan|x|''|1e999|1e-999|1e-320|0x10|\t1|nx",
        "m=#9 #999 #9.#9 #999 -1#9 #999 #9 #999 #9 #999",
        "M=@m @m @m @m @m @m",
        "s=@f|(@f|#9|(#9|-inf|inf|(",
        "x=-|+|-|+|[@e|(@e|[#3|(#3|[|+x|''",
        "n=0|0|-1|#3|-#3|#200|-#200|x|9223372036854775807|-9223372036854775807",
        "o=|||withscores|withscores|rev|limit @n @n|limit #3 #9|limit 1|byscore",
        "p=||count @n",
        "r=|rev",
        "d=min|MAX",
        "t=0|0.5|-1",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(10000));
}

Test(zsets, a_blocking_pop_can_give_back_what_it_took_but_keeps_a_newer_score)
{
    struct blocking blocking = {.undo = databases_collection(bare.databases, TYPE_LIST, NULL)};
    struct text arguments[8];
    assert_answer("zadd z -inf a 0.30000000000000004 b 1 c", ":3");
    bare.blocking = &blocking;
    bare_ask("bzmpop 0 1 z min count 9");
    bare.blocking = NULL;
    assert_answer("zadd z 7 c", ":1");
    cr_assert_eq(collection_count(&blocking.undo), 8);
    for (size_t i = 0; i < 8; i++)
        arguments[i] = tree_at(&blocking.undo.items, i).name;
    cr_assert_str_eq(bare_ask_op(blocking.undo_op, arguments, 8), ":2");
    assert_answer("zmscore z a b c", "*3 $4 -inf $19 0.30000000000000004 $1 7");
    collection_clear(&blocking.undo);
}
