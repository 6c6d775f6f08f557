#include <stdio.h>

#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/drawn.h"

TestSuite(combine, .init = bare_open, .fini = bare_close, .timeout = 300);

/* No score or weight is negative, because a product could be -0, which the store keeps as 0. */
Test(combine, drawn_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const GRAMMAR[] = {
        "c=sadd @s @e @e @e|sadd @s @M|zadd @z @f @e @f @e|zadd @z @M @M|del @k|set t 1|~s@p @S|"
        "s@pstore @s @S|sintercard #3 @s @k @l|sintercard 2 @s @s @l|z@p @K @o @o|z@p @K @o withscores|"
        "z@pstore @z @K @o @o|zintercard @K @l|expire t 9999;z@pstore t 1 @z;persist t",
        "p=union|inter|diff",
        "s=a|b|c",
        "z=x|y|z",
        "k=@s|@s|@s|@z|@z|@z|@z|@z|t|none",
        "S=@s|@s @s|@s @s @s|@s @k",
        "K=1 @k|2 @k @k|2 @k @k|3 @k @k @k|3 @k @k @k|#4 @k @k|x @k",
        "e=#3|#3|m#3|''|^600",
        "f=0|#3|0.#9|inf",
        "m=#300 #300 #300 #300 #300 #300 #300 #300 #300 #300",
        "M=@m|@m @m @m @m @m @m @m @m @m @m",
        "o=||||weights @f @f|weights @f @f @f|aggregate @a|aggregate @a|withscores|@l",
        "a=sum|MIN|max|",
        "l=||limit #3|limit #99|limit -1|limit|withscores",
        NULL,
    };
    drawn_compare(GRAMMAR, CHECK_MANY(4000));
}

Test(combine, opposite_infinities_add_up_to_zero)
{
    assert_answer("zadd z inf a 2 b", ":2");
    assert_answer("zunion 2 z z weights 1 -2 withscores", "*4 $1 b $2 -2 $1 a $1 0");
}

Test(combine, a_result_without_room_changes_nothing)
{
    assert_answer("zadd z 1 a 2 b", ":2");
    bare.limit = databases_bytes(bare.databases);
    assert_answer("zunionstore y 1 z", "-OOM command not allowed when used memory > 'maxmemory'.");
    assert_answer("exists y", ":0");
    assert_answer("zunionstore z 2 z z", ":2");
}

static void fill_with_multiples(const char *key, int factor, int count)
{
    char line[64];
    for (int i = 0; i < count; i++) {
        snprintf(line, sizeof line, "sadd %s %d", key, i * factor);
        bare_ask(line);
    }
}

Test(combine, sets_of_any_two_sizes_have_the_right_intersection_and_difference)
{
    static const int COUNTS[] = {3, 4, 128, 129, 600, 1500};
    for (size_t i = 0; i < 6 * 6; i++) {
        int twos = COUNTS[i / 6], threes = COUNTS[i % 6], common = 0;
        char count[16];
        bare_hash_mask = i % 5 == 0 ? UINT64_C(0xff00000000000006) : 0;
        fill_with_multiples("a", 2, twos);
        fill_with_multiples("b", 3, threes);
        while (6 * common < 2 * twos && 6 * common < 3 * threes)
            common++;
        snprintf(count, sizeof count, ":%d", common);
        assert_answer("sinterstore c a b", count);
        assert_answer("sintercard 3 a b c", count);
        snprintf(count, sizeof count, ":%d", twos - common);
        assert_answer("sdiffstore c a b", count);
        assert_answer("sintercard 2 b c", ":0");
        assert_answer("del a b c", ":3");
    }
}
